#include "node/queue/triage.h"

#include <algorithm>
#include <tuple>

namespace tideline::queue {
namespace {

// From this loss on the node counts as overloaded, also at a moment when all waiting jobs fit.
constexpr double kOverloadLoss = 0.01;
// At this loss the safety margin is complete. It costs an overloaded node nothing, since other work is waiting.
constexpr double kFullMarginLoss = 0.1;
// The margin's shares of the run, and of the time that the job had on arrival. The latter covers the caller's own delays.
constexpr double kRunMargin = 0.5, kTimeMargin = 0.05;
// A task that may drop nothing keeps this part of its reservation against all priorities.
constexpr double kProtectedUse = 0.5;
// A task starves below this part of what one of its equals gets.
constexpr double kStarvedUse = 0.7;

bool is_protected(const Job& job) { return !job.may_drop && tier_of(job.standing) == 0 && job.task_use < kProtectedUse; }

// The rank of a hedge that names no fleet counts against all.
bool shares_priorities(const Job& a, const Job& b) {
  return a.tenant == b.tenant || (a.standing == Standing::kSpare && (a.tenant == 0 || b.tenant == 0));
}

bool outranks(const Job& a, const Job& b) { return shares_priorities(a, b) && a.priority > b.priority; }

class Triage {
 public:
  Triage(std::span<const Job> jobs, const Pressure& pressure) : jobs_(jobs), pressure_(pressure) {}

  Verdict decide() const {
    const JobSet hopeless = select(~JobSet(), [&](const Job& job) { return job.is_hopeless(pressure_.now); });
    const JobSet viable = select(~hopeless, [](const Job&) { return true; });
    Verdict verdict = viable.any() ? choose(viable) : choose_late(hopeless);
    verdict.shed |= hopeless;
    if (verdict.next) verdict.shed.reset(*verdict.next);
    return verdict;
  }

 private:
  template <typename Predicate>
  JobSet select(const JobSet& among, Predicate matches) const {
    JobSet found;
    for (std::size_t i = 0; i < jobs_.size(); ++i) found[i] = among[i] && matches(jobs_[i]);
    return found;
  }

  // These two require a job in the set.
  static std::size_t first(const JobSet& among) {
    std::size_t i = 0;
    while (!among[i]) ++i;
    return i;
  }
  template <typename Key>
  std::size_t least(const JobSet& among, Key key) const {
    std::size_t best = first(among);
    for (std::size_t i = best + 1; i < jobs_.size(); ++i)
      if (among[i] && key(jobs_[i]) < key(jobs_[best])) best = i;
    return best;
  }

  JobSet first_tier(const JobSet& among) const {
    return select(among,
                  [tier = tier_of(jobs_[first(among)].standing)](const Job& job) { return tier_of(job.standing) == tier; });
  }

  JobSet least_served_tenant(const JobSet& among) const {
    const Job& best = jobs_[least(among, [](const Job& job) { return job.tenant_use; })];
    return select(among, [&](const Job& job) { return shares_priorities(job, best); });
  }

  JobSet strongest_claims(const JobSet& among) const {
    const JobSet tenant = least_served_tenant(among);
    const std::int32_t top = jobs_[least(tenant, [](const Job& job) { return -job.priority; })].priority;
    return select(tenant, [&](const Job& job) { return job.priority == top || is_protected(job); });
  }

  std::size_t least_served_task(const JobSet& among) const {
    return least(among, [](const Job& job) { return std::tuple(job.caller_use, job.task_use); });
  }

  // The other workers are taken to become free at even intervals.
  SteadyTime end_of(const Job& job, Nanos work_ahead) const {
    return pressure_.now + work_ahead / pressure_.workers + job.run.typical;
  }

  bool all_fit(const JobSet& among, Nanos work_ahead = Nanos(0)) const {
    for (std::size_t i = 0; i < jobs_.size(); ++i) {
      if (!among[i]) continue;
      if (end_of(jobs_[i], work_ahead) > std::min(jobs_[i].deadline, jobs_[i].timeout)) return false;
      work_ahead += jobs_[i].run.typical;
    }
    return true;
  }

  // A standing queue would otherwise start each job at its last moment, and every slow run would be wasted.
  bool fits_safely(const Job& job, Nanos work_ahead) const {
    const Millis allowed = job.limit() - job.arrived;
    const Millis margin =
        std::min<Millis>(kRunMargin * job.run.typical + job.run.spread + kTimeMargin * allowed, (allowed - job.run.typical) / 2);
    return job.limit() - end_of(job, work_ahead) >=
           std::min(1.0, pressure_.loss[tier_of(job.standing)] / kFullMarginLoss) * margin;
  }

  // Moore and Hodgson's algorithm, with another victim: where a job would be late, the best served task so far loses one.
  JobSet fitting_subset(const JobSet& among, Nanos work = Nanos(0)) const {
    JobSet kept;
    for (std::size_t i = 0; i < jobs_.size(); ++i) {
      if (!among[i]) continue;
      kept.set(i);
      work += jobs_[i].run.typical;
      while (kept[i] && !fits_safely(jobs_[i], work - jobs_[i].run.typical)) {
        const std::size_t victim =
            least(kept, [](const Job& job) { return std::tuple(-job.caller_use, is_protected(job), -job.task_use); });
        kept.reset(victim);
        work -= jobs_[victim].run.typical;
      }
    }
    return kept;
  }

