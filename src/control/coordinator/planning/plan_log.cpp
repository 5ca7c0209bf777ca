#include "control/coordinator/planning/plan_log.h"

#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

namespace tideline::fleet {
namespace {

constexpr std::size_t kMovesNamed = 4;
constexpr std::size_t kFleetSwitchesKept = 20;

std::string basis_text(const Cluster& cluster, const Outage& outage) {
  std::vector<std::string> parts;
  for (const std::size_t node : outage.nodes) parts.push_back(fmt::format("node '{}' is down", cluster.nodes[node].name));
  for (const std::size_t node : outage.sources) parts.push_back(fmt::format("source '{}' is down", cluster.nodes[node].name));
  for (const SiteResource& link : outage.links)
    parts.push_back(fmt::format("the link {} -> {} is down", cluster.nodes[link.from].name, cluster.nodes[link.to].name));
  for (const auto& [resource, slowness] : outage.slow) parts.push_back(slowness_text(cluster, resource, slowness));
  return parts.empty() ? "all nodes and links are as in the files" : fmt::format("{}", fmt::join(parts, "; "));
}

std::string time_or_unknown(const std::optional<Millis>& time) { return time ? format_millis(*time) : "unknown"; }

// `planned` has the rate that the plan gives the task.
std::string outcome_text(const Cluster& cluster, const FleetTask& task, const FleetTask& planned, const FleetTaskPlan& plan) {
  if (!plan.admitted) return "is refused: " + plan.why;
  return fmt::format("runs {}, predicted {}, bound {}", placement_text(cluster, plan, task, planned.rate_hz / task.rate_hz),
                     time_or_unknown(plan.predicted), time_or_unknown(plan.bound));
}

}  // namespace

std::string placement_text(const Cluster& cluster, const FleetTaskPlan& plan, const FleetTask& task, double rate_share) {
  std::vector<std::string> names;
  for (const std::size_t node : plan.nodes) names.push_back(cluster.nodes[node].name);
  if (plan.tiled) return fmt::format("{} on {}", task.parties ? "private" : "tiles", fmt::join(names, ", "));
  std::string text = fmt::format("on {}", fmt::join(names, " and "));
  if (names.size() > 1) text += ", cut at " + plan.cut;
  if (names.size() > 1 && !plan.codec.empty() && plan.codec != "raw") text += " in " + plan.codec;
  if (const std::string variant = plan.first_variant(); !variant.empty()) text += " as variant " + variant;
  return rate_share < 1 ? fmt::format("{} at {:.3g}/s", text, rate_share * task.rate_hz) : text;
}

void log_plan(const WantedFleet& wanted, const PlanningInput& input, const FleetPlan& plan) {
  if (!logs(LogLevel::kDebug)) return;
  log_decision("plan: {} of {} tasks admitted by policy {}; basis: {}", plan.admitted(), plan.tasks.size(), plan.policy,
               basis_text(wanted.cluster(), input.outage));
  for (std::size_t i = 0; i < input.tasks.size(); ++i) {
    const FleetTask& task = wanted.tasks()[input.tasks[i]]->task;
    log_decision("plan: task '{}' ({:.3g}/s, deadline {}, priority {}) {}", task.name, task.rate_hz, format_millis(task.deadline),
                 task.priority, outcome_text(wanted.cluster(), task, input.fleet.tasks[i], plan.tasks[i]));
  }
}

void log_differences(const WantedFleet& wanted, const PlanningInput& input, const Replanned& present, const Replanned& fresh) {
  if (!logs(LogLevel::kDebug)) return;
  for (std::size_t i = 0; i < input.tasks.size(); ++i) {
    const FleetTask& task = wanted.tasks()[input.tasks[i]]->task;
    const FleetTaskPlan &from = present.plan.tasks[i], &to = fresh.plan.tasks[i];
    if (from.admitted == to.admitted && from.routes == to.routes &&
        present.fleet.tasks[i].rate_hz == fresh.fleet.tasks[i].rate_hz)
      continue;
    log_decision("review: task '{}' {}; in a fresh plan it {}", task.name,
                 outcome_text(wanted.cluster(), task, present.fleet.tasks[i], from),
                 outcome_text(wanted.cluster(), task, fresh.fleet.tasks[i], to));
  }
}

std::string PlanLog::text_of(const ManagedTask& task) const {
  if (!task.assigned.place) return "not running";
  if (task.assigned.is_unreserved)
    return placement_text(wanted_.cluster(), task.assigned.plan, task.task, 1) + " without a guarantee";
  return placement_text(wanted_.cluster(), task.assigned.plan, task.task, task.assigned.rate_share);
}

bool PlanLog::record(const std::string& why, StoppedTasks stopped, const std::function<void()>& replan) {
  log_decision("plan: planning again, because {}", why);
  std::vector<std::string> before;
  for (const auto& task : wanted_.tasks())
    before.push_back(task->assigned.place || stopped == StoppedTasks::kCount ? text_of(*task) : "");
  replan();
  FleetSwitch change{.at = wanted_.setup().clock->now() - started_at_, .why = why};
  std::vector<std::string> named;
  for (std::size_t i = 0; i < before.size(); ++i) {
    const ManagedTask& task = *wanted_.tasks()[i];
    const std::string after = text_of(task);
    if (before[i].empty() || after == before[i]) continue;
    change.moves.push_back({task.name(), before[i], after});
    const std::optional<Millis> bound =
        task.assigned.place && !task.assigned.is_unreserved ? task.assigned.plan.bound : std::nullopt;
    if (named.size() < kMovesNamed)
      named.push_back(
          fmt::format("{} {}{}", task.name(), after, bound ? fmt::format(" (within {})", format_millis(*bound)) : ""));
  }
  if (change.moves.empty()) return false;
  if (change.moves.size() > named.size()) named.push_back(fmt::format("{} more", change.moves.size() - named.size()));
  news_.add(fmt::format("new plan, because {}: {}", why, fmt::join(named, "; ")));
  switches_.push_back(std::move(change));
  ++count_;
  if (switches_.size() > kFleetSwitchesKept) switches_.erase(switches_.begin());
  return true;
}

bool PlanLog::has_switched_within(Millis time) const {
  return !switches_.empty() && wanted_.setup().clock->now() - started_at_ < switches_.back().at + time;
}

}  // namespace tideline::fleet
