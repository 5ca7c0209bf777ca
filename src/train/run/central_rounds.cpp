// Rounds over a parameter server: everybody who is asked gets the model and sends an update; the updates become one; the strategy
// moves the model by it.
#include <algorithm>
#include <cmath>
#include <set>

#include <fmt/format.h>

#include "train/privacy/private_round.h"
#include "train/run/arrivals.h"
#include "train/run/model_home.h"
#include "train/run/rounds.h"

namespace tideline::train {
namespace {

class CentralRun final : public TrainingRun {
 public:
  CentralRun(const Job& job, const TrainOptions& options, Crew& crew)
      : TrainingRun(job, options, crew),
        rule_(find_strategy(job.strategy.name)->server(job, {})),
        private_(job.privacy ? std::make_unique<PrivateRound>(job) : nullptr) {}

  Status settle() {
    Shard::Merge merge;
    if (private_)
      merge = [this](std::uint64_t round, std::span<const Contribution> contributions) -> Result<std::vector<float>> {
        return private_->update(round, contributions, options_.size.all());
      };
    TIDELINE_TRY(home_, make_model_home(job_, options_, crew_, std::move(merge)));
    return {};
  }

  Status run() override {
    while (round_ < job_.rounds && !is_cancelled()) {
      TIDELINE_TRY(const RoundRecord record, one_round());
      if (is_abandoned_) break;
      // Privately of nobody is an update like others.
      if (record.workers == 0 && !private_) {
        TIDELINE_CHECK_OK(repeat_round());
        continue;
      }
      in_vain_since_.reset();
      TIDELINE_CHECK_OK(finish_round(record));
    }
    TIDELINE_CHECK_OK(wind_up());
    bytes_by_server_ = home_->bytes_by_server();
    return update_model();
  }

 private:
  using Times = std::vector<std::chrono::nanoseconds>;

  struct Round {
    SteadyTime start{};
    std::size_t asked = 0;
    std::set<std::uint32_t> pending;
    std::vector<Answer> answers;
    Times times;
    std::uint32_t rejected = 0;
  };

  Status save_server(StateWriter& to) override { return home_->save(to); }
  Status update_model() override { return home_->read(model_); }

  // No update moved the model, so the round has not taken place. Those who are late or lost may be there in the next attempt.
  Status repeat_round() {
    constexpr std::chrono::milliseconds kPause{100};
    const SteadyTime now = std::chrono::steady_clock::now();
    if (!in_vain_since_) {
      in_vain_since_ = now;
      crew_.tell(fmt::format("round {} is repeated: {}", round_ + 1, why_in_vain_));
    }
    if (now - *in_vain_since_ >= long_patience())
      return Error{ErrorCode::kInfeasible,
                   fmt::format("no update could be used in round {} for {:.0f} s: {}", round_ + 1,
                               std::chrono::duration<double>(now - *in_vain_since_).count(), why_in_vain_)};
    (void)crew_.next(now + kPause);
    return {};
  }

  Result<RoundRecord> one_round() {
    TIDELINE_CHECK_OK(wait_for_somebody());
    is_abandoned_ = crew_.able().empty();
    if (is_abandoned_) return RoundRecord{};
    Round round{.start = std::chrono::steady_clock::now()};
    const std::vector<std::uint32_t> able = crew_.able();
    for (const std::uint32_t worker : private_ ? private_->participants(round_, able) : rule_->asked(round_, able))
      ask(round, worker);
    collect(round);
    TIDELINE_TRY(RoundRecord record, close(round));
    const std::chrono::duration<double> took = std::chrono::steady_clock::now() - round.start;
    record.seconds = took.count();
    return record;
  }

  void ask(Round& round, std::uint32_t worker) {
    home_->order(worker, {.round = round_, .rounds = job_.rounds});
    round.pending.insert(worker);
    ++round.asked;
  }

  SteadyTime deadline_of(const Round& round) const {
    SteadyTime deadline = round.start + patience();
    const std::size_t quorum = quorum_of(job_.deadlines.quorum, round.asked);
    if (job_.deadlines.quorum < 1 && round.answers.size() >= quorum)
      deadline = std::min(deadline, round.start + close_after(round.times, job_.deadlines.spread));
    return deadline;
  }

  void collect(Round& round) {
    while (true) {
      const std::size_t enough = rule_->enough(round.asked, crew_.alive());
      if (round.answers.size() >= enough) return;
      if (round.pending.empty() && !(rule_->asks_late_comers() && somebody_is_late())) return;
      const SteadyTime deadline = deadline_of(round);
      auto answer = crew_.next(deadline);
      if (!answer) {
        if (std::chrono::steady_clock::now() >= deadline) return;
        continue;
      }
      take(round, std::move(*answer));
    }
  }

  bool somebody_is_late() const {
    for (std::uint32_t worker = 0; worker < job_.workers; ++worker)
      if (crew_.is_alive(worker) && crew_.is_busy(worker)) return true;
    return false;
  }

