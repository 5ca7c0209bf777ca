#include "control/coordinator/planning/unavailable_nodes.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/refusals.h"

namespace tideline::fleet {
namespace {

constexpr std::size_t kCauseBytesMax = 800;

std::set<std::size_t> unprofiled_nodes(const Fleet& site, const FleetProfiles& profiles, const FleetTask& task) {
  ProfileNeeds needs;
  needs.add(site, task);
  std::erase_if(needs.needed, [&](std::size_t node) { return profiles.of[task.model][node] != nullptr; });
  return needs.needed;
}

}  // namespace

void avoid_unprofiled_nodes(const Fleet& site, const FleetProfiles& profiles, FleetTask& task) {
  const auto avoids = [&](std::size_t node) { return avoid_node(site, task, node); };
  while (std::ranges::any_of(unprofiled_nodes(site, profiles, task), avoids)) continue;
}

void update_avoided_nodes(const Fleet& site, const FleetProfiles& profiles, ManagedTask& task) {
  task.task.avoided.clear();
  // A refusal by a node that is down anyway would only set the task apart from its equals, and cost it its equal share.
  for (const auto& [node, refusal] : task.run.refusals)
    if (refusal.is_active && is_on_a_path(site, task.task, node)) (void)avoid_node(site, task.task, node);
  avoid_unprofiled_nodes(site, profiles, task.task);
}

std::string avoided_node_text(const Fleet& site, const ManagedTask& task, std::size_t node) {
  const auto refusal = task.run.refusals.find(node);
  const bool is_full = refusal != task.run.refusals.end() && is_share_refused(refusal->second.cause);
  return fmt::format("node '{}' {}", site.cluster.nodes[node].name,
                     is_full ? "has refused its reservation" : "is unavailable to it");
}

std::vector<std::string> unavailable_notes(const Fleet& site, const FleetCosts& costs, const ManagedTask& task) {
  std::set<std::size_t> nodes(task.task.avoided.begin(), task.task.avoided.end());
  if (!task.assigned.place)
    for (const std::size_t node : unprofiled_nodes(site, costs.profiles(), task.task))
      if (costs.failure_of(task.task.model, node)) nodes.insert(node);
  std::vector<std::string> notes;
  for (const std::size_t node : nodes) {
    const auto refusal = task.run.refusals.find(node);
    const std::optional<Error> cause =
        refusal != task.run.refusals.end() ? refusal->second.cause : costs.failure_of(task.task.model, node);
    const bool is_used = cause && is_share_refused(*cause) && task.state() == TaskState::kRunning &&
                         std::ranges::count(task.run.deployed.nodes, node) > 0;
    notes.push_back(fmt::format("{}{}: {}", avoided_node_text(site, task, node), is_used ? ", but offers spare capacity" : "",
                                cause ? printable(cause->message, kCauseBytesMax) : "the model has not been profiled there yet"));
  }
  return notes;
}

}  // namespace tideline::fleet
