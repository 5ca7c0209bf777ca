#include "control/coordinator/observed/starvation.h"

#include <algorithm>

#include "core/base/limits.h"

namespace tideline::fleet {
namespace {

// Reserved runs preempt a standby's. Below this share of a core, as for a sensor's model, that costs it little.
constexpr double kHarmlessShare = 0.05;
// Of the rate that the gateway alone would give. The margin is for the noise of a few results.
constexpr double kStarvedRateShare = 0.8;

// The cores that the task has reserved for its model on each gateway. A reservation that only encodes frames is unused while the
// link is full.
void add_reserved_runs(const ManagedTask& task, std::map<std::size_t, double>& cores) {
  const std::optional<Place>& place = task.assigned.place;
  if (!place || task.run.runs_locally() || task.run.awaits_upload()) return;
  for (const TaskRunner::SourcePlan& way : place->ways) {
    const auto computes = [&](const TaskRoute& route) { return route.gateway == way.path.gateway && route.blocks > 0; };
    if (way.shares.empty() || std::ranges::none_of(task.assigned.plan.routes, computes)) continue;
    const auto share = way.shares.find(place->cluster->nodes[way.path.gateway].name);
    if (share != way.shares.end()) cores[way.path.gateway] += static_cast<double>(share->second.compute_ppm) / limits::kShareMax;
  }
}

}  // namespace

void Starvation::add(const ManagedTask& task) {
  const std::optional<Place>& place = task.assigned.place;
  if (!place || task.assigned.plan.tiled) return;
  add_reserved_runs(task, reserved_cores_);
  for (const TaskRunner::SourcePlan& way : place->local.empty() ? place->ways : place->local) {
    if (way.is_offloaded()) continue;
    const double rate_hz = task.task.rate_hz * task.task.sources[way.source].share;
    demand_[way.path.gateway][task.task.priority] += rate_hz * way.terms.engine_time.count() / 1e3 / way.terms.workers;
  }
}

bool Starvation::is_starved(const ManagedTask& task) const {
  std::map<std::size_t, double> own;
  add_reserved_runs(task, own);
  return std::ranges::any_of(task.assigned.plan.routes, [&](const TaskRoute& route) {
    const auto reserved = reserved_cores_.find(route.gateway);
    if (reserved == reserved_cores_.end() || reserved->second - own[route.gateway] <= kHarmlessShare) return false;
    double load = 0;
    if (const auto demand = demand_.find(route.gateway); demand != demand_.end())
      for (const auto& [priority, part] : demand->second)
        if (priority >= task.task.priority) load += part;
    return task.io.traffic->on_time_hz() < kStarvedRateShare * task.task.rate_hz / std::max(1.0, load);
  });
}

}  // namespace tideline::fleet
