#include "models/model/resized_model.h"

#include <algorithm>

#include "models/model/onnx_file.h"

namespace tideline {

Result<std::string> with_image_size(std::string_view onnx, InputSection::Size size) {
  Sha256 unused;
  TIDELINE_TRY(::onnx::ModelProto model, read_onnx(onnx, {}, unused));
  ::onnx::GraphProto& graph = *model.mutable_graph();
  const Error other{ErrorCode::kUnsupported, "expected a model with one image input and one output, both of fixed size"};
  // Older exporters list the weights as further inputs.
  if (graph.input_size() == 0 || graph.output_size() != 1) return other;
  auto& image = *graph.mutable_input(0)->mutable_type()->mutable_tensor_type()->mutable_shape()->mutable_dim();
  auto& rows = *graph.mutable_output(0)->mutable_type()->mutable_tensor_type()->mutable_shape()->mutable_dim();
  if (image.size() != 4 || rows.size() != 3) return other;
  const std::int64_t height = image[2].dim_value(), width = image[3].dim_value(), cells = rows[1].dim_value();
  // The product of three such numbers fits 63 bits.
  constexpr std::int64_t kDimensionMax = 1 << 20;
  const auto [least, most] = std::minmax<std::int64_t>({height, width, cells, size.height, size.width});
  if (least < 1 || most > kDimensionMax) return other;
  rows[1].set_dim_value(cells * size.height * size.width / (height * width));
  image[2].set_dim_value(size.height);
  image[3].set_dim_value(size.width);
  graph.clear_value_info();
  return model.SerializeAsString();
}

}  // namespace tideline
