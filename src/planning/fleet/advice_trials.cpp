#include "planning/fleet/advice_trials.h"

#include <algorithm>
#include <cmath>
#include <set>
#include <utility>

#include "core/platform/memory_ceiling.h"
#include "planning/fleet/admission_search.h"
#include "planning/fleet/demand.h"
#include "planning/fleet/site_schedule.h"

namespace tideline::fleet {
namespace {

// Advice that a part of the search confirms also tends to hold on a slightly different site.
constexpr double kTrialEffort = 0.25;
// Plans with more admitted tasks get no trials: one would take seconds.
constexpr std::size_t kMaxTrialTasks = 300;
// The budget of all trials, for each admitted task but for no fewer than so many.
constexpr double kTrialWorkPerTask = 400'000;
constexpr std::size_t kMinTrialTasks = 25;
// What the demands of one kind of task cost to compute, and each of its cuts.
constexpr double kTrialWorkPerKind = 1000;
constexpr double kTrialWorkPerCut = 150;

}  // namespace

AdviceTrials::AdviceTrials(const Fleet& fleet, const FleetProfiles& profiles, const Schedulability& test, CancelToken cancel)
    : fleet_(fleet), profiles_(profiles), cancel_(std::move(cancel)) {
  for (std::size_t task = 0; task < fleet.tasks.size(); ++task)
    if (test.runs(task)) admitted_.push_back(task);
  if (admitted_.size() <= kMaxTrialTasks)
    budget_ = kTrialWorkPerTask * static_cast<double>(std::max(admitted_.size(), kMinTrialTasks));
}

bool AdviceTrials::admits_with(std::size_t task, std::span<const FleetNeed> needs) {
  if (!has_budget()) return false;
  Fleet trial = admitted_and(task);
  for (const FleetNeed& need : needs) grant(need, trial);
  return admits_all(trial);
}

bool AdviceTrials::admits_at(std::size_t task, double rate_hz) {
  if (!has_budget()) return false;
  Fleet trial = admitted_and(task);
  trial.tasks.back().rate_hz = rate_hz;
  return admits_all(trial);
}

Fleet AdviceTrials::admitted_and(std::size_t task) const {
  Fleet trial = fleet_;
  trial.tasks.clear();
  for (const std::size_t each : admitted_) trial.tasks.push_back(fleet_.tasks[each]);
  trial.tasks.push_back(fleet_.tasks[task]);
  return trial;
}

void AdviceTrials::grant(const FleetNeed& need, Fleet& trial) const {
  const double lacking = need.needs - need.free;
  if (need.unit == "W") trial.power_budget_w.at(need.what) += lacking;
  if (need.unit == "ms") trial.tasks.back().deadline = Millis(need.needs);
  for (std::size_t n = 0; n < trial.cluster.nodes.size(); ++n) {
    Node& node = trial.cluster.nodes[n];
    if (node.name != need.what) continue;
    if (need.unit == "cores") node.slowdown /= 1 + lacking / workers_of(fleet_, profiles_, n);
    if (need.unit == "MB" && node.memory_bytes)
      node.memory_bytes = memory_for(usable_memory(*node.memory_bytes) + static_cast<Bytes>(std::ceil(1e6 * lacking)));
  }
  for (std::size_t n = 0; need.unit == "Mbit/s" && n < trial.cluster.links.size(); ++n) {
    if (link_name(trial.cluster, n) != need.what) continue;
    Link& link = trial.cluster.links[n];
    const double times = 1 + lacking / (8e-6 * link.bytes_per_s);
    link.bytes_per_s *= times;
    link.back_bytes_per_s *= times;
  }
}

bool AdviceTrials::admits_all(const Fleet& trial) {
  const Demands demands(trial, profiles_);
  Schedulability test(trial, demands);
  AdmissionSearch(trial, demands, test, cancel_).admit_all(kTrialEffort);
  budget_ -= static_cast<double>(test.work() + fleet_.tasks.size()) + kTrialWorkPerKind * static_cast<double>(demands.kinds());
  std::set<std::uint32_t> kinds;
  for (std::size_t task = 0; task < trial.tasks.size(); ++task)
    if (kinds.insert(demands.kind(task)).second) budget_ -= kTrialWorkPerCut * static_cast<double>(demands.cuts(task).size());
  for (std::size_t task = 0; task < trial.tasks.size(); ++task)
    if (!test.runs(task)) return false;
  return true;
}

}  // namespace tideline::fleet
