// Shard: a model, or a range of it, where updates meet: holds the numbers, the updates that wait to move them, and the strategy's
// part that does. The coordinator has one of the whole model, or servers have one of each range; what it computes is the same.
//
// A value-like resource; not thread-safe.
//
//   Shard shard(job, size, model);
//   send(*shard.hand_out(worker));
//   shard.push(worker, round, update, update_norm(update));
//   TIDELINE_TRY(const Shard::Step step, shard.apply(round, {{.worker = worker, .round = round}}));
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "train/exchange/aggregate.h"
#include "train/protocol/server_messages.h"
#include "train/strategy/strategy.h"

namespace tideline::train {

class Shard {
 public:
  // How the contributions of a round become one update.
  using Merge = std::function<Result<std::vector<float>>(std::uint64_t round, std::span<const Contribution> contributions)>;

  // `size`: of this range, which `model` is. `merge`: empty for the job's aggregation.
  Shard(const Job& job, const ModelSize& size, std::vector<float> model, Merge merge = {});

  // How many steps it has been moved by.
  std::uint64_t version() const { return version_; }
  const std::vector<float>& model() const { return model_; }
  // The model as bytes.
  SharedBytes now();
  // Continues from weights that another shard's now() gave; the version and the strategy's state stay. REQUIRES: the same size.
  void adopt(const SharedBytes& model);
  // now() for a worker; an update that it pushes afterwards was computed at it.
  SharedBytes hand_out(std::uint32_t worker);
  // Takes the place of what this worker has pushed before.
  void push(std::uint32_t worker, std::uint64_t round, std::vector<float> update, double norm);
  std::vector<TrainServed::Held> held() const;

  // What has moved the model, for others that have the version before it.
  struct Step {
    std::uint64_t round = 0;
    std::uint64_t count = 0;  // of updates
    std::vector<float> update;
    SharedBytes seen;       // the model that it was computed at, where the strategy asks for it
    std::uint64_t age = 0;  // versions since the oldest of the updates' workers was given the model
  };
  // Moves the model by updates that are held, which are then gone. kInvalidArgument when one is not held, or is of another round;
  // otherwise as aggregate(). After an error the model is as it was.
  Result<Step> apply(std::uint64_t round, std::span<const TrainApply::Share> shares);
  // The same step once more, to the same bits. kCorrupt when it is of another size.
  Status repeat(const Step& step);

  // Version, model and the strategy's state; not the updates that wait.
  void save(StateWriter& to) const;
  Status load(StateReader& from);
  // The strategy's state alone.
  void save_rule(StateWriter& to) const;
  Status load_rule(StateReader& from);

 private:
  struct Update {
    std::uint64_t round = 0;
    double norm = 0;
    std::vector<float> numbers;
  };
  struct Seen {
    std::uint64_t version = 0;
    SharedBytes model;  // null unless the strategy asks for it
  };
  void move(const Step& step);

  AggregationSettings aggregation_;
  Merge merge_;
  std::unique_ptr<ServerRule> rule_;  // or:
  std::unique_ptr<AsyncServerRule> async_rule_;
  std::vector<float> model_;
  std::uint64_t version_ = 0;
  SharedBytes now_;  // null when the model has moved since
  std::map<std::uint32_t, Update> updates_;
  std::map<std::uint32_t, Seen> seen_;
};

void write_step(const Shard::Step& step, StateWriter& to);
Result<Shard::Step> read_step(StateReader& from);

}  // namespace tideline::train
