#include "control/coordinator/observed/site_health.h"

#include <algorithm>
#include <utility>

#include <fmt/ranges.h>

#include "planning/fleet/task_routes.h"
#include "planning/fleet/tile_admission.h"

namespace tideline::fleet {

void SiteHealth::start(std::shared_ptr<FleetTerm> term) {
  term_ = std::move(term);
  make_watch();
}

void SiteHealth::make_watch() {
  const CoordinatorSetup& setup = wanted_.setup();
  watch_ = std::make_unique<NodeWatch>(transport_, wanted_.cluster(), term_, setup.probe, setup.is_stepped, result_times_);
}

void SiteHealth::restart() {
  make_watch();
  settled_by_ = wanted_.setup().clock->now() + kSettleTime;
  const auto is_gone = [&](std::size_t node) { return is_removed_node(wanted_.cluster().nodes[node]); };
  std::erase_if(seen_.dead, is_gone);
  std::erase_if(seen_.broken, [&](const WatchedWay& way) { return is_gone(way.source) || is_gone(way.node); });
  std::erase_if(silent_, [&](const auto& entry) { return is_gone(entry.first); });
}

Status SiteHealth::watch_path(std::size_t source, std::size_t gateway, std::size_t server) {
  TIDELINE_CHECK_OK(watch_->add({.source = source, .node = source}));
  TIDELINE_CHECK_OK(watch_->add({.source = source, .node = gateway}));
  return server == gateway ? Status() : watch_->add({.source = source, .node = server, .gateway = gateway});
}

Status SiteHealth::watch_task(FleetTask task) {
  task.avoided.clear();
  for (std::size_t i = 0; i < task.sources.size(); ++i)
    for (const SitePath& path : paths_of(wanted_.fleet(), task, i))
      TIDELINE_CHECK_OK(watch_path(task.sources[i].node, path.gateway, path.cloud));
  // The tile workers of a task that may be cut are watched once a plan uses them.
  return task.may_cut() ? Status() : watch_tiles(task);
}

Status SiteHealth::watch_tiles(const FleetTask& task) {
  const std::vector<Node>& nodes = wanted_.cluster().nodes;
  const std::size_t source = task.sources.front().node;
  const auto direct = [&](const std::string& node) { return TileRoute{source, node_index(wanted_.cluster(), node)}; };
  for (const TileRoute& route : task.parties ? std::vector{direct(task.parties->server), direct(task.parties->dealer)}
                                             : tile_routes(wanted_.fleet(), costs_.profiles(), task)) {
    const std::size_t first = route.via == source ? route.node : route.via;
    // The gateways of a device are already among the task's paths.
    if (task.parties || nodes[source].tier != Tier::kDevice || nodes[first].tier != Tier::kEdge)
      TIDELINE_CHECK_OK(watch_->add({.source = source, .node = first, .gateway = source}));
    if (first != route.node) TIDELINE_CHECK_OK(watch_->add({.source = source, .node = route.node, .gateway = first}));
  }
  return {};
}

bool SiteHealth::update() {
  // A new watch counts every node as alive until it has probed it.
  if (settled_by_ && (watch_->is_settled() || wanted_.setup().clock->now() > *settled_by_)) settled_by_.reset();
  NodesSeen now = settled_by_ ? seen_ : watch_->seen();
  now.dead.merge(costs_.unmeasured_nodes());
  if (now == seen_) return false;
  seen_ = std::move(now);
  note_silent_nodes();
  std::vector<std::string> dead, broken;
  for (const std::size_t node : seen_.dead) dead.push_back(wanted_.node_name(node));
  for (const WatchedWay& way : seen_.broken)
    broken.push_back(fmt::format("{} -> {}", wanted_.node_name(way.source), wanted_.node_name(way.node)));
  log_decision("health: dead or unprofiled nodes: [{}]; failed probes: [{}]", fmt::join(dead, ", "), fmt::join(broken, ", "));
  return true;
}

void SiteHealth::note_silent_nodes() {
  std::erase_if(silent_, [&](const auto& entry) { return !seen_.dead.contains(entry.first); });
  for (const std::size_t node : seen_.dead) {
    if (silent_.contains(node)) continue;
    SilentNode silent{.name = wanted_.node_name(node), .since = wanted_.setup().clock->now(), .tasks = {}};
    // A task may have left already, because its link fell silent first.
    const auto is_on_node = [&](const TaskRoute& route) { return route.gateway == node || route.server == node; };
    for (const auto& task : wanted_.tasks()) {
      const TaskAssignment& assigned = task->assigned;
      const bool has_left = !task->is_removed && task->state() != TaskState::kRefused && assigned.home &&
                            std::ranges::any_of(*assigned.home, is_on_node);
      if (has_left || (assigned.place && std::ranges::count(assigned.place->nodes, node) > 0))
        silent.tasks.push_back(task->name());
    }
    silent_[node] = std::move(silent);
  }
}

std::vector<SilentNode> SiteHealth::silent_nodes() const {
  std::vector<SilentNode> nodes;
  for (const auto& [node, silent] : silent_) nodes.emplace_back(silent).refusal = watch_->refusal(node);
  return nodes;
}

}  // namespace tideline::fleet
