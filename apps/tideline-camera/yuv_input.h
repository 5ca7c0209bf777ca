// YuvInput: converts the images of one video to an encoder's planes: YUV 4:2:0 by ITU-R BT.601, in the limited range. Rows that
// equal those of the previous image, such as the padding of a letterbox, are not converted again.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "ffmpeg.h"

namespace tideline::camera {

class YuvInput {
 public:
  // REQUIRES: 1 channel or 3, as RGB.
  YuvInput(std::size_t width, std::size_t height, std::size_t channels) : width_(width), height_(height), channels_(channels) {}

  // An odd side's last pixels are repeated. REQUIRES: `pixels` has the size above; `planes` has those sides, rounded up to even
  // numbers, and holds what the previous call wrote.
  void convert(std::string_view pixels, AVFrame& planes);

 private:
  std::size_t width_, height_, channels_;
  std::string previous_;
};

}  // namespace tideline::camera
