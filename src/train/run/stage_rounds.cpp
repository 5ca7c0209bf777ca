// Rounds of strategies in stages: the coordinator says who has which blocks, and is given their state after every round. When a
// stage is lost its blocks go to others, with the state before the round, and the round is repeated.
#include <algorithm>
#include <bit>
#include <cmath>
#include <map>
#include <set>

#include <fmt/format.h>

#include "train/protocol/members.h"
#include "train/run/rounds.h"
#include "train/run/stage_plan.h"
#include "train/strategy/optimiser.h"
#include "train/strategy/stage_state.h"

namespace tideline::train {
namespace {

// Attempts of one round in which nobody was lost and all failed nevertheless.
constexpr std::uint32_t kStageAttemptsInVain = 3;
// Attempts of one round in which somebody was lost, beyond one for each worker.
constexpr std::uint32_t kStageLossesMore = 10;
constexpr std::chrono::milliseconds kLookForStage{100};
// Where no link could be measured.
constexpr double kUnknownLink = 125e6;

class StagedRun final : public TrainingRun {
 public:
  StagedRun(const Job& job, const TrainOptions& options, Crew& crew)
      : TrainingRun(job, options, crew),
        states_(options.blocks, options.size.parameters, moments_of(job.optimiser)),
        first_workers_(workers_with_samples(job)) {}

  Status load() {
    if (!options_.resume) return {};
    StateReader from(options_.resume->server_state);
    TIDELINE_CHECK_OK(states_.load(from));
    std::vector<double> times(options_.blocks.size() + job_.workers + 1);
    for (double& each : times) {
      TIDELINE_TRY(const std::uint64_t bits, from.number());
      each = std::bit_cast<double>(bits);
    }
    const auto behind_blocks = times.begin() + std::ssize(options_.blocks);
    times_ = {{times.begin(), behind_blocks}, {behind_blocks, times.end() - 1}, times.back()};
    return from.finish();
  }

  Status run() override {
    if (!options_.resume) TIDELINE_CHECK_OK(measure());
    while (round_ < job_.rounds && !is_cancelled()) {
      const SteadyTime start = std::chrono::steady_clock::now();
      TIDELINE_TRY(RoundRecord record, one_round());
      if (is_abandoned_) break;
      record.seconds = std::chrono::duration<double>(std::chrono::steady_clock::now() - start).count();
      TIDELINE_CHECK_OK(finish_round(record));
    }
    return wind_up();
  }

 private:
  Status save_server(StateWriter& to) override {
    states_.save(to);
    const auto put = [&to](double value) { to.number(std::bit_cast<std::uint64_t>(value)); };
    for (const double each : times_.seconds) put(each);
    for (const double each : times_.slowness) put(each);
    put(times_.bytes_per_s);
    return {};
  }

  // One worker after the other: those of one machine would slow each other down.
  Status measure() {
    times_ = {.seconds = std::vector<double>(options_.blocks.size(), 0),
              .slowness = std::vector<double>(job_.workers, 1),
              .bytes_per_s = kUnknownLink};
    if (!job_.strategy.cuts.empty()) return {};
    const auto parts = job_.strategy.numbers.find("micro_batches");
    const std::size_t rows = std::max<std::size_t>(
        1, job_.strategy.batch / (parts == job_.strategy.numbers.end() ? 1 : static_cast<std::size_t>(parts->second)));
    std::vector<std::uint32_t> asked = crew_.able();
    // One device stands for all.
    if (first_workers_ > 1) asked = {0, static_cast<std::uint32_t>(job_.workers - 1)};
    for (const std::uint32_t worker : asked) {
      const auto measured = ask(worker, {.rows = static_cast<std::uint32_t>(rows), .members = {}});
      if (is_cancelled()) return {};
      if (!measured || measured->blocks.size() != options_.blocks.size()) continue;
      double total = 0, reference = 0;
      for (std::size_t block = 0; block < measured->blocks.size(); ++block) {
        const double seconds =
            1e-9 * static_cast<double>(measured->blocks[block].forward_ns + measured->blocks[block].backward_ns);
        if (worker == 0) times_.seconds[block] = seconds;
        total += seconds;
        reference += times_.seconds[block];
      }
      if (reference > 0 && total > 0) times_.slowness[worker] = total / reference;
    }
    // Links between neighbours; the slowest one stands for all.
    double slowest = 0;
    for (std::size_t i = 0; i + 1 < asked.size(); ++i) {
      const double link = link_between(asked[i], asked[i + 1]);
      if (link > 0 && (slowest == 0 || link < slowest)) slowest = link;
    }
    if (slowest > 0) times_.bytes_per_s = slowest;
    return {};
  }

