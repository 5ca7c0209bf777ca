// sync-sgd over a ring or a tree: every worker keeps the whole model and an optimiser, and takes the same step along the gradient
// that the exchange gives all of them, to the same last bit.
//
// Numbers are added up on their way (all_reduce.h): what is summed is n_k g_k with n_k behind it, so that batches of different
// sizes count by their samples. Compressed gradients cannot be: each goes to everybody (all_gather.h), who decodes all of them
// and takes their mean in the order of the workers, as a parameter server does, to the same bits.
#include <algorithm>
#include <cmath>

#include "train/exchange/all_gather.h"
#include "train/exchange/all_reduce.h"
#include "train/exchange/weighted.h"
#include "train/strategy/optimiser.h"
#include "train/strategy/strategy.h"

namespace tideline::train {
namespace {

class AllReduceWorker final : public WorkerRule {
 public:
  AllReduceWorker(const Job& job, std::uint32_t worker, Learner& learner)
      : job_(job),
        data_(job, worker, learner),
        optimiser_(job.optimiser, learner.parameters().size()),
        is_compressed_(job.compression.name != "none") {}

  Result<Done> work(Learner& learner, const Work& work, PeerGroup* group) override {
    if (!work.model.empty()) put_model(work.model, learner);
    if (!has_gradient_ || round_ != work.round) TIDELINE_CHECK_OK(compute(learner, work));
    rounds_ = work.rounds;
    TIDELINE_CHECK_OK(is_compressed_ ? gather(*group, work.codec->of(0)) : reduce(*group));
    return done_;
  }

  void commit(Learner& learner) override {
    if (!has_gradient_) return;
    has_gradient_ = false;
    const std::span<const float> mean(mean_);
    const std::size_t parameters = learner.parameters().size();
    optimiser_.step(learner.parameters(), mean.first(parameters), rate_at(job_.optimiser, round_, rounds_));
    const auto buffers = learner.buffers();
    for (std::size_t i = 0; i < buffers.size(); ++i) buffers[i] += mean[parameters + i];
  }

  void save(Learner& learner, StateWriter& to) override {
    to.floats(take_model(learner));
    optimiser_.save(to);
  }
  Status load(Learner& learner, StateReader& from) override {
    std::vector<float> model(take_model(learner).size());
    TIDELINE_CHECK_OK(from.floats(model));
    put_model(model, learner);
    return optimiser_.load(from);
  }

 private:
  // Kept until the round is committed: after the loss of a member only the exchange is repeated. What a compressor leaves out for
  // later is left out once.
  Status compute(Learner& learner, const Work& work) {
    const std::vector<float> before(learner.buffers().begin(), learner.buffers().end());
    TIDELINE_CHECK_OK(data_.gradient(learner, work.round));
    done_ = data_.counted();
    mine_.assign(learner.gradients().begin(), learner.gradients().end());
    // Within a sum nobody could tell any more whose it was.
    for (const float number : mine_)
      if (!std::isfinite(number))
        return Error{ErrorCode::kInvalidArgument, "its gradient has a number that is not finite (a lower rate may help)"};
    const auto buffers = learner.buffers();
    for (std::size_t i = 0; i < buffers.size(); ++i) {
      mine_.push_back(buffers[i] - before[i]);
      buffers[i] = before[i];
    }
    if (is_compressed_) {
      TIDELINE_TRY(encoded_, write_weighted(static_cast<double>(data_.batch_samples()), mine_, work.codec->of(0),
                                            {.round = work.round, .loss = done_.loss}));
    } else {
      const auto samples = static_cast<float>(data_.batch_samples());
      for (float& number : mine_) number *= samples;
      mine_.push_back(samples);
    }
    round_ = work.round;
    has_gradient_ = true;
    return {};
  }

  Status reduce(PeerGroup& group) {
    mean_ = mine_;
    TIDELINE_CHECK_OK(job_.exchange == Exchange::kRing ? ring_all_reduce(group, mean_) : tree_all_reduce(group, mean_));
    const float samples = mean_.back();
    for (float& number : mean_) number /= samples;
    return {};
  }

  Status gather(PeerGroup& group, const UpdateCodec& codec) {
    std::vector<float> update(mine_.size());
    const auto fault_of = [&](std::span<const std::byte> part) -> std::string_view {
      const auto samples = read_weighted(part, codec, update);
      if (!samples) return "an invalid gradient for this model, or a number that is not finite";
      const bool is_batch = job_.strategy.batch == 0 || *samples <= static_cast<double>(job_.strategy.batch);
      return is_batch ? "" : "a gradient of more samples than a batch has";
    };
    TIDELINE_TRY(const std::vector<Buffer> parts, job_.exchange == Exchange::kRing ? ring_all_gather(group, encoded_, fault_of)
                                                                                   : tree_all_gather(group, encoded_, fault_of));
    // Decoded once more instead of kept, because there may be many.
    std::vector<double> sums(update.size(), 0);
    double all_samples = 0;
    for (const Buffer& part : parts) all_samples += weight_of(part.span());
    for (const Buffer& part : parts) {
      TIDELINE_TRY(const double samples, read_weighted(part.span(), codec, update));
      const double share = samples / all_samples;
      for (std::size_t i = 0; i < sums.size(); ++i) sums[i] += share * static_cast<double>(update[i]);
    }
    mean_.resize(sums.size());
    for (std::size_t i = 0; i < sums.size(); ++i) mean_[i] = static_cast<float>(sums[i]);
    return {};
  }

  Job job_;
  LocalData data_;
  Optimiser optimiser_;
  const bool is_compressed_;
  std::uint64_t round_ = 0;
  std::uint64_t rounds_ = 0;
  bool has_gradient_ = false;
  std::vector<float> mine_, mean_;
  std::vector<std::byte> encoded_;  // `mine_`, where it is compressed
  Done done_;
};

}  // namespace

std::unique_ptr<WorkerRule> make_all_reduce_worker(const Job& job, std::uint32_t worker, Learner& learner) {
  return std::make_unique<AllReduceWorker>(job, worker, learner);
}

}  // namespace tideline::train
