// Which worker computes which output neurons of a fully connected layer, and from which inputs (MoDNN;
// docs/internals/tiles.md). Pure functions: the planner and the executor get the same partition from the same arguments.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace tideline {

// An outlier takes about as long as this many weights of a dense matrix.
inline constexpr std::size_t kOutlierCost = 4;

struct DenseWeights {
  std::size_t inputs = 0;
  std::size_t outputs = 0;
  bool is_by_output = true;  // the layout of `values`: [output][input], or else [input][output]
  std::vector<float> values;

  float at(std::size_t output, std::size_t input) const {
    return values[is_by_output ? output * inputs + input : input * outputs + output];
  }
};

// A dense block of the layer. Both lists ascend; a worker without neurons has no inputs, and every other has at least one.
struct NeuronPart {
  std::vector<std::uint32_t> neurons;
  std::vector<std::uint32_t> inputs;
  bool operator==(const NeuronPart&) const = default;
};

// A non-zero weight outside all blocks, which the caller multiplies itself.
struct OutlierWeight {
  std::uint32_t neuron = 0;
  std::uint32_t input = 0;
  float weight = 0;
};

// Each non-zero weight is in one block, or is an outlier.
struct NeuronPartition {
  std::vector<NeuronPart> parts;  // by worker
  std::vector<OutlierWeight> outliers = {};

  // The input values that all workers together receive, for each row of the batch.
  std::size_t inputs_sent() const;
};

// How many of the neurons each worker gets: within one of its share, so possibly none. REQUIRES: a share above 0, none below.
std::vector<std::size_t> neuron_counts(std::size_t neurons, const std::vector<double>& shares);

// Consecutive neurons, and all inputs.
NeuronPartition partition_rows(const DenseWeights& weights, const std::vector<double>& shares);

// The same, unless at least half of the weights are zero. Then the neurons are co-clustered if that sends fewer inputs than their
// own order, and a worker gets only the inputs that it reads. At most `outlier_share` of the non-zero weights become outliers.
NeuronPartition partition_clusters(const DenseWeights& weights, const std::vector<double>& shares, double outlier_share);

// For each row of the batch. `input` has rows of `inputs` values, and `output` as many rows of `outputs` values.
std::vector<float> gather_columns(const NeuronPart& part, std::span<const float> input, std::size_t inputs);
// Writes what the worker returned. REQUIRES: `values` has the part's neurons for each row.
void scatter_neurons(const NeuronPart& part, std::span<const float> values, std::span<float> output, std::size_t outputs);
// What the outliers add to the layer's output, in its shape.
std::vector<float> outlier_sums(std::span<const OutlierWeight> outliers, std::span<const float> input, std::size_t inputs,
                                std::size_t outputs);

}  // namespace tideline
