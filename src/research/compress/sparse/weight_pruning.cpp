#include "research/compress/sparse/weight_pruning.h"

#include <algorithm>
#include <cmath>
#include <limits>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/compress/algebra/patches.h"
#include "models/compress/algebra/retrain.h"
#include "models/compress/node_writer.h"
#include "models/compress/opset.h"
#include "research/compress/sparse/sparse_weight.h"

namespace tideline::compression {
namespace {

// Fewer floats take less room than a decoder.
constexpr std::int64_t kSparseWeightsMin = 256;
constexpr int kPruningSteps = 4;

// Of each element: its saliency over the sum of those that are at least as large. Ties are broken by position.
std::vector<float> layer_ranks(const std::vector<float>& saliencies) {
  std::vector<std::pair<float, std::uint32_t>> order;
  order.reserve(saliencies.size());
  for (std::uint32_t i = 0; i < saliencies.size(); ++i) order.emplace_back(saliencies[i], i);
  std::ranges::sort(order, std::greater<>());
  std::vector<float> ranks(saliencies.size());
  double sum = 0;
  for (const auto& [saliency, i] : order) {
    sum += saliency;
    ranks[i] = sum > 0 ? static_cast<float>(saliency / sum) : 0;
  }
  ranks[order.front().second] = std::numeric_limits<float>::infinity();
  return ranks;
}

float squared_saliency(double weight, double factor) {
  return static_cast<float>(std::min<double>(weight * weight * factor, std::numeric_limits<float>::max()));
}

// The index in a row of patches of the input that a weight multiplies.
std::size_t input_column(const Layer& layer, std::size_t row, std::size_t column) {
  return row / (layer.outputs() / layer.groups) * layer.fan_in() + column;
}

void apply_mask(onnx::GraphProto& graph, const Layer& layer, const std::vector<bool>& keep) {
  std::vector<float> weights = floats_of(*find_initializer(graph, layer.weight));
  for (std::size_t i = 0; i < weights.size(); ++i)
    if (!keep[i]) weights[i] = 0;
  set_floats(graph, layer.weight, layer.shape, weights);
}

}  // namespace

std::vector<std::vector<bool>> choose_weights(const std::vector<std::vector<float>>& saliencies, double sparsity) {
  std::vector<std::vector<float>> ranks;
  std::vector<float> all;
  for (const std::vector<float>& layer : saliencies) {
    ranks.push_back(layer_ranks(layer));
    all.insert(all.end(), ranks.back().begin(), ranks.back().end());
  }
  const auto wanted = static_cast<std::size_t>(std::llround(sparsity * static_cast<double>(all.size())));
  const auto border = all.begin() + static_cast<std::ptrdiff_t>(std::min(wanted, all.size() - saliencies.size()));
  std::ranges::nth_element(all, border);
  const float threshold = *border;
  std::ptrdiff_t ties = std::count(all.begin(), border, threshold);
  std::vector<std::vector<bool>> keep;
  for (const std::vector<float>& layer : ranks) {
    std::vector<bool>& mask = keep.emplace_back();
    for (const float rank : layer) mask.push_back(rank > threshold || (rank == threshold && ties-- <= 0));
  }
  return keep;
}

Result<SparseModel> sparse_model(const Task& task) {
  SparseModel sparse{.model = task.model};
  if (opset_of(sparse.model) < kSparseOpset) TIDELINE_CHECK_OK(raise_opset(sparse.model, task.loaded.model.graph()));
  Layers all = find_layers(sparse.model.graph());
  sparse.layers.unsupported = std::move(all.unsupported);
  for (Layer& layer : all.found) {
    if (!all_finite(floats_of(*find_initializer(sparse.model.graph(), layer.weight))))
      return Error{ErrorCode::kInvalidArgument, fmt::format("the weights of '{}' are not finite", printable(layer.name))};
    if (layer.weights() < kSparseWeightsMin)
      sparse.layers.unsupported.push_back({layer.name, "it is smaller than a decoder for its weights"});
    else
      sparse.layers.found.push_back(std::move(layer));
  }
  if (sparse.layers.found.empty())
    return Error{ErrorCode::kUnsupported,
                 fmt::format("the model has no layer with at least {} float32 weights to prune", kSparseWeightsMin)};
  return sparse;
}

Result<std::vector<InputStatistics>> input_statistics(const SparseModel& sparse, const Task& task) {
  constexpr std::size_t kPatches = 1024;
  TIDELINE_TRY(const std::vector<Matrix> patches, collect_patches(*task.loaded.engine, sparse.model, sparse.layers.found,
                                                                  {task.samples, kPatches, task.seed}, task.control));
  std::vector<InputStatistics> all;
  for (const Matrix& rows : patches) {
    if (!all_finite(rows.values)) return Error{ErrorCode::kInvalidArgument, "a layer's input is not finite on the samples"};
    InputStatistics& inputs =
        all.emplace_back(InputStatistics{std::vector<double>(rows.columns), std::vector<double>(rows.columns)});
    const auto count = static_cast<double>(rows.rows);
    for (std::size_t row = 0; row < rows.rows; ++row)
      for (std::size_t column = 0; column < rows.columns; ++column) {
        const double value = rows(row, column);
        inputs.mean[column] += value / count;
        inputs.mean_square[column] += value * value / count;
      }
  }
  return all;
}

void prune_by_inputs(SparseModel& sparse, std::span<const InputStatistics> inputs, double sparsity) {
  onnx::GraphProto& graph = *sparse.model.mutable_graph();
  const std::vector<Layer>& layers = sparse.layers.found;
  std::vector<std::vector<float>> saliencies;
  for (std::size_t l = 0; l < layers.size(); ++l) {
    std::vector<double> energy = inputs[l].mean_square;
    double total = 0;
    for (std::size_t i = 0; i < energy.size(); ++i) {
      if (!layers[l].bias.empty()) energy[i] = std::max(0.0, energy[i] - inputs[l].mean[i] * inputs[l].mean[i]);
      total += energy[i];
    }
    // An input that the samples leave constant may vary later.
    const double floor = total > 0 ? 0.01 * total / static_cast<double>(energy.size()) : 1;
    Matrix weights = weight_matrix(graph, layers[l]);
    for (std::size_t row = 0; row < weights.rows; ++row)
      for (std::size_t column = 0, first = input_column(layers[l], row, 0); column < weights.columns; ++column)
        weights(row, column) = squared_saliency(weights(row, column), energy[first + column] + floor);
    saliencies.push_back(std::move(weights.values));
  }
  const std::vector<std::vector<bool>> keep = choose_weights(saliencies, sparsity);
  for (std::size_t l = 0; l < layers.size(); ++l) {
    const Layer& layer = layers[l];
    Matrix weights = weight_matrix(graph, layer);
    std::vector<float> bias =
        layer.bias.empty() ? std::vector<float>(weights.rows) : floats_of(*find_initializer(graph, layer.bias));
    for (std::size_t row = 0; row < weights.rows; ++row)
      for (std::size_t column = 0, first = input_column(layer, row, 0); column < weights.columns; ++column) {
        if (keep[l][row * weights.columns + column]) continue;
        bias[row] += static_cast<float>(weights(row, column) * inputs[l].mean[first + column]);
        weights(row, column) = 0;
      }
    set_weight_rows(graph, layer, weights.values);
    if (!layer.bias.empty()) set_floats(graph, layer.bias, {layer.outputs()}, bias);
  }
}

Status prune_and_retrain(SparseModel& sparse, const Task& task, double sparsity, double epochs, double learning_rate) {
  onnx::GraphProto& graph = *sparse.model.mutable_graph();
  const std::vector<Layer>& layers = sparse.layers.found;
  for (int step = 1; step <= kPruningSteps; ++step) {
    std::vector<std::vector<float>> saliencies;
    for (const Layer& layer : layers) {
      saliencies.push_back(floats_of(*find_initializer(graph, layer.weight)));
      for (float& weight : saliencies.back()) weight = squared_saliency(weight, 1);
    }
    // Each step keeps the same share of what the one before has left.
    const std::vector<std::vector<bool>> keep =
        choose_weights(saliencies, 1 - std::pow(1 - sparsity, double(step) / kPruningSteps));
    onnx::ModelProto student = sparse.model;
    Names names(student.graph());
    NodeWriter writer(*student.mutable_graph(), names);
    for (std::size_t l = 0; l < layers.size(); ++l) {
      const std::string mask = writer.fresh();
      set_floats(*student.mutable_graph(), mask, layers[l].shape, std::vector<float>(keep[l].begin(), keep[l].end()));
      const std::string masked = writer.add("Mul", {layers[l].weight, mask});
      student.mutable_graph()->mutable_node(layers[l].node)->set_input(1, masked);
    }
    // The last step has half of the epochs.
    const double share = step == kPruningSteps ? 0.5 : 0.5 / (kPruningSteps - 1);
    const Retraining retraining{parameters_of(graph), epochs * share, learning_rate, static_cast<std::uint64_t>(step)};
    TIDELINE_CHECK_OK(retrain(task, std::move(student), retraining, graph));
    for (std::size_t l = 0; l < layers.size(); ++l) apply_mask(graph, layers[l], keep[l]);
  }
  return {};
}

Result<Candidate> sparse_candidate(SparseModel sparse, std::string setting, const Control& control) {
  const std::vector<Layer>& layers = sparse.layers.found;
  Candidate candidate{
      .setting = std::move(setting), .changed_layers = layers.size(), .kept = std::move(sparse.layers.unsupported)};
  Names names(sparse.model.graph());
  for (std::size_t l = 0; l < layers.size(); ++l) {
    TIDELINE_CHECK_OK(control.check());
    if (const std::string why = store_sparse(*sparse.model.mutable_graph(), names, layers[l]); !why.empty())
      candidate.notes.push_back(fmt::format("'{}' is stored as plain floats: {}", printable(layers[l].name), why));
    control.report({"Encoding weights", l + 1, layers.size()});
  }
  TIDELINE_TRY(candidate.onnx, finish(sparse.model));
  return candidate;
}

}  // namespace tideline::compression
