#include "models/model/declarations.h"

#include "models/model/model_impl.h"

namespace tideline {

ModelDeclarations declarations_of(const Model& model) {
  const onnx::ModelProto& proto = model.impl().proto;
  ModelDeclarations declared{.producer = proto.producer_name(),
                             .domain = proto.domain(),
                             .description = proto.doc_string(),
                             .graph_name = proto.graph().name(),
                             .graph_description = proto.graph().doc_string(),
                             .version = proto.model_version()};
  for (const auto& entry : proto.metadata_props()) declared.metadata[entry.key()] = entry.value();
  for (const auto* values : {&proto.graph().input(), &proto.graph().output()}) {
    for (const onnx::ValueInfoProto& value : *values) {
      std::vector<std::string> names;
      for (const auto& dimension : value.type().tensor_type().shape().dim()) names.push_back(dimension.dim_param());
      declared.dimensions[value.name()] = std::move(names);
    }
  }
  return declared;
}

}  // namespace tideline
