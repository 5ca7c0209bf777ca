// Attributes of an ONNX node by name.
#pragma once

#include <cstdint>
#include <string_view>

#include <onnx/onnx_pb.h>

namespace tideline {

// Null where the node has none of that name. Valid as long as the node.
inline const onnx::AttributeProto* find_attribute(const onnx::NodeProto& node, std::string_view name) {
  for (const onnx::AttributeProto& found : node.attribute())
    if (found.name() == name) return &found;
  return nullptr;
}

inline std::int64_t integer_attribute(const onnx::NodeProto& node, std::string_view name, std::int64_t fallback) {
  const onnx::AttributeProto* found = find_attribute(node, name);
  return found == nullptr ? fallback : found->i();
}

}  // namespace tideline
