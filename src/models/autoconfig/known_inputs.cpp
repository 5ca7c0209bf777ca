#include "models/autoconfig/known_inputs.h"

namespace tideline {

std::optional<ConstantSection> known_constant(const TensorSpec& input, std::uint32_t width, std::uint32_t height) {
  using Shape = std::vector<std::int64_t>;
  const std::string& name = input.name;
  // The DETRs of transformers: 1 marks a pixel that is not padding.
  if (name == "pixel_mask" && input.shape.size() == 3) return ConstantSection{name, {1}};
  if (input.shape != Shape{1, 2} && input.shape != Shape{kUnknownDim, 2} && input.shape != Shape{2}) return std::nullopt;
  const double across = width, down = height;
  // RT-DETR, D-FINE and DEIM multiply relative boxes by it.
  if (name == "orig_target_sizes") return ConstantSection{name, {across, down}};
  // PaddleDetection gives boxes for an image of im_shape / scale_factor.
  if (name == "im_shape") return ConstantSection{name, {down, across}};
  if (name == "scale_factor") return ConstantSection{name, {1}};
  return std::nullopt;
}

}  // namespace tideline
