#include "research/compress/structured/hash.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <random>

#include <fmt/format.h>

#include "models/compress/node_writer.h"
#include "research/compress/structured/retraining.h"
#include "research/compress/structured/selection.h"

namespace tideline::compression {
namespace {

constexpr std::array<double, 6> kHashRatios{2, 4, 8, 16, 32, 64};
constexpr std::size_t kDefaultHashRatio = 2;
// Smaller layers would save little, and have too few buckets to learn with.
constexpr std::int64_t kHashedWeightsMin = 2048;
// A prime whose square fits int64.
constexpr std::int64_t kHashPrime = (std::int64_t{1} << 31) - 1;

constexpr std::array<Option, 3> kHashOptions{{
    // Above this ratio, the engine would not expand the weights at load time, but for each request.
    {"ratio", "weights per stored value (default: 8)", Option::Kind::kNumber, 1.5, 128},
    kRetrainingEpochs,
    kRetrainingRate,
}};

// The weight at position i of the stored tensor is entry slot(i) of the buckets followed by their negatives. So one hash gives
// the bucket and an independent sign. Without the square, neighbouring positions would collide at regular distances.
struct HashedLayer {
  std::int64_t start, step, buckets;
  std::string table = {}, slots = {};  // tensors

  std::int64_t slot(std::int64_t position) const {
    const std::int64_t x = (start + step * position) % kHashPrime;
    return x * x % kHashPrime % (2 * buckets);
  }
};

// The least-squares fit of the weights, enlarged to their norm so that activations keep their range.
std::vector<float> initial_buckets(std::span<const float> weights, std::span<const std::int32_t> slots, std::int64_t buckets) {
  std::vector<double> sums(buckets), counts(buckets);
  double wanted = 0, fitted = 0;
  for (std::size_t i = 0; i < weights.size(); ++i) {
    sums[slots[i] % buckets] += slots[i] < buckets ? weights[i] : -weights[i];
    ++counts[slots[i] % buckets];
    wanted += double{weights[i]} * weights[i];
  }
  for (std::int64_t k = 0; k < buckets; ++k) fitted += sums[k] * sums[k] / std::max(counts[k], 1.0);
  const double gain = fitted > 0 ? std::sqrt(wanted / fitted) : 0;
  std::vector<float> values(buckets);
  for (std::int64_t k = 0; k < buckets; ++k) values[k] = static_cast<float>(gain * sums[k] / std::max(counts[k], 1.0));
  return values;
}

// The slots are stored for training, which has no integer arithmetic.
void share_weights(onnx::GraphProto& graph, Names& names, const Layer& layer, HashedLayer& hashed) {
  std::vector<std::int32_t> slots(layer.weights());
  for (std::int64_t i = 0; i < layer.weights(); ++i) slots[i] = static_cast<std::int32_t>(hashed.slot(i));
  NodeWriter writer(graph, names);
  hashed.table = names.fresh(layer.weight + ".buckets");
  set_floats(graph, hashed.table, {hashed.buckets},
             initial_buckets(floats_of(*find_initializer(graph, layer.weight)), slots, hashed.buckets));
  hashed.slots = writer.fresh();
  set_initializer(graph, hashed.slots, onnx::TensorProto::INT32, layer.shape, std::as_bytes(std::span(slots)));
  const std::string negated = writer.add("Neg", {hashed.table});
  writer.add_as(layer.weight, "Gather", {writer.add("Concat", {hashed.table, negated}, {{"axis", 0}}), hashed.slots});
}

void compute_slots(onnx::GraphProto& graph, Names& names, const Layer& layer, const HashedLayer& hashed) {
  NodeWriter writer(graph, names);
  // Engines compute a range's length in floating point, so the limit lies half a step behind its last element.
  const std::int64_t limit = hashed.start + hashed.step * layer.weights() - hashed.step / 2;
  const std::string prime = writer.integer(kHashPrime);
  std::string x = writer.add("Range", {writer.integer(hashed.start), writer.integer(limit), writer.integer(hashed.step)});
  x = writer.add("Mod", {x, prime});
  x = writer.add("Mod", {writer.add("Mul", {x, x}), prime});
  x = writer.add("Mod", {x, writer.integer(2 * hashed.buckets)});
  writer.add_as(hashed.slots, "Reshape", {x, writer.integers(layer.shape)});
}

class Hash final : public Compressor {
 public:
  explicit Hash(const Task& task) : task_(task), ratio_(task.settings.number("ratio")) {}

  std::size_t levels() const override { return ratio_ ? 1 : kHashRatios.size(); }
  std::size_t default_level() const override { return ratio_ ? 0 : kDefaultHashRatio; }

  Result<Candidate> make(std::size_t level) override {
    const double ratio = ratio_.value_or(kHashRatios[level]);
    TIDELINE_TRY(SelectedLayers selection, select_layers(task_, "hash", [](const Layer& layer, bool) {
                   return layer.weights() < kHashedWeightsMin ? fmt::format("it has fewer than {} weights", kHashedWeightsMin)
                                                              : std::string();
                 }));
    Candidate candidate{.onnx = {},
                        .setting = fmt::format("ratio {:g}", ratio),
                        .changed_layers = selection.layers.size(),
                        .kept = std::move(selection.kept)};
    onnx::ModelProto& model = selection.model;
    std::vector<std::string> trainable = remaining_parameters(model.graph(), selection.layers);
    Names names(model.graph());
    std::mt19937_64 random(task_.seed);
    const auto draw = [&] { return kHashPrime / 2 + static_cast<std::int64_t>(random() % (kHashPrime / 2)); };
    std::vector<HashedLayer> hashed;
    for (const Layer& layer : selection.layers) {
      hashed.push_back({draw(), draw(), static_cast<std::int64_t>(static_cast<double>(layer.weights()) / ratio)});
      share_weights(*model.mutable_graph(), names, layer, hashed.back());
      trainable.push_back(hashed.back().table);
    }
    TIDELINE_CHECK_OK(retrain(task_, std::move(trainable), model));
    for (std::size_t i = 0; i < hashed.size(); ++i) compute_slots(*model.mutable_graph(), names, selection.layers[i], hashed[i]);
    TIDELINE_TRY(candidate.onnx, finish(model));
    return candidate;
  }

 private:
  const Task& task_;
  std::optional<double> ratio_;
};

}  // namespace

Method hash_method() {
  return {.name = "hash",
          .summary = "HashedNets: weights shared by a hash of their position; a smaller file, the same speed",
          .needs_training = true,
          .options = kHashOptions,
          .prepare = [](const Task& task) -> Result<std::unique_ptr<Compressor>> {
            return std::unique_ptr<Compressor>(std::make_unique<Hash>(task));
          }};
}

}  // namespace tideline::compression
