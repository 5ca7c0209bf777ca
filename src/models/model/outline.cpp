#include "models/model/outline.h"

#include <set>

#include "core/base/limits.h"
#include "models/model/model_impl.h"
#include "models/model/stored_tensors.h"

namespace tideline {
namespace {

TensorSpec outlined_spec(const onnx::ValueInfoProto& value) {
  TensorSpec spec{.name = value.name()};
  for (const auto& dimension : value.type().tensor_type().shape().dim())
    spec.shape.push_back(dimension.dim_value() > 0 ? dimension.dim_value() : kUnknownDim);
  return spec;
}

ModelOutline outline_of_proto(const onnx::ModelProto& proto) {
  ModelOutline outline;
  for (const auto& entry : proto.metadata_props()) outline.metadata.emplace(entry.key(), entry.value());
  std::set<std::string_view> weights;
  for (const onnx::TensorProto& tensor : proto.graph().initializer()) weights.insert(tensor.name());
  for (const onnx::ValueInfoProto& value : proto.graph().input())
    if (!weights.contains(value.name())) outline.inputs.push_back(outlined_spec(value));
  for (const onnx::ValueInfoProto& value : proto.graph().output()) outline.outputs.push_back(outlined_spec(value));
  std::string ops;
  for (const auto* specs : {&outline.inputs, &outline.outputs})
    for (const TensorSpec& spec : *specs) ops += spec.name + '\n';
  // Exporters share equal weights through an Identity, so the number of those depends on the values.
  for (const onnx::NodeProto& node : proto.graph().node())
    if (node.op_type() != "Identity") ops += node.op_type() + '\n';
  outline.ops = sha256(ops);
  return outline;
}

}  // namespace

Result<ModelOutline> read_outline(const std::string& path) {
  TIDELINE_TRY(const ByteSource file, ByteSource::open(path, limits::kModelFileBytesMax));
  TIDELINE_TRY(const onnx::ModelProto proto, parse_without_weights(file));
  return outline_of_proto(proto);
}

Result<ModelOutline> parse_outline(std::string_view onnx) {
  TIDELINE_TRY(const onnx::ModelProto proto, parse_without_weights(ByteSource(onnx)));
  return outline_of_proto(proto);
}

ModelOutline outline_of(const Model& model) { return outline_of_proto(model.impl().proto); }

}  // namespace tideline
