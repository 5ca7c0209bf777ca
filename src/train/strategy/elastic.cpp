// easgd and eamsgd (Zhang, Choromanska, LeCun 2015), synchronous: every worker i has a model x_i of its own. At the start of a
// round it is given the centre c, moves by d_i = alpha (x_i - c) towards it, x_i -= d_i, and then takes `local_steps` steps of
// its optimiser (eamsgd: with Nesterov's momentum). The centre moves by what the workers moved: c += sum d_i. So no step leaves
// c + sum x_i as it is. alpha = beta / workers; beta 0.9 as in the paper. Buffers move like parameters.
//
// async-easgd and async-eamsgd (the paper's algorithms 1 and 2): the same, but each worker when it is ready. It takes its steps
// without the centre, is then given the centre as it is, and answers with its force at once.
#include <utility>

#include "train/strategy/optimiser.h"
#include "train/strategy/strategy.h"

namespace tideline::train {
namespace {

OptimiserSettings inner_settings(const Job& job) {
  OptimiserSettings settings = job.optimiser;
  if (job.strategy.name.ends_with("eamsgd")) settings.nesterov = true;
  return settings;
}

class ElasticWorker : public WorkerRule {
 public:
  ElasticWorker(const Job& job, std::uint32_t worker, Learner& learner)
      : job_(job),
        data_(job, worker, learner),
        optimiser_(inner_settings(job), learner.parameters().size()),
        alpha_(static_cast<float>(job.strategy.number("beta") / static_cast<double>(job.workers))) {}

  Result<Done> work(Learner& learner, const Work& work, PeerGroup*) override {
    begin_at(work.model);
    std::vector<float> force = give_way(work.model);
    TIDELINE_TRY(Done done, take_steps(learner, work));
    done.update = std::move(force);
    return done;
  }
  std::vector<float> model(Learner& learner) override { return mine_.empty() ? take_model(learner) : mine_; }
  void save(Learner&, StateWriter& to) override {
    to.floats(mine_);
    optimiser_.save(to);
  }
  Status load(Learner& learner, StateReader& from) override {
    TIDELINE_TRY(mine_, from.floats());
    if (!mine_.empty() && mine_.size() != take_model(learner).size())
      return Error{ErrorCode::kCorrupt, "a state has a different model than the job"};
    return optimiser_.load(from);
  }

 protected:
  bool has_begun() const { return !mine_.empty(); }
  void begin_at(std::span<const float> centre) {
    if (mine_.empty()) mine_.assign(centre.begin(), centre.end());
  }
  // Moves towards the centre, and says by how much.
  std::vector<float> give_way(std::span<const float> centre) {
    std::vector<float> force(mine_.size());
    for (std::size_t i = 0; i < mine_.size(); ++i) {
      force[i] = alpha_ * (mine_[i] - centre[i]);
      mine_[i] -= force[i];
    }
    return force;
  }
  Result<Done> take_steps(Learner& learner, const Work& work) {
    put_model(mine_, learner);
    const double rate = rate_at(job_.optimiser, work.round, work.rounds);
    const std::size_t steps = job_.strategy.count("local_steps");
    for (std::size_t step = 0; step < steps; ++step) {
      TIDELINE_CHECK_OK(data_.gradient(learner, work.round * steps + step));
      optimiser_.step(learner.parameters(), learner.gradients(), rate);
    }
    mine_ = take_model(learner);
    return data_.counted();
  }

 private:
  Job job_;
  LocalData data_;
  Optimiser optimiser_;
  float alpha_;
  std::vector<float> mine_;  // empty before the first round
};

class AsyncElasticWorker final : public ElasticWorker {
 public:
  using ElasticWorker::ElasticWorker;
  bool works_alone() const override { return has_begun(); }
  Result<Done> work(Learner& learner, const Work& work, PeerGroup*) override {
    // At the start, and after a checkpoint, the centre comes before any steps.
    begin_at(work.model);
    if (taken_.samples == 0) {
      TIDELINE_TRY(taken_, take_steps(learner, work));
    }
    if (work.model.empty()) return taken_;
    Done done = std::exchange(taken_, {});
    done.update = give_way(work.model);
    return done;
  }

 private:
  Done taken_;  // steps since the last force
};

class ElasticServer final : public ServerRule {
 public:
  bool counts_samples() const override { return false; }
  // The mean of `count` forces.
  void apply(std::uint64_t, std::span<const float> update, std::size_t count, std::span<float> model) override {
    for (std::size_t i = 0; i < model.size(); ++i) model[i] += static_cast<float>(count) * update[i];
  }
};

class AsyncElasticServer final : public AsyncServerRule {
 public:
  void apply(std::uint64_t, std::span<const float> force, std::span<const float>, std::span<float> model) override {
    for (std::size_t i = 0; i < model.size(); ++i) model[i] += force[i];
  }
  bool alternates() const override { return true; }
};

}  // namespace

std::unique_ptr<WorkerRule> make_elastic_worker(const Job& job, std::uint32_t worker, Learner& learner) {
  return std::make_unique<ElasticWorker>(job, worker, learner);
}
std::unique_ptr<ServerRule> make_elastic_server(const Job&, const ModelSize&) { return std::make_unique<ElasticServer>(); }
std::unique_ptr<WorkerRule> make_async_elastic_worker(const Job& job, std::uint32_t worker, Learner& learner) {
  return std::make_unique<AsyncElasticWorker>(job, worker, learner);
}
std::unique_ptr<AsyncServerRule> make_async_elastic_server(const Job&, const ModelSize&) {
  return std::make_unique<AsyncElasticServer>();
}

}  // namespace tideline::train
