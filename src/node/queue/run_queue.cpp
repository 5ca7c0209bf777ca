#include "node/queue/run_queue.h"

#include <algorithm>
#include <cmath>
#include <iterator>
#include <tuple>
#include <utility>

namespace tideline::queue {
namespace {

using namespace std::chrono_literals;

// A task's memory spans several frames of a slow camera. A tenant's is short, since it bounds the burst after an idle time.
constexpr Millis kTaskMemory = 20s, kTenantMemory = 2s, kLossMemory = 3s;
constexpr auto kSaturationTime = 1s;
constexpr auto kSweepPeriod = 1s, kAccountLife = 120s;
// After so many misses in a row, late results are all that a task gets.
constexpr std::uint64_t kStarvedMisses = 4;
// Such a task gets one run whatever the estimates say, within this part of its share and these times.
constexpr double kProbeShare = 0.1;
constexpr Millis kProbeRestMin = 10s, kProbeRestMax = 60s;
// A run below this part of its estimate shows that a slowdown has ended, unless it is so brief that noise explains it.
constexpr double kRecoveredRatio = 0.6;
constexpr auto kTellingRunMin = 5ms;

}  // namespace

double RunQueue::Meter::at(SteadyTime now) const { return value_ > 0 ? value_ * std::exp((at_ - now) / memory_) : 0; }

void RunQueue::Meter::add(SteadyTime now, Nanos time) {
  value_ = at(now) + time / memory_;
  at_ = now;
}

RunQueue::RunQueue(int workers)
    : workers_(workers), free_(workers), lost_{Meter(kLossMemory), Meter(kLossMemory), Meter(kLossMemory)} {
  jobs_.reserve(kTriageJobsMax);
}

void RunQueue::leave_tenant(Task& task) {
  if (!task.tenant) return;
  Tenant& tenant = tenants_.at(*task.tenant);
  tenant.reserved -= std::exchange(task.reserved, 0);
  --tenant.tasks;
  task.tenant.reset();
}

RunQueue::Task& RunQueue::account_of(SteadyTime now, const Demand& demand) {
  Task& task = tasks_.try_emplace(demand.job.task, Task{.used = Meter(kTaskMemory), .completed_at = now}).first->second;
  if (task.fleet == 0) task.fleet = demand.fleet;
  const bool is_reserved = !demand.reservation.expired();
  const std::uint64_t key = task.fleet != 0 || !is_reserved ? task.fleet : demand.job.task;
  Tenant& tenant = tenants_.try_emplace(key, Tenant{.used = Meter(kTenantMemory)}).first->second;
  if (key == 0) callers_.try_emplace(demand.caller, CallerUse{Meter(kTaskMemory)}).first->second.seen_at = now;
  leave_tenant(task);
  task.tenant = key;
  task.seen_at = now;
  task.reservation = demand.reservation;
  task.reserved = is_reserved ? demand.share : 0;
  tenant.reserved += task.reserved;
  ++tenant.tasks;
  return task;
}

void RunQueue::forget_idle_accounts(SteadyTime now) {
  swept_at_ = now;
  for (auto& [key, task] : tasks_)
    if (task.requests == 0 && (now - task.seen_at > kAccountLife || (task.reserved > 0 && task.reservation.expired())))
      leave_tenant(task);
  std::erase_if(tasks_, [](const auto& entry) { return !entry.second.tenant; });
  std::erase_if(tenants_, [](const auto& entry) { return entry.second.tasks == 0; });
  std::erase_if(callers_, [&](const auto& entry) { return now - entry.second.seen_at > kAccountLife; });
}

RunQueue::Ticket RunQueue::add(SteadyTime now, Demand demand, Waiter& waiter) {
  if (now - swept_at_ > kSweepPeriod) forget_idle_accounts(now);
  if (waiting_.empty() || waiting_.begin()->first.tier > 0) drained_at_ = now;
  Task& task = account_of(now, demand);
  Job& job = demand.job;
  job.arrived = now;
  if (demand.times != nullptr) job.run = demand.times->estimate();
  const Nanos estimate = job.run.typical;
  // The runs of others have shown that its estimate is outdated.
  if (task.ran_at <= recovered_at_ && recovery_ratio_ < 1 && job.is_hopeless(now)) {
    job.run = {.typical = std::chrono::duration_cast<Nanos>(recovery_ratio_ * estimate)};
    demand.times = nullptr;
  }
  // Estimates from a stall would otherwise keep the task off a busy node for good.
  if (task.misses >= kStarvedMisses && job.is_hopeless(now) &&
      now - task.completed_at >
          std::clamp<Millis>(job.run.typical / (kProbeShare * demand.share), kProbeRestMin, kProbeRestMax)) {
    job.run = {};
    demand.times = nullptr;
    job.deadline = std::max(job.deadline, now + (job.timeout - now) / 2);
  }
  const Ticket ticket{tier_of(job.standing), demand.order, ++last_number_};
  waiting_.emplace(ticket, Entry{.demand = std::move(demand), .task = &task, .waiter = &waiter, .estimate = estimate});
  ++task.requests;
  return ticket;
}

RunQueue::Ticket RunQueue::promote(const Ticket& ticket) {
  auto entry = waiting_.extract(ticket);
  entry.key().tier = 0;
  entry.mapped().demand.job.standing = Standing::kReserved;
  return waiting_.insert(std::move(entry)).position->first;
}

bool RunQueue::is_behind_another_caller(SteadyTime now, const Ticket& ticket) const {
  const double own = job_of(now, waiting_.at(ticket)).caller_use;
  std::size_t seen = 0;
  for (auto next = waiting_.begin(); own > 0 && next != waiting_.end() && seen++ < kTriageJobsMax; ++next)
    if (next->first.tier == ticket.tier && next->second.task->tenant == 0U && job_of(now, next->second).caller_use < own)
      return true;
  return false;
}

void RunQueue::count_miss(SteadyTime now, const Entry& entry) {
  const Job& job = entry.demand.job;
  ++entry.task->misses;
  // A request that has come too late says nothing about this queue.
  if (job.arrived + job.run.typical <= std::min(job.deadline, job.timeout))
    lost_[tier_of(job.standing)].add(now, job.run.typical);
}

void RunQueue::note_speed(SteadyTime now, const Entry& completed) {
  if (completed.estimate < kTellingRunMin) return;
  const double ratio = Millis(now - completed.started) / completed.estimate;
  if (ratio >= kRecoveredRatio) return;
  recovery_ratio_ = now - recovered_at_ > kProbeRestMin ? ratio : std::min(recovery_ratio_, ratio);
  recovered_at_ = now;
}

void RunQueue::remove(SteadyTime now, const Ticket& ticket, bool is_complete) {
  auto removed = preempted_.extract(ticket);
  if (removed)
    stopping_ -= removed.mapped().demand.workers;
  else
    removed = running_.extract(ticket);
  const bool has_run = !removed.empty();
  if (!has_run) removed = waiting_.extract(ticket);
  if (!removed) return;
  const Entry& entry = removed.mapped();
  Task& task = *entry.task;
  --task.requests;
  if (now > std::min(entry.demand.job.deadline, entry.demand.job.timeout))
    count_miss(now, entry);
  else if (is_complete)
    task.misses = 0;
  if (!has_run) return;
  free_ += entry.demand.workers;
  task.ran_at = now;
  if (is_complete) {
    task.completed_at = now;
    note_speed(now, entry);
  }
  // A hopeless run has used only idle time.
  if (!is_complete && entry.demand.job.is_hopeless(entry.started)) return;
  const Nanos used = entry.demand.workers * (now - entry.started);
  task.used.add(now, used);
  tenants_.at(*task.tenant).used.add(now, used);
  if (const auto caller = callers_.find(entry.demand.caller); task.tenant == 0U && caller != callers_.end())
    caller->second.used.add(now, used);
}

Job RunQueue::job_of(SteadyTime now, const Entry& entry) const {
  const Demand& demand = entry.demand;
  const Tenant& tenant = tenants_.at(*entry.task->tenant);
  Job job = demand.job;
  // Outside a fleet, only the rank of a hedge counts, and it is compared among all callers.
  const bool is_in_fleet = entry.task->fleet != 0;
  job.tenant = is_in_fleet || job.standing != Standing::kSpare ? *entry.task->tenant : 0;
  if (!is_in_fleet && job.standing != Standing::kSpare) job.priority = 0;
  job.task_use = entry.task->used.at(now) / demand.share;
  job.tenant_use = tenant.used.at(now) / std::max(tenant.reserved, demand.share);
  if (const auto caller = callers_.find(demand.caller); entry.task->tenant == 0U && caller != callers_.end())
    job.caller_use = caller->second.used.at(now);
  job.has_successor = demand.connection_requests != nullptr && *demand.connection_requests > demand.number;
  return job;
}

void RunQueue::start(SteadyTime now, Entries::iterator waiting) {
  Entry& entry = running_.insert(waiting_.extract(waiting)).position->second;
  Job& job = entry.demand.job;
  // Brief requests of other tasks would preempt every run of a starved one.
  job.is_starved = entry.task->misses >= kStarvedMisses;
  entry.demand.connection_requests = nullptr;
  if (entry.demand.times != nullptr) entry.estimate = job.run.typical;
  entry.started = now;
  entry.is_preemptible = job.standing != Standing::kReserved || job.may_drop || job.is_hopeless(now);
  free_ -= entry.demand.workers;
  std::exchange(entry.waiter, nullptr)->start(entry.is_preemptible);
}

void RunQueue::step(SteadyTime now) {
  while (free_ > 0 && !waiting_.empty()) {
    jobs_.clear();
    for (auto next = waiting_.begin(); next != waiting_.end() && jobs_.size() < kTriageJobsMax; ++next) {
      if (Demand& demand = next->second.demand; demand.times != nullptr) demand.job.run = demand.times->estimate();
      jobs_.push_back(job_of(now, next->second));
    }
    Pressure pressure{.now = now, .workers = workers_, .is_saturated = now - drained_at_ > kSaturationTime};
    for (std::size_t tier = 0; tier < kTiers; ++tier) pressure.loss[tier] = lost_[tier].at(now) / workers_;
    Verdict verdict = triage(jobs_, pressure);
    // A run that times out can leave its successor too little time, and so on for good. Every other one is therefore given up.
    if (verdict.next && now + jobs_[*verdict.next].run.typical > jobs_[*verdict.next].timeout &&
        tasks_.at(jobs_[*verdict.next].task).misses % 2 == 1)
      verdict.shed.set(*std::exchange(verdict.next, std::nullopt));
    auto chosen = waiting_.end(), next = waiting_.begin();
    for (std::size_t i = 0; i < jobs_.size(); ++i) {
      const auto entry = next++;
      if (verdict.next == i) chosen = entry;
      if (!verdict.shed[i]) continue;
      count_miss(now, entry->second);
      --entry->second.task->requests;
      entry->second.waiter->shed();
      waiting_.erase(entry);
    }
    if (chosen == waiting_.end()) continue;
    if (chosen->second.demand.workers > free_) return;
    start(now, chosen);
  }
}

bool RunQueue::is_awaited(SteadyTime now, const Entry& run) const {
  const Job running = job_of(now, run);
  int lacking = -free_ - stopping_;
  std::size_t seen = 0;
  Nanos ahead{0};
  for (auto next = waiting_.begin(); next != waiting_.end() && lacking <= 0 && seen++ < kTriageJobsMax; ++next) {
    const Job job = job_of(now, next->second);
    if (preempts(job, running, now - run.started, now, ahead)) lacking += next->second.demand.workers;
    if (job.tenant == running.tenant && job.priority > running.priority) ahead += job.run.typical / workers_;
  }
  return lacking > 0;
}

std::optional<RunQueue::Ticket> RunQueue::take_preempted(SteadyTime now) {
  const auto weakness = [](const Entries::value_type& run) {
    const Job& job = run.second.demand.job;
    return std::tuple(job.is_hopeless(run.second.started), job.standing, -job.priority, run.second.started, run.first.number);
  };
  auto weakest = running_.end();
  for (auto run = running_.begin(); run != running_.end() && !waiting_.empty(); ++run)
    if (run->second.is_preemptible && (weakest == running_.end() || weakness(*run) > weakness(*weakest)) &&
        is_awaited(now, run->second))
      weakest = run;
  if (weakest == running_.end()) return std::nullopt;
  stopping_ += weakest->second.demand.workers;
  return preempted_.insert(running_.extract(weakest)).position->first;
}

std::size_t RunQueue::waiting_in_first_tier() const {
  return static_cast<std::size_t>(std::distance(waiting_.begin(), waiting_.lower_bound({.tier = 1, .order = SteadyTime::min()})));
}

}  // namespace tideline::queue
