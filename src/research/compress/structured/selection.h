// What the methods of this folder share: the model that they edit, and the layers of it that they change.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "models/compress/layers.h"

namespace tideline::compression {

// A replacement adds up to about this many bytes of nodes and constants.
inline constexpr std::int64_t kReplacementBytes = 512;

struct SelectedLayers {
  onnx::ModelProto model;  // the task's, in an opset that has all operators of these methods
  std::vector<Layer> layers;
  std::vector<KeptLayer> kept;
};

// Why a layer is kept; empty if it is changed. `is_last`: no other layer follows it in the graph.
using Obstacle = std::function<std::string(const Layer& layer, bool is_last)>;

// kUnsupported if no layer is left; kInvalidArgument if a selected one has weights that are not finite.
Result<SelectedLayers> select_layers(const Task& task, std::string_view method, const Obstacle& obstacle);

}  // namespace tideline::compression
