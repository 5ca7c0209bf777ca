// StageRule: what a worker does as one stage of a pipeline: forwards and backwards of its blocks in the order of the strategy
// (train/pipeline/schedule.h), with the stages before and behind it, and its own optimiser's steps.
// docs/internals/distributed-training.md.
//
// A round is `local_steps` steps. The pipeline is empty before and after it, so that between rounds the state of all stages
// (stage_state.h) is the whole run's. The first stage has the samples. Labels go to the last one, or stay (`labels: stay`), and
// then its answers come to the first stage, which sends back the gradient of the loss. A stage of pipedream may have replicas,
// which take its micro-batches in turn and then the same step along the mean of their gradients. Not thread-safe.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "train/pipeline/schedule.h"
#include "train/strategy/optimiser.h"
#include "train/strategy/strategy.h"

namespace tideline::train {

// What the coordinator asks of a stage.
struct StageOrder {
  std::uint64_t round = 0;
  std::uint64_t rounds = 0;
  std::size_t samples = 0;          // of the first stage's worker
  std::vector<std::uint32_t> cuts;  // the first block of every stage but the first
  ReplicatedStages row;             // who of the group has which stage
};

struct StageDone {
  std::uint64_t samples = 0;  // whose loss this stage has computed, and what came of them
  std::uint64_t correct = 0;
  double loss = 0;                   // their mean
  std::chrono::nanoseconds busy{0};  // computing
  std::chrono::nanoseconds span{0};  // from its first step's start to its last one's end
};

// What travels between stages, of one micro-batch; and between the replicas of one stage, of one update.
enum class PieceKind : std::uint32_t { kActivations, kGradient, kLabels, kAnswers, kLossGradient, kReplica };
struct PieceTag {
  PieceKind kind = PieceKind::kActivations;
  std::uint32_t micro_batch = 0;  // or update, of the round
  // As the number of a TRAIN_PIECE.
  std::uint32_t number() const { return static_cast<std::uint32_t>(kind) << 28U | micro_batch; }
};

inline PieceKind kind_of(std::uint32_t number) { return static_cast<PieceKind>(number >> 28U); }

// The members of a round, stage by stage, as one of them sees them. What was sent may be asked for in any order.
class StageGroup {
 public:
  virtual ~StageGroup() = default;
  virtual std::size_t rank() const = 0;
  virtual std::size_t size() const = 0;
  // Returns at once; the numbers leave while this stage computes. That they did not is said by a later call.
  virtual Status send(std::size_t to, PieceTag tag, std::vector<float> numbers) = 0;
  virtual Result<std::vector<float>> receive(std::size_t from, PieceTag tag, std::size_t count) = 0;
  // Until all that was sent has left.
  virtual Status finish() = 0;
};

class StageRule final : public WorkerRule {
 public:
  StageRule(const Job& job, std::uint32_t worker) : job_(job), worker_(worker) {}
  StageRule* stage() override { return this; }
  // A whole model is never asked of a stage: kInvalidArgument.
  Result<Done> work(Learner& learner, const Work& work, PeerGroup* group) override;

  // `state`: of the blocks that these cuts give this stage; empty: it has it since the last round. Afterwards state() is that
  // after this round. An error leaves no state.
  Result<StageDone> compute(Learner& learner, const StageOrder& order, std::span<const std::byte> state, StageGroup& group);
  std::vector<std::byte> state(Learner& learner) const;

  // The most numbers that one piece has, whatever the cuts.
  static std::size_t piece_numbers(const Job& job, const Blocks& blocks);

 private:
  Status take_state(Learner& learner, std::span<const std::byte> state);

  const Job job_;
  const std::uint32_t worker_;
  std::vector<BlockForm> forms_;
  BlockRange range_;
  std::optional<Optimiser> optimiser_;  // there: the state of range_ is
};

// How long each block takes, forward and backward, for so many rows of zeros: the least of a few runs. Gradients and running
// statistics are as before.
struct BlockTimes {
  std::chrono::nanoseconds forward{0};
  std::chrono::nanoseconds backward{0};
};
// Discards the weights; a stage gets its own with its first order.
Result<std::vector<BlockTimes>> measure_blocks(Learner& learner, std::size_t rows);

}  // namespace tideline::train
