// Gradients as they come. As many as there are workers make one round of the record, so that a round costs what a synchronous one
// does.
#include <algorithm>
#include <cmath>
#include <deque>
#include <limits>

#include <fmt/format.h>

#include "train/run/model_home.h"
#include "train/run/rounds.h"
#include "train/run/staleness.h"

namespace tideline::train {
namespace {

class AsyncRun final : public TrainingRun {
 public:
  AsyncRun(const Job& job, const TrainOptions& options, Crew& crew, std::unique_ptr<ModelHome> home)
      : TrainingRun(job, options, crew),
        home_(std::move(home)),
        alternates_(find_strategy(job.strategy.name)->async_server(job, {})->alternates()),
        gate_(job.strategy.count("staleness")),
        goes_alone_(job.workers, false),
        steps_(job.workers, round_),
        handed_out_(job.workers) {}

  Status run() override {
    SteadyTime start = std::chrono::steady_clock::now();
    RoundRecord record;
    double samples = 0;
    while (round_ < job_.rounds && !is_cancelled()) {
      if (held_.empty() && crew_.alive() == 0) TIDELINE_CHECK_OK(wait_for_somebody());
      crew_.call_lost();
      for (const std::uint32_t worker : crew_.able())
        if (!gate_.is_under_way(worker)) hand_out(worker);
      TIDELINE_TRY(const bool has_used, use_one(record, samples));
      if (!has_used) {
        TIDELINE_CHECK_OK(take_one(record));
        continue;
      }
      if (record.workers < job_.workers) continue;
      record.loss /= samples;
      record.seconds = std::chrono::duration<double>(std::chrono::steady_clock::now() - start).count();
      TIDELINE_CHECK_OK(finish_round(record));
      record = {};
      samples = 0;
      start = std::chrono::steady_clock::now();
    }
    TIDELINE_CHECK_OK(wind_up());
    bytes_by_server_ = home_->bytes_by_server();
    return update_model();
  }

 private:
  // An update that came, and waits for its turn.
  struct Held {
    Answer answer;
    double part = 1;  // of it that counts
  };

  Status save_server(StateWriter& to) override { return home_->save(to); }
  Status update_model() override { return home_->read(model_); }

  void hand_out(std::uint32_t worker) {
    const TrainWork work{.round = steps_[worker], .rounds = job_.rounds};
    // Nothing that it was given grows old meanwhile, so nobody waits for it.
    if (goes_alone_[worker]) return crew_.work(worker, work, nullptr);
    handed_out_[worker] = std::chrono::steady_clock::now();
    gate_.hand_out(worker);
    ++steps_[worker];
    home_->order(worker, work);
  }

  // The first of those that came that may be used now.
  Result<bool> use_one(RoundRecord& record, double& samples) {
    const auto found =
        std::find_if(held_.begin(), held_.end(), [&](const Held& held) { return gate_.may_use(held.answer.worker); });
    if (found == held_.end()) return false;
    std::vector<Answer> one;
    one.push_back(std::move(found->answer));
    const double part = found->part;
    held_.erase(found);
    const std::uint32_t worker = one.front().worker;
    const TrainUpdate update = one.front().update;
    gate_.use(worker);
    const TrainApply::Share share{.worker = worker, .round = update.round, .part = part};
    TIDELINE_TRY(const std::uint64_t age, home_->apply(round_, one, {&share, 1}));
    if (staleness_.size() <= age) staleness_.resize(age + 1, 0);
    ++staleness_[age];
    const auto n = static_cast<double>(update.samples);
    record.loss += update.loss * n;
    samples += n;
    ++record.workers;
    return true;
  }

