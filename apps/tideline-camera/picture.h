// Pictures as JPEG files: from a decoder's frames, and from the files that cameras send.
#pragma once

#include <string>
#include <string_view>

#include "core/base/buffer.h"
#include "core/base/result.h"
#include "display.h"
#include "ffmpeg.h"

namespace tideline::camera {

// Not thread-safe.
class PictureWriter {
 public:
  // A frame of any pixel format, in the colours that it was meant to have.
  Result<std::string> write(const AVFrame& frame, const Display& display);

 private:
  Owned<SwsContext> converter_;
  Buffer pixels_;
};

// A frame that FrameCutter has found, as a complete JPEG. A camera's own JPEG is not encoded again unless `display` changes it;
// it only gets the Huffman tables and the end marker that some cameras leave out. A PNG is converted.
Result<std::string> complete_jpeg(std::string frame, const Display& display);

// The same of the first frame in a packet of Motion JPEG.
Result<std::string> jpeg_in_packet(const AVPacket& packet, const Display& display);

}  // namespace tideline::camera