  std::optional<TrainMeasured> ask(std::uint32_t worker, const TrainMeasure& question) {
    crew_.measure(worker, question);
    return answer_of({worker});
  }
  // Of both, one: nothing when one of them has none.
  std::optional<TrainMeasured> answer_of(std::set<std::uint32_t> pending) {
    std::optional<TrainMeasured> measured;
    const SteadyTime deadline = deadline_in(2 * patience());
    bool is_good = true;
    while (!pending.empty() && !is_cancelled()) {
      const auto answer = crew_.next(deadline);
      if (!answer && std::chrono::steady_clock::now() < deadline) continue;
      if (!answer) {
        for (const std::uint32_t worker : pending) crew_.lose(worker, "it timed out");
        return std::nullopt;
      }
      if (pending.erase(answer->worker) == 0) continue;
      is_good = is_good && answer->status;
      if (answer->status) measured = answer->measured;
    }
    return is_good ? measured : std::nullopt;
  }
  double link_between(std::uint32_t one, std::uint32_t other) {
    if (!crew_.is_alive(one) || !crew_.is_alive(other) || is_cancelled()) return 0;
    const TrainMeasure question{.rows = 1, .members = {{one, crew_.address(one)}, {other, crew_.address(other)}}};
    crew_.measure(one, question);
    crew_.measure(other, question);
    const auto measured = answer_of({one, other});
    return measured ? static_cast<double>(measured->link_bytes_per_s) : 0;
  }

  void welcome_back() {
    crew_.call_lost();
    for (const std::uint32_t worker : crew_.waiting()) {
      crew_.admit(worker, {});
      has_.erase(worker);
    }
  }

  // The round takes the samples of the worker whose turn it is, or of the next one that is there.
  Result<StagePlan> plan_for(const std::vector<std::uint32_t>& able) const {
    for (std::size_t i = 0; i < first_workers_; ++i) {
      const auto worker = static_cast<std::uint32_t>((round_ + i) % first_workers_);
      if (std::ranges::binary_search(able, worker))
        return plan_stages(job_, options_.blocks, times_, worker, able, options_.memory);
    }
    return Error{ErrorCode::kDisconnected,
                 first_workers_ == 1 ? "worker 0, which has the samples, is lost" : "all workers that have samples are lost"};
  }

