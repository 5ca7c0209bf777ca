// Trunk: a trained model without its classifier, ending in one row of float32 features for each sample. A value.
#pragma once

#include <span>
#include <string>

#include "core/base/control.h"
#include "models/engine/engine.h"
#include "models/model/model.h"

namespace tideline::train {

struct Trunk {
  std::string onnx;    // its one output is `output`
  std::string source;  // the tensor of the model that the features are made of
  std::string output;
  std::int64_t features = 0;
};

// `cut`: the name of a tensor, or the name or number of a cut; empty: the input of the model's last layer with weights. If that
// layer reads tokens and the model returns tokens, its output. Feature maps and tokens are averaged over their positions, and
// quantised tensors are dequantised. Measures the model's shapes. kInvalidArgument for an unknown cut, kUnsupported for a tensor
// that gives no such row, such as a map whose channel_axis() is unknown.
Result<Trunk> cut_trunk(Engine& engine, Model& model, const std::string& cut, const Control& control);

// The trunk, then (features - mean) x scale, then a head of make_head(), whose output is the only one.
Result<std::string> join_head(const Trunk& trunk, std::span<const float> mean, float scale, std::string_view head);

}  // namespace tideline::train
