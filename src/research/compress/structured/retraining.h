// Training of a model whose layers `hash` or `fastfood` have replaced.
#pragma once

#include <string>
#include <vector>

#include "models/compress/layers.h"
#include "models/compress/method.h"

namespace tideline::compression {

inline constexpr Option kRetrainingEpochs{"epochs", "passes over the samples (default: 8)", Option::Kind::kNumber, 0.01, 1000};
inline constexpr Option kRetrainingRate{"learning-rate", "initial learning rate (default: 0.003)", Option::Kind::kNumber, 1e-7,
                                        1};

// The weights and biases of the model's layers, apart from the weights that are among `replaced`.
std::vector<std::string> remaining_parameters(const onnx::GraphProto& graph, const std::vector<Layer>& replaced);

// Finishes the edit and trains these initialisers, with the two options above. REQUIRES: the task's model has a layer.
Status retrain(const Task& task, std::vector<std::string> trainable, onnx::ModelProto& model);

}  // namespace tideline::compression