  Status take_one(RoundRecord& record) {
    // Whoever holds the others up for longer than the patience does so no more; what it sends then is dropped.
    const SteadyTime now = std::chrono::steady_clock::now();
    SteadyTime deadline = kNoDeadline;
    bool is_in_vain = false, has_forgotten = false;
    for (std::uint32_t worker = 0; worker < job_.workers; ++worker) {
      if (!gate_.is_under_way(worker) || !crew_.is_busy(worker)) continue;
      const SteadyTime until = handed_out_[worker] + patience();
      if (now >= until) {
        gate_.forget(worker);
        has_forgotten = true;
        ++record.late;
        crew_.set_away(worker);
        crew_.tell(fmt::format("worker {} has not responded for {:.1f} s and is skipped", worker,
                               job_.deadlines.patience.count() / 1e3));
      } else {
        deadline = std::min(deadline, until);
      }
    }
    // What had to wait for that one may be used now.
    if (has_forgotten) return {};
    if (deadline == kNoDeadline) deadline = now + long_patience(), is_in_vain = true;
    auto answer = crew_.next(deadline);
    if (!answer) {
      if (!is_in_vain || is_cancelled() || std::chrono::steady_clock::now() < deadline) return {};
      return Error{ErrorCode::kDeadlineExceeded, "none of the workers responds any more"};
    }
    return judge(std::move(*answer), record);
  }

  Status judge(Answer answer, RoundRecord& record) {
    const std::uint32_t worker = answer.worker;
    const bool was_alone = goes_alone_[worker], was_forgotten = !was_alone && !gate_.is_under_way(worker);
    // Who comes back begins with the model.
    goes_alone_[worker] = alternates_ && !was_alone && !answer.is_lost;
    if (answer.is_lost || was_forgotten) {
      gate_.forget(worker);
      return {};
    }
    if (!was_alone) {
      std::vector<Answer> one;
      one.push_back(std::move(answer));
      TIDELINE_CHECK_OK(home_->gather(one));
      if (one.empty()) {
        gate_.forget(worker);
        return {};
      }
      answer = std::move(one.front());
    }
    if (const auto fault = fault_of(answer)) {
      reject(worker, record, *fault);
      return {};
    }
    if (was_alone) return {};
    const double limit = norm_limit(), norm = answer.norm;
    if (norm > limit && !crew_.use_grace(worker)) {
      reject(worker, record,
             fmt::format("its update has a norm of {:.3g}, and the median of earlier updates is {:.3g}", norm,
                         limit / job_.deadlines.norm_factor));
      return {};
    }
    norms_.push_back(std::min(norm, limit));
    held_.push_back({std::move(answer), norm > limit ? limit / norm : 1});
    return {};
  }

  void reject(std::uint32_t worker, RoundRecord& record, const std::string& why) {
    gate_.forget(worker);
    ++record.rejected;
    crew_.quarantine(worker, why);
  }

  // By the last ones that came, as many as there are workers and at least three: one alone cannot tell.
  double norm_limit() {
    const std::size_t enough = std::max<std::size_t>(3, job_.workers);
    if (job_.deadlines.norm_factor <= 0 || norms_.size() < enough) return std::numeric_limits<double>::infinity();
    while (norms_.size() > enough) norms_.pop_front();
    std::vector<double> sorted(norms_.begin(), norms_.end());
    const auto middle = sorted.begin() + static_cast<std::ptrdiff_t>((sorted.size() - 1) / 2);
    std::nth_element(sorted.begin(), middle, sorted.end());
    return *middle > 0 ? job_.deadlines.norm_factor * *middle : std::numeric_limits<double>::infinity();
  }

  std::unique_ptr<ModelHome> home_;
  const bool alternates_;
  std::deque<double> norms_;  // of the updates that came last
  StalenessGate gate_;
  std::vector<bool> goes_alone_;      // whether a worker's order, or its next one, is without the model
  std::vector<std::uint64_t> steps_;  // how often each was given it
  std::vector<SteadyTime> handed_out_;
  std::deque<Held> held_;
};

}  // namespace

Result<std::unique_ptr<TrainingRun>> make_async_run(const Job& job, const TrainOptions& options, Crew& crew) {
  TIDELINE_TRY(auto home, make_model_home(job, options, crew));
  return std::unique_ptr<TrainingRun>(std::make_unique<AsyncRun>(job, options, crew, std::move(home)));
}

}  // namespace tideline::train
