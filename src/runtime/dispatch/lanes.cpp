#include "runtime/dispatch/lanes.h"

#include <algorithm>
#include <cmath>

namespace tideline::dispatch {
namespace {

// Of a route's latency. A smaller allowance would take jitter for congestion.
constexpr double kAllowanceShareMin = 0.25;
// Without congestion, a speed below the plan's doubles in this time. Sparse traffic cannot show that the link has recovered.
constexpr Millis kRecoveryTime{1000};
// A change of plan makes fewer attempts late than the first. The second bounds the results that a recovered link needs.
constexpr int kLateLead = 4, kLateLeadMax = 8;
// About the time after which a plan follows a slow link.
constexpr Millis kLateMemory{60'000};
constexpr Millis kLinkTimeMin{1e-3};
// A frame is larger than another from this ratio of their link times on. The videos of similar cameras differ by less.
constexpr double kLargerRatio = 1.5;

// Runs that are shorter than this queue on the node, since a round trip between two of them would leave it idle.
constexpr Millis kBriefRun{10};
constexpr double kEngineLoadMax = 0.95;

// Whether `next` need not wait for an overdue attempt. A link that is too slow for large frames may still carry small ones, since
// each task has its own connection. If it does not, those become overdue too.
bool may_pass(const LinkLane::Work& next, const LinkLane::Work& overdue) {
  if (overdue.is_spare && !next.is_spare) return true;
  const bool is_outranked = overdue.is_guaranteed && overdue.priority > next.priority;
  return next.is_guaranteed && !is_outranked && overdue.time > kLargerRatio * next.time;
}

bool is_late(const LinkLane::Work& work, Millis age) { return work.is_guaranteed && age > work.deadline; }

bool preempts(const EngineLane::Work& next, const EngineLane::Work& running) {
  if (running.is_urgent && running.priority > next.priority) return false;
  return running.is_spare && !running.continues && (!next.is_spare || (next.is_urgent && next.priority > running.priority));
}

// Among guaranteed frames. `sent` has gone to the node `age` before `next`.
bool outranks(const EngineLane::Work& next, const EngineLane::Work& sent, Millis age) {
  if (next.is_spare || sent.is_spare) return false;
  return next.priority == sent.priority ? next.deadline + age < sent.deadline : next.priority > sent.priority;
}

}  // namespace

void LinkLane::set_allowance(std::uint64_t user, Millis allowance) {
  allowances_[user] = allowance;
  allowance_ = allowances_.size() == 1 ? allowance : std::min(allowance_, allowance);
}

void LinkLane::remove_user(std::uint64_t user) {
  const auto removed = allowances_.extract(user);
  if (!removed || removed.mapped() > allowance_ || allowances_.empty()) return;
  allowance_ = Millis::max();
  for (const auto& [other, allowance] : allowances_) allowance_ = std::min(allowance_, allowance);
}

Millis LinkLane::target_of(const Work& work) const {
  return work.latency + std::max(allowance_, kAllowanceShareMin * work.latency);
}

bool LinkLane::is_stalled(Millis now) const {
  return std::ranges::any_of(claims_, [&](const auto& entry) { return now - entry.second.began > entry.second.target; });
}

bool LinkLane::has_been_late(Millis now) const {
  return now < late_at_ + kLateMemory ||
         std::ranges::any_of(claims_, [&](const auto& entry) { return now - entry.second.began > entry.second.work.deadline; });
}

bool LinkLane::meets_deadlines(Millis now) const {
  const auto is_overdue = [&](const auto& entry) { return is_late(entry.second.work, now - entry.second.began); };
  return late_lead_ + std::ranges::count_if(claims_, is_overdue) < kLateLead;
}

LinkLane::State LinkLane::state_for(Millis now, const Work& work) const {
  State state{.load = load_, .speed = speed_};
  if (speed_ < 1 && now - congested_at_ > kRecoveryTime)
    state.speed = std::min(1.0, speed_ * std::exp2((now - congested_at_) / kRecoveryTime - 1));
  std::size_t ignored = 0;
  for (const auto& [id, claim] : claims_) {
    const Millis age = now - claim.began;
    if (age <= allowance_) break;
    if (age <= claim.target) continue;
    if (may_pass(work, claim.work)) {
      state.load -= claim.load;
      ++ignored;
    } else {
      // It bounds the speed as if it ended now.
      state.speed = std::min(state.speed, claim.lane_load * (claim.target / age));
    }
  }
  state.is_idle = ignored == claims_.size();
  return state;
}

bool LinkLane::has_room(Millis now, const Work& work) const {
  const State state = state_for(now, work);
  return state.is_idle || state.load < state.speed;
}

Millis LinkLane::predict(Millis now, const Work& work) const {
  const State state = state_for(now, work);
  return state.is_idle ? work.latency : std::max(work.latency, (state.load * target_of(work) + work.time) / state.speed);
}

void LinkLane::begin(Millis now, AttemptId attempt, const Work& work) {
  const Millis target = target_of(work);
  const double load = std::max(work.time, kLinkTimeMin) / target;
  claims_[attempt] = {.began = now, .target = target, .load = load, .lane_load = load_ + load, .work = work};
  load_ += load;
}

bool LinkLane::end(Millis now, AttemptId attempt, bool is_measured) {
  const auto ended = claims_.extract(attempt);
  if (!ended) return false;
  const Claim& claim = ended.mapped();
  load_ = claims_.empty() ? 0 : load_ - claim.load;
  const Millis took = now - claim.began;
  if (is_measured && took > claim.work.deadline) late_at_ = now;
  if (is_measured && claim.work.is_guaranteed)
    late_lead_ = std::clamp(late_lead_ + (is_late(claim.work, took) ? 1 : -1), 0, kLateLeadMax);
  if (!is_measured || took <= Millis(0)) return false;
  // Little's law: the work that was in flight, over the time that it took.
  const double sample = claim.lane_load * (claim.target / took);
  if (took <= claim.target) {
    speed_ = std::max(speed_, sample);
    return false;
  }
  speed_ = (std::min(speed_, claim.lane_load) + sample) / 2;
  congested_at_ = now;
  return true;
}

bool EngineLane::has_room(Millis now, const Work& work) const {
  double load = 0;
  int awaited_runs = 0, lesser_runs = 0;
  for (const auto& [id, claim] : claims_) {
    const Work& other = claim.work;
    const Millis span = other.latency + kBriefRun;
    // Its part on this node is over, however long the link takes.
    if (other.continues && now - claim.began > span) continue;
    // Frames for a link go before the runs that start with them, which would otherwise always keep the engine from them.
    if (work.continues && !other.continues && claim.began == now) continue;
    // The node's queue decides by priority and deadline, but only among the frames that it has got.
    if (outranks(work, other, now - claim.began)) {
      lesser_runs += other.continues || other.time <= kBriefRun ? 0 : 1;
      continue;
    }
    const bool is_preemptible = other.is_spare && !other.continues;
    // A run that is overdue by as much is preempted too.
    const Millis left = claim.was_preempted ? other.time : std::chrono::abs(other.time - (now - claim.began));
    if (is_preemptible && other.time > kBriefRun && (!preempts(work, other) || left <= work.patience)) ++awaited_runs;
    if (!preempts(work, other)) load += other.time / span;
  }
  // A lesser run that waits on the node would take the worker between two frames that are sent one after the other.
  return awaited_runs < workers_ && load < kEngineLoadMax * (workers_ + std::min(lesser_runs, workers_));
}

double EngineLane::demand_from(std::int64_t priority) const {
  double demand = 0;
  for (auto next = demands_.lower_bound(priority); next != demands_.end(); ++next) demand += next->second;
  return demand / workers_;
}

bool EngineLane::is_occupied() const {
  return std::ranges::count_if(claims_, [](const auto& entry) { return !entry.second.work.continues; }) >= workers_;
}

bool EngineLane::was_preempted(AttemptId attempt) const {
  const auto claim = claims_.find(attempt);
  return claim != claims_.end() && claim->second.was_preempted;
}

void EngineLane::begin(Millis now, AttemptId attempt, const Work& work) {
  if (is_occupied()) {
    // The node frees one worker, by preempting the spare run that began last.
    const auto last = std::find_if(claims_.rbegin(), claims_.rend(), [&](const auto& entry) {
      return preempts(work, entry.second.work) && !entry.second.was_preempted;
    });
    if (last != claims_.rend()) last->second.was_preempted = true;
  }
  claims_[attempt] = {.began = now, .work = work};
}

}  // namespace tideline::dispatch
