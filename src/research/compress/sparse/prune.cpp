#include "research/compress/sparse/prune.h"

#include <algorithm>
#include <array>
#include <cmath>

#include <fmt/format.h>

#include "models/compress/algebra/retrain.h"
#include "research/compress/sparse/channel_pruning.h"
#include "research/compress/sparse/weight_pruning.h"

namespace tideline::compression {
namespace {

constexpr std::array kPruneOptions{
    Option{"unit", "channels, for speed (default), or single weights, for size", Option::Kind::kText, 0, 0, "channels|weights"},
    Option{"amount", "the share to remove: of the FLOPs for channels (default 0.2), of the weights otherwise (0.5); or searched",
           Option::Kind::kNumber, 0.001, 0.999},
    kEpochsOption, kLearningRateOption};
constexpr std::array kFlopShares{0.05, 0.1, 0.15, 0.2, 0.3, 0.4, 0.5, 0.6, 0.7, 0.8, 0.9};
constexpr std::array kWeightShares{0.2, 0.3, 0.4, 0.5, 0.6, 0.7, 0.8, 0.9, 0.95, 0.98};
constexpr std::size_t kPruneDefaultLevel = 3;

class PruneLevels : public Compressor {
 public:
  std::size_t levels() const final { return amounts_.size(); }
  std::size_t default_level() const final { return amounts_.size() == 1 ? 0 : kPruneDefaultLevel; }

 protected:
  PruneLevels(const Task& task, std::span<const double> amounts, double scale) : task_(task) {
    for (const double amount : amounts) amounts_.push_back(amount * scale);
    if (const std::optional<double> set = task.settings.number("amount")) amounts_ = {*set};
  }

  const Task& task_;
  std::vector<double> amounts_;
};

class ChannelCompressor final : public PruneLevels {
 public:
  // Where much of the work is in layers that must stay, the levels span what is left.
  ChannelCompressor(const Task& task, ChannelPruner pruner)
      : PruneLevels(task, kFlopShares, std::min(1.0, pruner.reach() / kFlopShares.back())), pruner_(std::move(pruner)) {}

  Result<Candidate> make(std::size_t level) override {
    onnx::ModelProto model;
    TIDELINE_TRY(Candidate candidate, pruner_.prune(amounts_[level], model));
    TIDELINE_TRY(candidate.onnx, finish_retrained(task_, model));
    return candidate;
  }

 private:
  const ChannelPruner pruner_;
};

class WeightCompressor final : public PruneLevels {
 public:
  WeightCompressor(const Task& task, SparseModel sparse, std::vector<InputStatistics> inputs)
      : PruneLevels(task, kWeightShares, 1), sparse_(std::move(sparse)), inputs_(std::move(inputs)) {}

  Result<Candidate> make(std::size_t level) override {
    SparseModel sparse = sparse_;
    TIDELINE_TRY(const Retraining retraining, optional_retraining(task_.settings));
    if (retraining.epochs > 0)
      TIDELINE_CHECK_OK(prune_and_retrain(sparse, task_, amounts_[level], retraining.epochs, retraining.learning_rate));
    else
      prune_by_inputs(sparse, inputs_, amounts_[level]);
    return sparse_candidate(std::move(sparse), fmt::format("sparsity {:g}", amounts_[level]), task_.control);
  }

 private:
  const SparseModel sparse_;
  const std::vector<InputStatistics> inputs_;  // empty with retraining
};

Result<std::unique_ptr<Compressor>> prepare_prune(const Task& task) {
  TIDELINE_TRY(const Retraining retraining, optional_retraining(task.settings));
  if (task.settings.text("unit") == "weights") {
    TIDELINE_TRY(SparseModel sparse, sparse_model(task));
    std::vector<InputStatistics> inputs;
    if (retraining.epochs == 0) {
      TIDELINE_TRY(inputs, input_statistics(sparse, task));
    }
    return std::unique_ptr<Compressor>(std::make_unique<WeightCompressor>(task, std::move(sparse), std::move(inputs)));
  }
  TIDELINE_TRY(ChannelPruner pruner, ChannelPruner::prepare(task));
  if (task.settings.number("amount") > pruner.reach())
    return Error{ErrorCode::kInvalidArgument, fmt::format("prune.amount can be at most {:g} for the channels of this model",
                                                          std::floor(1000 * pruner.reach()) / 1000)};
  return std::unique_ptr<Compressor>(std::make_unique<ChannelCompressor>(task, std::move(pruner)));
}

}  // namespace

Method prune_method() {
  return {.name = "prune",
          .summary = "removes whole channels for speed, or single weights for size",
          .options = kPruneOptions,
          .prepare = prepare_prune};
}

}  // namespace tideline::compression
