// Another input size for a convolutional network whose file fixes one. Pure.
#pragma once

#include <string>
#include <string_view>

#include "core/base/result.h"
#include "models/input/input_section.h"

namespace tideline {

// For a model from one NCHW image to one output [batch, cells, values], whose cells grow with the image's area. Only declared
// shapes change, so all weights keep their bytes. Only a run shows whether the graph allows the size. kUnsupported for other
// models.
Result<std::string> with_image_size(std::string_view onnx, InputSection::Size size);

}  // namespace tideline
