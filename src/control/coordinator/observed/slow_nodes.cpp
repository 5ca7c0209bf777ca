#include "control/coordinator/observed/slow_nodes.h"

#include <algorithm>
#include <limits>
#include <set>

#include "planning/fleet/site.h"
#include "planning/fleet/task_routes.h"

namespace tideline::fleet {
namespace {

// From this load on, or from this part of a deadline, a slowdown takes the slack that admission has left for queues.
constexpr double kQueueingLoad = 0.8, kNotableDelay = 0.1;

}  // namespace

std::optional<double> achieved_share(const ManagedTask& task, SteadyTime now) {
  constexpr std::chrono::minutes kTime{1};
  const RequestCounts counts = task.io.tally->recent(now, kTime);
  if (counts.requests == 0) return std::nullopt;
  auto requests = static_cast<double>(counts.requests);
  if (counts.dropped > 0 || task.task.drop != "none") return 1 - static_cast<double>(counts.dropped + counts.late) / requests;
  // A task that drops nothing wants its late results too. If most are late, further requests wait in its backlog.
  if (2 * counts.late > counts.requests)
    requests = std::max(requests, task.task.rate_hz * task.io.tally->recent_length(now, kTime).count() / 1e3);
  return static_cast<double>(counts.requests - counts.failed) / requests;
}

double SlowNodes::Load::from(std::int64_t priority) const {
  double sum = 0;
  for (auto next = by_priority.lower_bound(priority); next != by_priority.end(); ++next) sum += next->second;
  return sum;
}

SlowNodes::SlowNodes(const SiteFacts& facts, const ManagedTasks& tasks, const std::map<std::size_t, double>& slowdowns) {
  for (const auto& task : tasks) {
    if (!task->assigned.place || slowdowns.empty()) continue;
    const TaskPlacement& routes = task->assigned.plan.routes;
    for (const TaskRoute& route : routes)
      for (const std::size_t node : std::set{route.gateway, route.server}) {
        if (!slowdowns.contains(node)) continue;
        Load& load = nodes_.try_emplace(node, Load{slowdowns.at(node)}).first->second;
        const Millis planned = compute_on(facts, as_planned(facts.site, *task), route, node);
        const double cores =
            task->assigned.rate_share * rate_on(task->task, routes, route) * load.slowdown * planned.count() / 1e3;
        load.delay = std::max(load.delay, (load.slowdown - 1) * planned / task->task.deadline);
        if (!task->assigned.is_unreserved)
          load.by_priority[task->task.priority] += cores / workers_of(facts.site, facts.profiles, node);
      }
  }
  std::erase_if(nodes_, [](const auto& entry) {
    return entry.second.delay < kNotableDelay && entry.second.from(std::numeric_limits<std::int64_t>::min()) < kQueueingLoad;
  });
}

bool SlowNodes::is_overloaded(std::size_t node) const { return nodes_.contains(node); }

SlowNodes::Effect SlowNodes::effect_on(const SiteFacts& facts, const ManagedTask& task) const {
  Effect effect;
  if (nodes_.empty()) return effect;
  const TaskPlacement& routes = task.assigned.plan.routes;
  const FleetTask planned = as_planned(facts.site, task);
  std::set<std::size_t> named;
  for (const TaskRoute& route : routes) {
    double share = 1;
    Millis computing{0};
    for (const std::size_t node : std::set{route.gateway, route.server}) {
      const Millis run = compute_on(facts, planned, route, node);
      const auto slow = nodes_.find(node);
      computing += slow == nodes_.end() ? run : slow->second.slowdown * run;
      if (slow == nodes_.end() || run <= Millis(0)) continue;
      const double higher = slow->second.from(task.task.priority + 1), with_equals = slow->second.from(task.task.priority);
      if (with_equals > 1) share = std::min(share, higher < 1 ? (1 - higher) / (with_equals - higher) : 0);
      if (named.insert(node).second)
        effect.causes.push_back(slowness_text(facts.site.cluster, SiteResource::engine(node), {slow->second.slowdown}));
    }
    if (computing > task.task.deadline && !named.empty()) share = 0;
    effect.share = std::max(0.0, effect.share - (1 - share) * rate_on(task.task, routes, route) / task.task.rate_hz);
  }
  return effect;
}

}  // namespace tideline::fleet
