#include "planning/fleet/power_budget.h"

#include <algorithm>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "core/base/energy.h"
#include "core/base/limits.h"
#include "planning/fleet/plan_fleet.h"

namespace tideline::fleet {

bool has_power_budget(const Fleet& fleet, std::size_t node) {
  return fleet.power_budget_w.contains(fleet.cluster.nodes[node].name);
}

double watts_for_tasks(const Fleet& fleet, std::size_t node) {
  const Node& own = fleet.cluster.nodes[node];
  return fleet.power_budget_w.at(own.name) - own.power->idle_w;
}

double joules_above_idle(const Fleet& fleet, const Bill::NodeShare& share) {
  // A bill without latency has no idle energy.
  Bill bill;
  bill.nodes.emplace_back(share).busy_ms *= fleet.profile_margin;
  return bill.energy_j();
}

std::string budget_conflict(const Cluster& cluster, std::size_t node, double budget_w) {
  const Node& own = cluster.nodes[node];
  if (budget_w > limits::kClusterWattsMax) return fmt::format("at most {}", format_watts(limits::kClusterWattsMax));
  if (!own.power)
    return fmt::format(
        "node '{}' needs `power` in a cluster file, such as {{compute: 3W, transmit: 1.2W, receive: 0.9W, idle: 0.4W}}",
        own.name);
  const Power& power = *own.power;
  std::vector<std::pair<std::string_view, double>> states{{"compute", power.compute_w}};
  const auto id = static_cast<NodeId>(node);
  if (std::ranges::any_of(cluster.links, [&](const Link& link) { return link.from == id || link.to == id; })) {
    states.emplace_back("transmit", power.transmit_w);
    states.emplace_back("receive", power.receive_w);
  }
  // An omitted state is 0, with which work would be free or even save power.
  for (const auto& [state, watts] : states)
    if (watts <= 0 || watts < power.idle_w)
      return fmt::format("node '{}' needs `{}` in its `power`: its whole draw in that state, above 0 and at least `idle`",
                         own.name, state);
  if (budget_w <= power.idle_w)
    return fmt::format("node '{}' draws {} when idle, so its budget must be above that", own.name, format_watts(power.idle_w));
  return "";
}

std::string budget_conflict(const Fleet& fleet, std::string_view policy, FleetModelKind model) {
  if (fleet.power_budget_w.empty()) return "";
  if (policy == kAllEdge || policy == kAllCloud)
    return fmt::format("policy '{}' admits every task, so it cannot honour `power_budget`", policy);
  if (model != FleetModelKind::kQueueing)
    return fmt::format("`power_budget` requires `model: queueing`, found '{}'", to_string(model));
  return "";
}

std::string budget_conflict(const Fleet& fleet, const FleetTask& task, bool is_tiled) {
  if (!is_tiled && task.devices.empty()) return "";
  const std::vector<Node>& nodes = fleet.cluster.nodes;
  std::vector<std::string_view> names{nodes[task.sources.front().node].name};
  for (const std::size_t device : task.devices) names.emplace_back(nodes[device].name);
  for (const auto& [node, cores] : task.camera.decoding) names.emplace_back(nodes[node].name);
  if (task.stealing) {
    names.insert(names.end(), task.stealing->nodes.begin(), task.stealing->nodes.end());
    names.emplace_back(task.stealing->gateway);
  }
  for (const std::string_view name : names)
    if (fleet.power_budget_w.contains(name))
      return fmt::format("`{}` cannot use node '{}', which has a `power_budget`: their energy is not modelled",
                         is_tiled ? "tiles" : "devices", name);
  return "";
}

}  // namespace tideline::fleet