  Verdict choose(const JobSet& viable) const {
    const JobSet tier = first_tier(viable);
    const Standing standing = jobs_[first(tier)].standing;
    // Only its caller says that a request is guaranteed, so that claim must not count against other tenants.
    const bool has_claims = select(tier, [](const Job& job) { return job.standing == Standing::kGuaranteed; }).any();
    const JobSet pool = standing == Standing::kSpare ? strongest_claims(tier) : has_claims ? least_served_tenant(tier) : tier;
    if (pressure_.loss[tier_of(standing)] >= kOverloadLoss || !all_fit(pool)) {
      const JobSet strongest = strongest_claims(pool);
      if (const auto starved = starved_job(least_served_tenant(pool) & ~strongest, strongest)) return {.next = starved};
      return ration(strongest, viable & ~tier);
    }
    // Dispatchers hold frames back from a long queue, so tasks may be losing some although nothing is late here. And a higher
    // priority needs its slack for a slowdown that the run times do not show yet.
    const std::size_t strongest = least_served_task(strongest_claims(pool));
    if (!pressure_.is_saturated && !outranks(jobs_[strongest], jobs_[first(pool)])) return {.next = first(pool)};
    return {.next = all_fit(JobSet(pool).reset(strongest), jobs_[strongest].run.typical) ? strongest : first(pool)};
  }

  // Cameras keep their phases, so the same one could lose every time. It goes first if no higher priority suffers.
  std::optional<std::size_t> starved_job(const JobSet& lesser, const JobSet& strongest) const {
    const JobSet equals = lesser.any() ? strongest_claims(lesser) : strongest, higher = strongest & ~equals;
    const std::size_t starved = least_served_task(equals);
    const Job& own = jobs_[starved];
    const auto has_far_more = [&](const Job& job) {
      return own.caller_use < job.caller_use ? own.caller_use < kStarvedUse * job.caller_use
                                             : own.task_use < kStarvedUse * job.task_use;
    };
    if (select(equals, has_far_more).none() || own.is_hopeless(pressure_.now + own.run.spread) ||
        fitting_subset(higher, own.run.typical) != higher)
      return std::nullopt;
    return starved;
  }

  // A job that loses keeps waiting, in case the estimates were too high, unless it holds up its successor.
  Verdict ration(const JobSet& equals, const JobSet& lower_tiers) const {
    const JobSet safe = select(equals, [&](const Job& job) { return fits_safely(job, Nanos(0)); });
    const JobSet kept = fitting_subset(safe);
    const JobSet droppable = select((safe & ~kept) | lower_tiers, [](const Job& job) { return job.may_drop; });
    const JobSet shed = select((equals & ~safe) | droppable, [](const Job& job) { return job.has_successor; });
    const JobSet left = equals & ~shed;
    if (left.none()) return {.shed = shed};
    const Job& chosen = jobs_[kept.any() ? first(kept) : least_served_task(left)];
    // The results of a task leave in order.
    return {.next = first(select(left, [&](const Job& job) { return job.task == chosen.task; })), .shed = shed};
  }

  // A late result is better than an idle worker, and keeps the run times current.
  Verdict choose_late(const JobSet& hopeless) const {
    const JobSet newest = select(hopeless, [](const Job& job) { return !job.has_successor; });
    return newest.any() ? Verdict{.next = least_served_task(strongest_claims(first_tier(newest)))} : Verdict();
  }

  const std::span<const Job> jobs_;
  const Pressure& pressure_;
};

}  // namespace

Verdict triage(std::span<const Job> jobs, const Pressure& pressure) { return Triage(jobs, pressure).decide(); }

bool preempts(const Job& waiting, const Job& running, Nanos elapsed, SteadyTime now, Nanos ahead) {
  if (waiting.is_hopeless(now)) return false;
  if (running.is_hopeless(now - elapsed)) return true;
  if (tier_of(waiting.standing) != tier_of(running.standing)) return waiting.standing < running.standing;
  if (running.standing == Standing::kSpare) return shares_priorities(waiting, running) && waiting.priority > running.priority;
  if (waiting.tenant == running.tenant) {
    const Nanos rest = std::max(Nanos(0), running.run.typical + running.run.spread - elapsed);
    const Nanos margin = std::chrono::round<Nanos>(kRunMargin * waiting.run.typical) + waiting.run.spread;
    return waiting.priority > running.priority && waiting.may_drop && !is_protected(running) &&
           waiting.is_hopeless(now + rest + ahead + margin);
  }
  if (running.standing != Standing::kGuaranteed || waiting.standing != Standing::kReserved ||
      waiting.tenant_use >= running.tenant_use)
    return false;
  // A reserved request without a deadline does not say how long it can wait.
  if (waiting.tenant != 0 && waiting.deadline == SteadyTime::max()) return true;
  return now + std::max(running.run.typical, elapsed) + waiting.run.typical > std::min(waiting.deadline, waiting.timeout);
}

}  // namespace tideline::queue
