// Pruning of single weights: the first stage of `deep-compression`, and `prune` with unit=weights.
#pragma once

#include <span>
#include <vector>

#include "models/compress/layers.h"

namespace tideline::compression {

// Which elements of all layers to keep, so that the share `sparsity` of them goes. An element's rank is its saliency over the sum
// of those in its layer that are at least as large (layer-adaptive magnitude pruning): each layer loses its least salient
// elements, and keeps at least one. REQUIRES: finite saliencies of at least 0; 0 <= sparsity < 1.
std::vector<std::vector<bool>> choose_weights(const std::vector<std::vector<float>>& saliencies, double sparsity);

// A copy of the task's model in an opset that store_sparse() accepts, with its layers.
struct SparseModel {
  onnx::ModelProto model;
  Layers layers;
};
// kUnsupported without layers, kInvalidArgument for weights that are not finite.
Result<SparseModel> sparse_model(const Task& task);

// Of each column of a layer's patches.
struct InputStatistics {
  std::vector<double> mean, mean_square;
};
// One for each layer.
Result<std::vector<InputStatistics>> input_statistics(const SparseModel& sparse, const Task& task);

// Without training. The saliency is the squared weight times the variance of its input, or times its mean square in a layer
// without a bias; the bias takes over the mean of what is removed.
void prune_by_inputs(SparseModel& sparse, std::span<const InputStatistics> inputs, double sparsity);

// By magnitude, in steps, with `epochs` of training in all. REQUIRES: task.trainer.
Status prune_and_retrain(SparseModel& sparse, const Task& task, double sparsity, double epochs, double learning_rate);

// Stores each layer by store_sparse(). A layer for which that does not pay is named in Candidate::notes.
Result<Candidate> sparse_candidate(SparseModel sparse, std::string setting, const Control& control);

}  // namespace tideline::compression
