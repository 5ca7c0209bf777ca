#include "models/engine/sample_string.h"

#include <algorithm>
#include <set>

#include "models/model/model_impl.h"

namespace tideline {

std::string sample_string(const Model& model, TensorId input) {
  std::set<std::string> derived{model.graph().tensor(input).spec.name};
  for (const onnx::NodeProto& node : model.impl().proto.graph().node()) {
    if (std::ranges::none_of(node.input(), [&](const std::string& name) { return derived.contains(name); })) continue;
    for (const onnx::AttributeProto& attribute : node.attribute())
      if ((attribute.name() == "cats_strings" || attribute.name() == "keys_strings") && attribute.strings_size() > 0)
        return attribute.strings(0);
    derived.insert(node.output().begin(), node.output().end());
  }
  return "1";
}

}  // namespace tideline
