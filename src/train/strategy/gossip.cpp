// gossip by push-sum (Kempe, Dobra, Gehrke 2003; GoSGD, Blot et al. 2016): every worker has numbers x and a weight v, and its
// model is x / v. In a round it takes `local_steps` steps of its optimiser on that model, sends half of x and of v to a worker
// drawn by the seed, and adds what it is sent. Sending changes neither the sum of x nor that of v over all workers, because what
// a codec rounds away stays with the sender; and every model comes nearer to sum x / sum v. Who sends to whom is drawn from the
// seed by everybody alike, so everybody knows how many come.
#include "train/exchange/weighted.h"
#include "train/strategy/draw.h"
#include "train/strategy/optimiser.h"
#include "train/strategy/strategy.h"

namespace tideline::train {
namespace {

class GossipWorker final : public WorkerRule {
 public:
  GossipWorker(const Job& job, std::uint32_t worker, Learner& learner)
      : job_(job), data_(job, worker, learner), optimiser_(job.optimiser, learner.parameters().size()) {}

  Result<Done> work(Learner& learner, const Work& work, PeerGroup* group) override {
    if (!work.model.empty()) put_model(work.model, learner);
    if (!has_steps_ || round_ != work.round) TIDELINE_CHECK_OK(compute(learner, work.round, work.rounds));
    const std::vector<float> model = take_model(learner);
    next_.resize(model.size());
    next_weight_ = weight_;
    for (std::size_t i = 0; i < model.size(); ++i) next_[i] = 2 * (model[i] * (0.5F * weight_));  // halves are exact
    if (group->size() == 1) return done_;
    const float half = 0.5F * weight_;
    UpdateCodec& codec = work.codec->of(0);
    TIDELINE_TRY(const std::vector<std::byte> sent,
                 write_weighted(half, model, codec, {.round = work.round, .loss = done_.loss}));
    std::vector<float> moved(model.size());
    TIDELINE_CHECK_OK(read_weighted(sent, codec, moved));
    add(moved, -half);
    TIDELINE_CHECK_OK(group->send_bytes(target(work.round, group->rank(), group->size()), 0, sent));
    for (std::size_t from = 0; from < group->size(); ++from) {
      if (from == group->rank() || target(work.round, from, group->size()) != group->rank()) continue;
      TIDELINE_TRY(const Buffer came, group->receive_bytes(from, 0));
      const auto weight = read_weighted(came.span(), codec, moved);
      if (!weight) return group->accuse(from, "an invalid model for this run, or a number that is not finite");
      add(moved, static_cast<float>(*weight));
    }
    return done_;
  }
  void commit(Learner& learner) override {
    if (!has_steps_) return;
    has_steps_ = false;
    weight_ = next_weight_;
    for (float& number : next_) number /= weight_;
    put_model(next_, learner);
  }
  void save(Learner& learner, StateWriter& to) override {
    to.floats(take_model(learner));
    to.floats({&weight_, 1});
    optimiser_.save(to);
  }
  Status load(Learner& learner, StateReader& from) override {
    std::vector<float> model(take_model(learner).size());
    TIDELINE_CHECK_OK(from.floats(model));
    put_model(model, learner);
    TIDELINE_CHECK_OK(from.floats({&weight_, 1}));
    return optimiser_.load(from);
  }

 private:
  void add(std::span<const float> model, float weight) {
    for (std::size_t i = 0; i < model.size(); ++i) next_[i] += model[i] * weight;
    next_weight_ += weight;
  }
  // The local steps, once for a round however often it is exchanged.
  Status compute(Learner& learner, std::uint64_t round, std::uint64_t rounds) {
    const double rate = rate_at(job_.optimiser, round, rounds);
    const std::size_t steps = job_.strategy.count("local_steps");
    for (std::size_t step = 0; step < steps; ++step) {
      TIDELINE_CHECK_OK(data_.gradient(learner, round * steps + step));
      optimiser_.step(learner.parameters(), learner.gradients(), rate);
    }
    done_ = data_.counted();
    round_ = round;
    has_steps_ = true;
    return {};
  }
  // Any member but itself. REQUIRES: members > 1.
  std::size_t target(std::uint64_t round, std::size_t rank, std::size_t members) const {
    const std::size_t other = SeededDraw(seed_of(job_.seed, DrawFor::kPeers, {round, rank})).below(members - 1);
    return other < rank ? other : other + 1;
  }

  Job job_;
  LocalData data_;
  Optimiser optimiser_;
  float weight_ = 1;
  std::uint64_t round_ = 0;
  bool has_steps_ = false;
  std::vector<float> next_;  // x after the round
  float next_weight_ = 1;
  Done done_;
};

}  // namespace

std::unique_ptr<WorkerRule> make_gossip_worker(const Job& job, std::uint32_t worker, Learner& learner) {
  return std::make_unique<GossipWorker>(job, worker, learner);
}

}  // namespace tideline::train
