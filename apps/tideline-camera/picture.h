// Pictures as JPEG files or scaled pixels: from a decoder's frames, and from the files that cameras send.
#pragma once

#include <array>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/buffer.h"
#include "core/base/result.h"
#include "display.h"
#include "ffmpeg.h"
#include "orders.h"
#include "teller.h"

namespace tideline::camera {

// Converts frames of any pixel format to RGB, in the colours that they were meant to have, and scales them in the same pass. Not
// thread-safe.
class Converter {
 public:
  // Valid until the next call.
  Result<ImageView> convert(const AVFrame& frame, InputSection::Size size, ResizeFilter filter = ResizeFilter::kBilinear);

 private:
  Result<ImageView> convert_planar(const AVFrame& frame, InputSection::Size size);
  Result<ImageView> convert_packed(const AVFrame& frame, InputSection::Size size);
  std::uint8_t* reserve(std::size_t bytes);

  std::array<int, 8> setup_{};  // what context_ was made for
  Owned<SwsContext> context_;
  Buffer pixels_;
};

// Not thread-safe.
class PictureWriter {
 public:
  // A full-size JPEG.
  Result<std::string> write(const AVFrame& frame, const Display& display);
  Result<Pictures> write(const AVFrame& frame, const Display& display, const Outputs& outputs);

 private:
  Converter whole_;
  std::vector<Converter> scaled_;  // by position in Outputs::scales
};

// Differs between frames whose pixels differ, judged by a sample of their rows.
std::string fingerprint(const AVFrame& frame);

// A frame that FrameCutter has found, as a complete JPEG. A camera's own JPEG is not encoded again unless `display` changes it;
// it only gets the Huffman tables and the end marker that some cameras leave out. A PNG is converted.
Result<std::string> complete_jpeg(std::string frame, const Display& display);

// The same of the first frame in a packet of Motion JPEG.
Result<std::string> jpeg_in_packet(const AVPacket& packet, const Display& display);

}  // namespace tideline::camera
