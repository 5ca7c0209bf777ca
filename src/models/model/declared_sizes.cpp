#include "models/model/declared_sizes.h"

#include "models/model/model_impl.h"

namespace tideline {

Status open_declared_sizes(Model& model, const std::function<bool(const std::string& tensor, std::size_t axis)>& selects) {
  auto& impl = const_cast<Model::Impl&>(model.impl());
  onnx::GraphProto& graph = *impl.proto.mutable_graph();
  for (auto* values : {graph.mutable_output(), graph.mutable_value_info()})
    for (onnx::ValueInfoProto& value : *values)
      for (int axis = 0; axis < value.type().tensor_type().shape().dim_size(); ++axis)
        if (selects(value.name(), static_cast<std::size_t>(axis)))
          value.mutable_type()->mutable_tensor_type()->mutable_shape()->mutable_dim(axis)->clear_dim_value();
  for (const auto& [place, node] : impl.folded) *graph.mutable_node(place) = node;
  impl.folded.clear();
  return model.fix_shapes({});  // rebuilds the graph
}

}  // namespace tideline
