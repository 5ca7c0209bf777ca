#include "train/anomaly/input_name.h"

#include <algorithm>
#include <utility>

#include <onnx/onnx_pb.h>

namespace tideline::train {

std::string with_input_name(std::string bytes, std::string_view name) {
  onnx::ModelProto model;
  if (name.empty() || !model.ParseFromString(bytes)) return bytes;
  onnx::GraphProto& graph = *model.mutable_graph();
  const std::string after(name), before = std::exchange(*graph.mutable_input(0)->mutable_name(), after);
  for (onnx::NodeProto& node : *graph.mutable_node())
    std::replace(node.mutable_input()->begin(), node.mutable_input()->end(), before, after);
  return model.SerializeAsString();
}

}  // namespace tideline::train