  void take(Round& round, Answer answer) {
    if (round.pending.erase(answer.worker) == 0) {
      // Too late for its own round; in time for this one, perhaps.
      if (rule_->asks_late_comers() && crew_.is_alive(answer.worker) && !crew_.is_busy(answer.worker)) ask(round, answer.worker);
      return;
    }
    if (answer.is_lost) return;
    if (const auto fault = home_->may_ask_again(answer) ? std::nullopt : fault_of(answer)) {
      ++round.rejected;
      crew_.quarantine(answer.worker, *fault);
    } else {
      round.times.push_back(answer.at - round.start);
      round.answers.push_back(std::move(answer));
    }
  }

  // Those many times longer than the one in the middle, if there are enough to tell. What of each update that is left counts.
  std::vector<double> reject_oversized(Round& round) {
    constexpr std::size_t kEnoughToTell = 3;
    if (job_.deadlines.norm_factor <= 0 || round.answers.size() < kEnoughToTell)
      return std::vector<double>(round.answers.size(), 1);
    std::vector<double> norms, parts;
    for (const Answer& answer : round.answers) norms.push_back(answer.norm);
    std::vector<double> sorted = norms;
    std::sort(sorted.begin(), sorted.end());
    const double limit = job_.deadlines.norm_factor * sorted[(sorted.size() - 1) / 2];
    std::vector<Answer> kept;
    for (std::size_t k = 0; k < norms.size(); ++k) {
      Answer& answer = round.answers[k];
      const bool is_oversized = norms[k] > limit && limit > 0;
      if (!is_oversized) crew_.end_grace(answer.worker);
      if (is_oversized && !crew_.use_grace(answer.worker)) {
        ++round.rejected;
        crew_.quarantine(answer.worker, fmt::format("its update has a norm of {:.3g}, and the median is {:.3g}", norms[k],
                                                    limit / job_.deadlines.norm_factor));
        continue;
      }
      parts.push_back(is_oversized ? limit / norms[k] : 1);
      kept.push_back(std::move(answer));
    }
    round.answers = std::move(kept);
    return parts;
  }

  // What servers find in an update nobody knew when its worker answered.
  void reject_faulty(Round& round) {
    std::erase_if(round.answers, [&](const Answer& answer) {
      const auto fault = fault_of(answer);
      if (!fault) return false;
      ++round.rejected;
      crew_.quarantine(answer.worker, *fault);
      return true;
    });
  }

  Result<RoundRecord> close(Round& round) {
    TIDELINE_CHECK_OK(home_->gather(round.answers));
    reject_faulty(round);
    // The order of arrival must not be seen in the result.
    std::sort(round.answers.begin(), round.answers.end(), [](const Answer& a, const Answer& b) { return a.worker < b.worker; });
    std::vector<double> parts(round.answers.size(), 1);
    if (!private_)
      parts = reject_oversized(round);  // otherwise each is as long as the clip, and who is dropped must depend on no other
    for (const std::uint32_t worker : round.pending) crew_.set_away(worker);
    RoundRecord record{.late = static_cast<std::uint32_t>(round.pending.size()), .rejected = round.rejected};
    std::vector<TrainApply::Share> shares;
    double samples = 0;
    for (std::size_t k = 0; k < parts.size(); ++k) {
      const Answer& answer = round.answers[k];
      const auto n = static_cast<double>(answer.update.samples);
      samples += n;
      record.loss += answer.update.loss * n;
      shares.push_back({answer.worker, answer.update.round, rule_->counts_samples() ? n : 1, parts[k]});
    }
    if (samples > 0) record.loss /= samples;
    // Privately of nobody too: that nobody took part is not to be seen either.
    why_in_vain_ = fmt::format("none of {} updates was valid and arrived before the deadline", round.asked);
    if (shares.empty() && !private_) return record;
    const auto moved = home_->apply(round_, round.answers, shares);
    if (moved) {
      record.workers = static_cast<std::uint32_t>(shares.size());
    } else if (moved.error().code == ErrorCode::kInfeasible) {
      why_in_vain_ = moved.error().message;
      if (private_) crew_.tell(fmt::format("round {} has no update: {}", round_ + 1, why_in_vain_));
    } else {
      return moved.error();
    }
    return record;
  }

  std::unique_ptr<ServerRule> rule_;  // who is asked and waited for; what updates do to the model is its home's
  std::unique_ptr<PrivateRound> private_;
  std::unique_ptr<ModelHome> home_;
  bool is_abandoned_ = false;  // cancelled while there was nobody to ask
  std::optional<SteadyTime> in_vain_since_;
  std::string why_in_vain_;
};

}  // namespace

Result<std::unique_ptr<TrainingRun>> make_central_run(const Job& job, const TrainOptions& options, Crew& crew) {
  if (job.privacy && options.size.buffers > 0)
    return Error{ErrorCode::kUnsupported, fmt::format("this model has {} running statistics (batch normalisation), which "
                                                      "noise would make meaningless; privacy needs a model without them",
                                                      options.size.buffers)};
  auto run = std::make_unique<CentralRun>(job, options, crew);
  TIDELINE_CHECK_OK(run->settle());
  return std::unique_ptr<TrainingRun>(std::move(run));
}

}  // namespace tideline::train
