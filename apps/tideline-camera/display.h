// Display: how a player shows the stored pixels of a video: stretched to square pixels, then rotated and mirrored.
#pragma once

#include "core/base/result.h"
#include "core/image/image.h"
#include "ffmpeg.h"
#include "models/input/input_section.h"

namespace tideline::camera {

struct Display {
  int orientation = 1;      // as in EXIF (core/image/image.h)
  double pixel_aspect = 1;  // width of a pixel over its height

  bool swaps_sides() const { return orientation >= 5; }
  bool is_as_stored() const { return orientation == 1 && pixel_aspect == 1; }
};

// Follows what the container and the frames of one stream declare. Not thread-safe.
class DisplayReader {
 public:
  // Both must outlive it.
  DisplayReader(AVFormatContext& context, AVStream& stream);
  // `frame`: null for a stream that is not decoded by FFmpeg. Rotations are rounded to quarter turns.
  Display read(AVFrame* frame);

 private:
  AVFormatContext* context_;
  AVStream* stream_;
  int orientation_ = 1;  // a frame's holds until another frame declares one
};

// The size of a picture as it is shown.
InputSection::Size shown_size(InputSection::Size stored, const Display& display);
// The picture as it is shown. The height is kept, as players do. kInvalidArgument above the limits of a picture.
Result<Image> shown(const ImageView& stored, const Display& display);

}  // namespace tideline::camera
