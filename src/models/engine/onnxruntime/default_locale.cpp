#include "models/engine/onnxruntime/default_locale.h"

#include <algorithm>
#include <clocale>

#include <onnx/onnx_pb.h>

#include "models/model/onnx_nodes.h"

namespace tideline::ort {
namespace {

constexpr std::string_view kNormalizer = "StringNormalizer";

bool has_default_locale() {
  const auto locale = newlocale(LC_ALL_MASK, "en_US.UTF-8", nullptr);
  if (locale != nullptr) freelocale(locale);
  return locale != nullptr;
}

// Protobuf limits the depth of this recursion when it parses.
void set_locales(google::protobuf::RepeatedPtrField<onnx::NodeProto>& nodes) {
  for (onnx::NodeProto& node : nodes) {
    for (onnx::AttributeProto& attribute : *node.mutable_attribute())
      if (attribute.has_g()) set_locales(*attribute.mutable_g()->mutable_node());
    const auto is_locale = [](const onnx::AttributeProto& attribute) { return attribute.name() == "locale"; };
    if (node.op_type() != kNormalizer || std::ranges::any_of(node.attribute(), is_locale)) continue;
    set_text_attribute(node, "locale", "C.UTF-8");
  }
}

}  // namespace

std::optional<std::string> with_available_locale(std::string_view onnx) {
  if (onnx.find(kNormalizer) == std::string_view::npos || has_default_locale()) return std::nullopt;
  onnx::ModelProto model;
  if (!model.ParseFromArray(onnx.data(), static_cast<int>(onnx.size()))) return std::nullopt;
  set_locales(*model.mutable_graph()->mutable_node());
  for (onnx::FunctionProto& function : *model.mutable_functions()) set_locales(*function.mutable_node());
  return model.SerializeAsString();
}

}  // namespace tideline::ort
