// Where a coordinator's tasks run: what can be reached, and the plan for it.
#include <algorithm>
#include <map>
#include <tuple>

#include <fmt/format.h>

#include "control/coordinator/coordinator.h"
#include "core/base/limits.h"
#include "core/base/log.h"
#include "planning/fleet/site.h"
#include "planning/fleet/site_use.h"

namespace tideline::fleet {
namespace {

// For each run of the policy while others wait for the answer.
constexpr std::chrono::milliseconds kReadmitSearch{50};

// Tasks of which one cannot be let in where another was not.
auto likeness(const FleetTask& task) {
  std::vector<std::pair<std::size_t, double>> sources;
  for (const FleetSource& source : task.sources) sources.emplace_back(source.node, source.share);
  const PlanTiling forced = task.forced_tiling.value_or(PlanTiling{.rows = 0});
  return std::tuple(task.model, sources, task.rate_hz, task.deadline.count(), task.priority, task.keep_on_source, task.codec,
                    task.tolerance, task.frames.kind, task.allows_tiles, forced.kind, forced.rows, forced.columns);
}

std::size_t index_of(NodeId node) { return static_cast<std::size_t>(node); }

// Of a node and its link, all shares together: what a task that changes takes of others, or gives back.
double sum_of(const std::vector<TaskRunner::SourcePlan>& ways) {
  double total = 0;
  for (const TaskRunner::SourcePlan& way : ways)
    for (const auto& [node, share] : way.shares)
      total += static_cast<double>(share.compute_ppm) / limits::kShareMax +
               (share.link_total_bytes_per_s > 0
                    ? static_cast<double>(share.link_bytes_per_s) / static_cast<double>(share.link_total_bytes_per_s)
                    : 0);
  return total;
}

}  // namespace

FleetPlanOptions Coordinator::quick_search() const {
  FleetPlanOptions options = setup_.plan;
  options.policy = "price";
  options.model = FleetModelKind::kQueueing;
  options.time_limit = kReadmitSearch;
  options.search_steps = 0;
  return options;
}

bool Coordinator::look() {
  NodesSeen now = watch_->seen();
  if (now == seen_) return false;
  std::swap(now, seen_);
  note_silence(now);
  return true;
}

void Coordinator::note_silence(const NodesSeen& before) {
  std::erase_if(silent_, [&](const auto& entry) { return !seen_.dead.contains(entry.first); });
  for (const std::size_t node : seen_.dead) {
    if (before.dead.contains(node)) continue;
    SilentNode silent{.name = setup_.fleet.cluster.nodes[node].name, .since = setup_.clock->now(), .tasks = {}};
    for (const auto& task : tasks_)
      if (task->place && std::find(task->place->nodes.begin(), task->place->nodes.end(), node) != task->place->nodes.end())
        silent.tasks.push_back(task->task.name);
    silent_[node] = std::move(silent);
  }
}

std::vector<std::size_t> Coordinator::nodes_of(const Reachable& now, const FleetTask& task, std::uint32_t blocks) const {
  std::vector<std::size_t> nodes;
  for (const FleetSource& source : task.sources) {
    const auto way = site_path_of(now.fleet.cluster, source.node);
    if (!way) continue;
    nodes.insert(nodes.end(), {source.node, way->gateway});
    if (blocks < setup_.models[task.model].chain.block_count()) nodes.push_back(way->cloud);
  }
  return nodes;
}

std::string Coordinator::silent_cloud(const Reachable& now, const FleetTask& task) const {
  for (const FleetSource& source : task.sources)
    if (const auto way = site_path_of(now.fleet.cluster, source.node); way && now.alone.contains(way->gateway))
      return now.fleet.cluster.nodes[way->cloud].name;
  return "";
}

std::string Coordinator::what_stops(const Reachable& now, const FleetTask& task) const {
  const Cluster& whole = setup_.fleet.cluster;
  std::string elsewhere;
  for (const FleetSource& source : task.sources) {
    const std::string& name = whole.nodes[source.node].name;
    const auto planned = site_path_of(whole, source.node);
    if (seen_.broken.contains({.source = source.node, .node = source.node}))
      return fmt::format("node '{}' cannot be reached", name);
    const auto way = site_path_of(now.fleet.cluster, source.node);
    const std::string& gateway = whole.nodes[planned->gateway].name;
    std::string silent = seen_.dead.contains(planned->gateway)
                             ? fmt::format("node '{}' cannot be reached", gateway)
                             : fmt::format("node '{}' cannot be reached from '{}'", gateway, name);
    if (!way) return silent;
    if (way->gateway != planned->gateway) elsewhere = silent;
  }
  if (const std::string node = silent_tile_node(task); elsewhere.empty() && !node.empty())
    elsewhere = fmt::format("node '{}' cannot be reached", node);
  if (const std::string cloud = silent_cloud(now, task); !cloud.empty())
    elsewhere = fmt::format("node '{}' cannot be reached", cloud);
  // Another gateway than the one it had may never have been measured.
  if (const Status measured = check_profiles(now.fleet, setup_.profiles, task); !measured) return measured.error().message;
  if (elsewhere.empty()) return "";
  // What it cannot do even alone would spoil the plan of all.
  Fleet alone = now.fleet;
  alone.tasks = {task};
  const auto site = site_instance(alone, setup_.profiles);
  return site ? "" : fmt::format("{}, and without it: {}", elsewhere, site.error().message);
}

Coordinator::Reachable Coordinator::reachable() {
  Reachable now{.fleet = setup_.fleet, .tasks = {}, .alone = {}};
  now.fleet.tasks.clear();
  const Cluster& whole = setup_.fleet.cluster;
  const auto is_cut = [&](const Link& link) {
    const std::size_t from = index_of(link.from), to = index_of(link.to);
    return seen_.dead.contains(from) || seen_.dead.contains(to) ||
           std::any_of(seen_.broken.begin(), seen_.broken.end(), [&](const WatchedWay& way) {
             return way.node == to && (way.gateway == from || (way.gateway == WatchedWay::kStraight && way.source == from));
           });
  };
  std::vector<Link>& links = now.fleet.cluster.links;
  std::erase_if(links, is_cut);
  // A gateway that reaches no cloud has its uplink all the same, because the plan wants one; nothing is sent over it.
  for (std::size_t node = 0; node < whole.nodes.size(); ++node) {
    if (whole.nodes[node].tier != Tier::kEdge || seen_.dead.contains(node) || site_path_of(now.fleet.cluster, node)) continue;
    const auto way = site_path_of(whole, node);
    if (!way) continue;
    links.push_back(whole.links[way->uplink]);
    now.alone.insert(node);
    now.fleet.down.push_back({node, way->cloud});
  }
  std::map<decltype(likeness(FleetTask{})), std::string> known;
  for (std::size_t t = 0; t < tasks_.size(); ++t) {
    Task& task = *tasks_[t];
    if (task.removed) continue;
    FleetTask asked = task.task;
    if (task.place) asked.tiled = task.plan.tiled;
    if (!silent_cloud(now, asked).empty())
      asked.keep_on_source = static_cast<std::uint32_t>(setup_.models[asked.model].chain.block_count());
    const auto [why, is_new] = known.try_emplace(likeness(asked));
    if (is_new) why->second = what_stops(now, asked);
    if (why->second.empty()) {
      now.fleet.tasks.push_back(std::move(asked));
      now.tasks.push_back(t);
      continue;
    }
    task.state = TaskState::kDown;
    task.why = why->second;
    task.place.reset();
    advance(task);
  }
  return now;
}

Status Coordinator::first_plan() {
  (void)look();
  Reachable now = reachable();
  if (!now.tasks.empty()) {
    TIDELINE_CHECK_OK(check_profiles(now.fleet, setup_.profiles));
    Placement placement(now.tasks.size());
    bool is_known = false;
    for (std::size_t e = 0; e < now.tasks.size(); ++e) {
      const auto& blocks = tasks_[now.tasks[e]]->blocks;
      if (blocks && *blocks >= now.fleet.tasks[e].keep_on_source) placement[e] = blocks;
      is_known = is_known || placement[e].has_value();
    }
    restore_tiles(now, placement);
    std::optional<FleetPlan> plan;
    // Where it was, if that still holds.
    if (is_known || has_tiled_tasks(now.fleet)) {
      TIDELINE_TRY(plan, plan_as(now.fleet, setup_.profiles, placement, quick_search()));
    }
    // Tasks without a stored cut: their node was down, or there was no capacity then.
    if (plan && std::find(placement.begin(), placement.end(), std::nullopt) != placement.end()) {
      place_others(now, placement, setup_.readmit);
      plan = plan_that_fits(now, placement);
    }
    if (!plan) {
      for (FleetTask& task : now.fleet.tasks) task.tiled.reset();
      TIDELINE_TRY(plan, plan_fleet(now.fleet, setup_.profiles, setup_.plan));
      for (std::size_t e = 0; e < now.tasks.size(); ++e) now.fleet.tasks[e].tiled = plan->tasks[e].tiled;
      placement = placement_of(*plan);
      TIDELINE_TRY(auto exact, plan_as(now.fleet, setup_.profiles, placement, quick_search()));
      if (exact) plan = std::move(exact);
    }
    // Nodes may hear from us now, and must know us again. On a full disk the fleet starts all the same, and status says so.
    (void)save();
    apply(now, *plan);
  }
  has_plan_ = true;
  (void)save();
  return {};
}

std::optional<FleetPlan> Coordinator::plan_that_fits(const Reachable& now, Placement& placement) {
  while (true) {
    auto plan = plan_as(now.fleet, setup_.profiles, placement, quick_search());
    if (plan && *plan) return std::move(*plan);
    // Gateways that return take their tasks along: of those that do not fit together, the least important one goes.
    std::optional<std::size_t> least;
    for (std::size_t e = 0; e < placement.size(); ++e)
      if (placement[e] && (!least || now.fleet.tasks[e].priority <= now.fleet.tasks[*least].priority)) least = e;
    if (!least) return std::nullopt;
    placement[*least].reset();
  }
}

void Coordinator::place_others(Reachable& now, Placement& placement, const ReadmitLimits& limits) {
  const ReadmitLimits cuts_only{.moves = limits.moves, .evictions = limits.evictions, .may_tile = false};
  const auto as_it_was = [&](std::size_t e) {
    const auto& blocks = tasks_[now.tasks[e]]->blocks;
    // Where a cloud is silent, everything is on the gateway.
    return blocks && !now.fleet.tasks[e].tiled ? std::optional(std::max(*blocks, now.fleet.tasks[e].keep_on_source))
                                               : std::nullopt;
  };
  // All as they were: for most nodes that come and go that is the answer, and it takes no search. Or at least those that run,
  // which may be elsewhere because a cloud was silent.
  Placement again = placement;
  for (const bool with_others : {true, false}) {
    for (std::size_t e = 0; e < placement.size(); ++e) {
      if (placement[e] || with_others)
        again[e] = as_it_was(e);
      else
        again[e].reset();
    }
    if (again == placement) break;
    const auto plan = plan_as(now.fleet, setup_.profiles, again, quick_search());
    if (!plan || !*plan) continue;
    placement = again;
    break;
  }
  // Only now: a task that has never run with its cloud has lost its cut above.
  std::vector<std::size_t> others;
  for (std::size_t e = 0; e < placement.size(); ++e)
    if (!placement[e] && !now.fleet.tasks[e].tiled) others.push_back(e);
  std::stable_sort(others.begin(), others.end(),
                   [&](std::size_t a, std::size_t b) { return now.fleet.tasks[a].priority > now.fleet.tasks[b].priority; });
  std::map<decltype(likeness(FleetTask{})), std::string> refused;
  for (const std::size_t e : others) {
    if (placement[e]) continue;
    Task& task = *tasks_[now.tasks[e]];
    task.state = TaskState::kRefused;
    const auto key = likeness(now.fleet.tasks[e]);
    if (const auto known = refused.find(key); known != refused.end()) {
      task.why = known->second;
      continue;
    }
    // As it was, if there is still room for that.
    if (const auto blocks = as_it_was(e)) {
      again = placement;
      again[e] = blocks;
      if (const auto plan = plan_as(now.fleet, setup_.profiles, again, quick_search()); plan && *plan) {
        placement = again;
        continue;
      }
    }
    const auto in = readmit(now.fleet, setup_.profiles, placement, e, cuts_only, quick_search());
    if (in && in->admitted) {
      placement = in->placement;
      for (const std::size_t put_off : in->evicted)
        tasks_[now.tasks[put_off]]->why = fmt::format("preempted by '{}'", task.task.name);
      continue;
    }
    task.why = in ? in->why : in.error().message;
    refused[key] = task.why;
  }
  place_tiles(now, placement);
}

Placement Coordinator::placement_now(const Reachable& now) const {
  Placement placement(now.tasks.size());
  for (std::size_t e = 0; e < now.tasks.size(); ++e) {
    const Task& task = *tasks_[now.tasks[e]];
    if (task.place && !task.plan.tiled && task.place->blocks >= now.fleet.tasks[e].keep_on_source &&
        task.place->nodes == nodes_of(now, now.fleet.tasks[e], task.place->blocks))
      placement[e] = task.place->blocks;
  }
  return placement;
}

void Coordinator::reconcile(const ReadmitLimits& limits) {
  Reachable now = reachable();
  release_tiles_for_returning(now);
  Placement placement = placement_now(now);
  (void)plan_that_fits(now, placement);
  place_others(now, placement, limits);
  if (auto plan = plan_that_fits(now, placement)) {
    apply(now, *plan);
  } else {
    plan_ = {};
  }
}

void Coordinator::apply(const Reachable& now, const FleetPlan& plan) {
  const auto cluster = std::make_shared<const Cluster>(now.fleet.cluster);
  std::vector<std::pair<double, Task*>> steps;
  for (std::size_t e = 0; e < now.tasks.size(); ++e) {
    Task& task = *tasks_[now.tasks[e]];
    const FleetTask& asked = now.fleet.tasks[e];
    const std::string silent = silent_cloud(now, asked);
    task.plan = plan.tasks[e];
    if (!plan.tasks[e].admitted) {
      if (task.why.empty() || task.place) task.why = plan.tasks[e].why;
      task.state = TaskState::kRefused;
      if (!silent.empty()) {
        task.state = TaskState::kDown;
        task.why = fmt::format("node '{}' cannot be reached, and without it: {}", silent, plan.tasks[e].why);
      }
      task.place.reset();
      task.tile_nodes.clear();
      advance(task);
      continue;
    }
    Place place{
        .ways = {}, .nodes = nodes_of(now, asked, plan.tasks[e].blocks), .blocks = plan.tasks[e].blocks, .cluster = cluster};
    const std::optional<TiledPlacement>& tiled = plan.tasks[e].tiled;
    task.tile_nodes.clear();
    if (tiled) {
      place = tiled_place(asked, *tiled, cluster);
      task.tile_nodes = tiled->tiling.nodes;
      // place_others() refused it a cut, and it may keep the tiles that it has.
      if (task.runner && task.state == TaskState::kRefused) {
        task.state = TaskState::kRunning;
        task.why.clear();
      }
      if (const Status watched = watch_tile_nodes(asked); !watched) log(LogLevel::kWarning, watched.error().message);
    }
    for (std::size_t i = 0; i < asked.sources.size() && !tiled; ++i)
      place.ways.push_back({plan_of(now.fleet, setup_.profiles, asked, asked.sources[i], place.blocks),
                            shares_of(now.fleet, setup_.profiles, plan, e, i)});
    // Otherwise it is not where it belongs.
    if (silent.empty()) task.blocks = tiled ? std::nullopt : std::optional(place.blocks);
    steps.emplace_back(sum_of(place.ways) - (task.runner && !task.deployment ? sum_of(task.runner->ways()) : 0), &task);
    task.nodes = place.nodes;
    task.place = std::move(place);
  }
  // Those that give some back go first.
  std::stable_sort(steps.begin(), steps.end(), [](const auto& a, const auto& b) { return a.first < b.first; });
  for (const auto& [more, task] : steps) {
    // What an earlier plan had no room for may fit into this one.
    task->again = {};
    advance(*task);
  }
  plan_ = plan;
}

}  // namespace tideline::fleet
