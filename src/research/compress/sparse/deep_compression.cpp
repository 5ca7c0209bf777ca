#include "research/compress/sparse/deep_compression.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <iterator>

#include <fmt/format.h>

#include "models/compress/algebra/kmeans.h"
#include "models/compress/algebra/retrain.h"
#include "models/compress/node_writer.h"
#include "research/compress/sparse/weight_pruning.h"

namespace tideline::compression {
namespace {

constexpr std::array kDeepOptions{
    Option{"sparsity", "the share of weights to remove (default 0.9, or searched)", Option::Kind::kNumber, 0, 0.999},
    Option{"conv-bits", "bits of a convolution's shared weights before Huffman coding (default 8)", Option::Kind::kInteger, 2, 8},
    Option{"dense-bits", "the same for a fully connected layer (default 5)", Option::Kind::kInteger, 2, 8},
    Option{"epochs", "of retraining, in all (default 6)", Option::Kind::kNumber, 0.01, 1000},
    Option{"learning-rate", "at the start of each pruning step (default 0.002)", Option::Kind::kNumber, 1e-7, 1},
};
constexpr std::array kDeepSparsities{0.5, 0.7, 0.8, 0.9, 0.93, 0.95, 0.97};
constexpr std::size_t kDeepDefaultLevel = 3;
// Of the epochs, and of the learning rate. A centroid moves many weights at once.
constexpr double kCentroidEpochShare = 0.125, kCentroidRateShare = 0.1;

struct SharedWeights {
  std::vector<float> centroids;
  std::vector<std::int32_t> indices;  // of each weight; centroids.size() for a pruned one
};

// One of the 2^bits values is the zero of pruned weights and fillers.
SharedWeights share_weights(std::span<const float> weights, int bits) {
  std::vector<float> left;
  std::ranges::copy_if(weights, std::back_inserter(left), [](float weight) { return weight != 0; });
  if (left.empty()) left.push_back(0);
  // A centroid costs about 8 bytes of the decoder's tables, which few weights do not repay.
  const std::size_t count = std::min((std::size_t{1} << bits) - 1, std::max<std::size_t>(15, left.size() / 16));
  const Clusters clusters = kmeans_linear(left, count);
  SharedWeights shared{.centroids = clusters.centroids.values};
  std::size_t next = 0;
  for (const float weight : weights)
    shared.indices.push_back(static_cast<std::int32_t>(weight == 0 ? count : clusters.assignment[next++]));
  return shared;
}

class DeepCompressor final : public Compressor {
 public:
  DeepCompressor(const Task& task, SparseModel sparse) : task_(task), sparse_(std::move(sparse)) {}

  std::size_t levels() const override { return task_.settings.number("sparsity") ? 1 : kDeepSparsities.size(); }
  std::size_t default_level() const override { return levels() == 1 ? 0 : kDeepDefaultLevel; }

  Result<Candidate> make(std::size_t level) override {
    const double sparsity = task_.settings.number("sparsity").value_or(kDeepSparsities[level]);
    const double epochs = task_.settings.number("epochs").value_or(6);
    const double rate = task_.settings.number("learning-rate").value_or(2e-3);
    SparseModel sparse = sparse_;
    TIDELINE_CHECK_OK(prune_and_retrain(sparse, task_, sparsity, epochs * (1 - kCentroidEpochShare), rate));
    TIDELINE_CHECK_OK(share_and_retrain(sparse, epochs * kCentroidEpochShare, rate * kCentroidRateShare));
    return sparse_candidate(std::move(sparse), fmt::format("sparsity {:g}", sparsity), task_.control);
  }

 private:
  int bits_of(const Layer& layer) const {
    const bool is_conv = layer.kind == Layer::Kind::kConv;
    return static_cast<int>(task_.settings.number(is_conv ? "conv-bits" : "dense-bits").value_or(is_conv ? 8 : 5));
  }

  // The weights are a Gather of the centroids, whose gradient is then the sum over each cluster.
  Status share_and_retrain(SparseModel& sparse, double epochs, double rate) const {
    onnx::GraphProto& graph = *sparse.model.mutable_graph();
    onnx::ModelProto student = sparse.model;
    Names names(graph);
    NodeWriter writer(*student.mutable_graph(), names);
    const float zero = 0;
    Retraining retraining{.trainable = parameters_of(graph), .epochs = epochs, .learning_rate = rate};
    std::vector<std::pair<std::string, SharedWeights>> tables;
    for (const Layer& layer : sparse.layers.found) {
      TIDELINE_CHECK_OK(task_.control.check());
      const auto& [table, shared] =
          tables.emplace_back(writer.fresh(), share_weights(floats_of(*find_initializer(graph, layer.weight)), bits_of(layer)));
      set_floats(*student.mutable_graph(), table, {std::ssize(shared.centroids)}, shared.centroids);
      const std::string indices = writer.fresh();
      set_initializer(*student.mutable_graph(), indices, onnx::TensorProto::INT32, layer.shape,
                      std::as_bytes(std::span(shared.indices)));
      const std::string pruned = writer.constant(onnx::TensorProto::FLOAT, {1}, std::as_bytes(std::span(&zero, 1)));
      writer.add_as(layer.weight, "Gather", {writer.add("Concat", {table, pruned}, {{"axis", 0}}), indices});
      std::ranges::replace(retraining.trainable, layer.weight, table);
    }
    // The tables land in `graph` too, where finish() drops them.
    TIDELINE_CHECK_OK(retrain(task_, std::move(student), retraining, graph));
    for (std::size_t l = 0; l < tables.size(); ++l) {
      std::vector<float> centroids = floats_of(*find_initializer(graph, tables[l].first));
      centroids.push_back(0);
      std::vector<float> weights;
      for (const std::int32_t index : tables[l].second.indices) weights.push_back(centroids[index]);
      set_floats(graph, sparse.layers.found[l].weight, sparse.layers.found[l].shape, weights);
    }
    return {};
  }

  const Task& task_;
  const SparseModel sparse_;
};

Result<std::unique_ptr<Compressor>> prepare_deep_compression(const Task& task) {
  TIDELINE_TRY(SparseModel sparse, sparse_model(task));
  return std::unique_ptr<Compressor>(std::make_unique<DeepCompressor>(task, std::move(sparse)));
}

}  // namespace

Method deep_compression_method() {
  return {.name = "deep-compression",
          .summary = "prunes weights, shares their values and Huffman-codes them; a much smaller file at the same speed",
          .needs_training = true,
          .options = kDeepOptions,
          .prepare = prepare_deep_compression};
}

}  // namespace tideline::compression