  // Waits for lost workers if their samples or their memory are needed.
  Result<StagePlan> next_plan() {
    const SteadyTime deadline = deadline_in(long_patience());
    while (true) {
      welcome_back();
      auto plan = plan_for(crew_.able());
      if (plan || plan.error().code == ErrorCode::kInvalidArgument || crew_.able().size() == job_.workers) return plan;
      if (is_cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
      if (!crew_.may_return() || std::chrono::steady_clock::now() >= deadline) return plan;
      (void)crew_.next(std::min(deadline, deadline_in(kLookForStage)));
    }
  }

  Result<RoundRecord> one_round() {
    std::uint32_t in_vain = 0, losses = 0;
    for (std::uint32_t attempt = 0;; ++attempt) {
      const auto planned = next_plan();
      is_abandoned_ = !planned && planned.error().code == ErrorCode::kCancelled;
      if (is_abandoned_) return RoundRecord{};
      if (!planned) return planned.error();
      const StagePlan& plan = *planned;
      const std::vector<std::uint32_t> able = crew_.able();
      tell_moves(plan);
      // Connections to somebody who was lost are no good: in an attempt above 0 everybody calls everybody anew.
      if (std::exchange(last_able_, able) != able || plan.workers != plan_.workers || plan.replicas != plan_.replicas)
        attempt = std::max(attempt, 1U);
      plan_ = plan;
      order(attempt);
      RoundRecord record;
      if (collect(record)) return record;
      has_.clear();  // what they have now is of no round
      // Who is lost in every attempt and comes back each time is no way on either.
      if (crew_.able().size() < able.size() && ++losses <= job_.workers + kStageLossesMore) continue;
      if (is_other_version(last_failure_)) return last_failure_;
      if (++in_vain < kStageAttemptsInVain) continue;
      // Whoever fails by itself again and again does so without blocks. Without samples there is nothing to go on with.
      if (last_failed_ < first_workers_) return failed_round(last_failure_, in_vain);
      crew_.quarantine(last_failed_, last_failure_.message);
      in_vain = 0;
    }
  }

  // Of split-learning's devices, whose turn it is says nothing new.
  void tell_moves(const StagePlan& plan) {
    StagePlan behind = plan;
    behind.workers.erase(behind.workers.begin());
    const bool has_moved = told_ && behind != *told_;
    if (has_moved) {
      std::string text;
      for (std::size_t member = 0; member < plan.workers.size(); ++member) {
        const BlockRange range = blocks_of(plan, member);
        text += fmt::format("{}{} to {} on worker {}", member == 0 ? "" : ", ", range.first, range.end - 1, plan.workers[member]);
      }
      crew_.tell(fmt::format("round {}: the blocks move: {}", round_ + 1, text));
    }
    if (!told_ || has_moved) begin_report(plan);
    told_ = std::move(behind);
  }

  BlockRange blocks_of(const StagePlan& plan, std::size_t member) const {
    return stage_blocks(plan.cuts, plan.row().stage_of(member), options_.blocks.size());
  }

  void order(std::uint32_t attempt) {
    TrainStage message{
        .round = round_, .rounds = job_.rounds, .attempt = attempt, .samples = crew_.samples()[plan_.workers.front()]};
    for (const std::uint32_t worker : plan_.workers) message.members.push_back({worker, crew_.address(worker)});
    message.cuts = plan_.cuts;
    message.replicas = plan_.row().replicas;
    for (std::size_t member = 0; member < plan_.workers.size(); ++member) {
      const std::uint32_t worker = plan_.workers[member];
      const BlockRange range = blocks_of(plan_, member);
      const auto has = has_.find(worker);
      const bool is_newest = has != has_.end() && has->second == std::pair(range, round_);
      crew_.stage(worker, message,
                  is_newest ? nullptr : std::make_shared<const std::vector<std::byte>>(states_.write(range, model_)),
                  states_.bytes(range));
    }
  }

  // As between peers: a second accusation by the same member counts against both.
  void punish(const Answer& answer) {
    const std::string why = answer.status.error().message;
    const bool accuses = answer.at_fault != answer.worker && answer.at_fault < job_.workers;
    if (!accuses) return;  // its own trouble; that of all when training diverges
    crew_.quarantine(answer.at_fault, why);
    if (!accusers_.insert(answer.worker).second) crew_.quarantine(answer.worker, why);
  }

  // Whether all stages have done their part; then theirs is the newest state.
  bool collect(RoundRecord& record) {
    // Who waits for a frozen neighbour says so after the patience; the frozen one itself then has as long again.
    // One that has all blocks has no neighbour who would.
    const auto steps = plan_.workers.size() == 1 ? 1 : static_cast<std::int64_t>(job_.strategy.count("local_steps"));
    SteadyTime deadline = deadline_in(patience() * (1 + steps));
    std::map<std::uint32_t, Answer> answers;
    std::set<std::uint32_t> pending(plan_.workers.begin(), plan_.workers.end());
    bool agreed = true;
    while (!pending.empty()) {
      auto answer = crew_.next_among(pending, deadline);
      if (!answer) return false;
      if (!answer->status) {
        const bool is_first = std::exchange(agreed, false);
        if (is_first) deadline = deadline_in(patience());
        // Whoever failed by itself, and not those who heard of it.
        if (is_first || answer->status.error().code != ErrorCode::kDisconnected || is_other_version(answer->status.error())) {
          last_failure_ = answer->status.error();
          last_failed_ = answer->worker;
        }
        if (answer->status.error().code != ErrorCode::kDisconnected && !answer->is_lost) punish(*answer);
        continue;
      }
      crew_.count_peer_bytes(answer->worker, answer->staged.peer_sent_bytes, answer->staged.peer_received_bytes);
      answers.emplace(answer->worker, std::move(*answer));
    }
    return agreed && take(answers, record);
  }

  bool take(const std::map<std::uint32_t, Answer>& answers, RoundRecord& record) {
    std::vector<StageState> states;
    for (std::size_t member = 0; member < plan_.workers.size(); ++member) {
      const Answer& answer = answers.at(plan_.workers[member]);
      auto state = states_.read(blocks_of(plan_, member), answer.bytes);
      if (!state || !std::isfinite(answer.staged.loss)) {
        last_failure_ = state ? Error{ErrorCode::kCorrupt, "a loss that is not a number"} : state.error();
        crew_.quarantine(answer.worker, last_failure_.message);
        return false;
      }
      states.push_back(std::move(*state));
    }
    double samples = 0;
    const ReplicatedStages row = plan_.row();
    for (std::size_t member = 0; member < states.size(); ++member) {
      const std::uint32_t worker = plan_.workers[member];
      const TrainStaged& staged = answers.at(worker).staged;
      const BlockRange range = blocks_of(plan_, member);
      const std::size_t first = row.first_of(row.stage_of(member));
      if (first == member) states_.put(range, states[member], model_);
      if (answers.at(plan_.workers[first]).bytes == answers.at(worker).bytes) {
        has_[worker] = {range, round_ + 1};
      } else {
        has_.erase(worker);
        crew_.tell(fmt::format("round {}: workers {} and {} have the same blocks and not the same weights", round_ + 1,
                               plan_.workers[first], worker));
      }
      record.loss += staged.loss * static_cast<double>(staged.samples);
      samples += static_cast<double>(staged.samples);
    }
    record.loss /= std::max(samples, 1.0);
    record.workers = static_cast<std::uint32_t>(states.size());
    reported_ = plan_;
    count_times(answers);
    return true;
  }

  void begin_report(const StagePlan& plan) {
    busy_ns_.assign(plan.workers.size(), 0);
    span_ns_ = 0;
  }
  void count_times(const std::map<std::uint32_t, Answer>& answers) {
    double span = 0;
    for (std::size_t member = 0; member < plan_.workers.size(); ++member) {
      const TrainStaged& staged = answers.at(plan_.workers[member]).staged;
      busy_ns_[member] += static_cast<double>(staged.busy_ns);
      span = std::max(span, static_cast<double>(staged.span_ns));
    }
    span_ns_ += span;
  }

  std::optional<StageReport> stage_report() const override {
    if (span_ns_ == 0) return std::nullopt;
    StageReport report;
    double busy = 0;
    const auto stages = static_cast<double>(reported_.cuts.size() + 1);
    for (std::size_t member = 0; member < busy_ns_.size(); ++member) {
      const BlockRange range = blocks_of(reported_, member);
      report.stages.push_back({reported_.workers[member], range.first, range.end - range.first, busy_ns_[member] / span_ns_});
      busy += busy_ns_[member];
    }
    report.idle_share = 1 - busy / (static_cast<double>(busy_ns_.size()) * span_ns_);
    const double parts = job_.strategy.name == "pipedream" ? job_.strategy.number("local_steps")
                         : job_.strategy.name == "gpipe"   ? job_.strategy.number("micro_batches")
                                                           : 1;
    report.idle_share_of_equal_stages = (stages - 1) / (parts + stages - 1);
    return report;
  }

  StageStates states_;
  StageTimes times_;
  const std::size_t first_workers_;                                    // that have samples
  StagePlan plan_;                                                     // of the last order
  StagePlan reported_;                                                 // of the last round
  std::map<std::uint32_t, std::pair<BlockRange, std::uint64_t>> has_;  // the state of which blocks before which round
  std::set<std::uint32_t> accusers_;
  std::vector<std::uint32_t> last_able_;
  Error last_failure_;
  std::uint32_t last_failed_ = 0;
  bool is_abandoned_ = false;      // cancelled while whoever has the samples was away
  std::optional<StagePlan> told_;  // without its first worker
  std::vector<double> busy_ns_;    // of each worker since the stages are these
  double span_ns_ = 0;
};

}  // namespace

Result<std::unique_ptr<TrainingRun>> make_staged_run(const Job& job, const TrainOptions& options, Crew& crew) {
  if (options.blocks.empty()) return Error{ErrorCode::kInvalidArgument, "a run in stages needs to know the model's blocks"};
  auto run = std::make_unique<StagedRun>(job, options, crew);
  TIDELINE_CHECK_OK(run->load());
  return std::unique_ptr<TrainingRun>(std::move(run));
}

}  // namespace tideline::train
