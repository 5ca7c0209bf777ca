#include "planning/fleet/stealing_admission.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <set>
#include <tuple>

#include <fmt/format.h>

#include "core/platform/memory_ceiling.h"
#include "planning/choose/tile_demand.h"
#include "planning/fleet/tile_admission.h"
#include "planning/plan/tiling.h"

namespace tideline::fleet {
namespace {

// The scheduler knows each worker's speed after two frames.
constexpr std::size_t kLoneFrames = 3;
// What stands for a tile that its gateway has stored.
constexpr double kReceiptBytes = 24;

// By node: the bytes of each part that it holds. Tasks with the same model and tiling use the same parts.
enum class HeldPart : std::uint8_t { kBefore, kTile, kBehind, kFrame };
using HeldKey = std::tuple<HeldPart, std::size_t, std::uint32_t, std::uint32_t, std::uint32_t>;
using HeldParts = std::map<std::size_t, std::map<HeldKey, Bytes>>;

// The nodes that one task can reach, and what its frames take of them.
class StealingSite {
 public:
  StealingSite(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task)
      : fleet_(fleet), profiles_(profiles), task_(task), source_(task.sources.front().node) {
    const WorkStealing& stealing = *task.stealing;
    gateway_ = stealing.gateway.empty() ? source_ : node_index(fleet.cluster, stealing.gateway);
    if (auto found = tile_delivery(fleet, profiles, task)) result_ = std::move(*found);
    if (profiles.of_task(task)[source_] != nullptr) paths_[source_] = {source_};
    for (const TileRoute& route : tile_routes(fleet, profiles, task)) {
      if (route.node != gateway_ && std::ranges::count(stealing.nodes, fleet.cluster.nodes[route.node].name) == 0) continue;
      paths_[route.node] = {source_, route.node};
      if (route.via != source_) paths_[route.node] = {source_, route.via, route.node};
    }
  }

  std::size_t source() const { return source_; }
  std::size_t gateway() const { return gateway_; }
  bool reaches(std::size_t node) const { return paths_.contains(node); }

  // The node's engine and the links of its tiles. REQUIRES: reaches(node), as all below.
  std::vector<SiteResource> resources_to(std::size_t node) const {
    std::vector<SiteResource> resources{SiteResource::engine(node)};
    for (const auto& path : {paths_.at(node), merges_on_gateway() ? delivery_from(node) : std::vector<std::size_t>()})
      for (std::size_t at = 0; at + 1 < path.size(); ++at) resources.push_back({path[at], path[at + 1]});
    if (node == gateway_) resources.insert(resources.end(), result_.links.begin(), result_.links.end());
    return resources;
  }

  std::vector<TileDemand> demands(std::optional<std::uint32_t> last_block) const {
    Cluster cluster{.nodes = {}, .links = {}, .source = static_cast<NodeId>(position_of(source_))};
    CostInput cost{.cluster = &cluster, .profiles = {}};
    for (const auto& [node, path] : paths_) {
      cluster.nodes.push_back(fleet_.cluster.nodes[node]);
      cost.profiles.push_back(profiles_.of_task(task_)[node]);
    }
    std::vector<TileDemand> found =
        tile_demands(cost, {task_.forced_tiling->rows, task_.forced_tiling->columns}, last_block, task_.codec, task_.tolerance);
    if (result_.needs_last_block) std::erase_if(found, [](const TileDemand& demand) { return !demand.behind; });
    return found;
  }

  TileLoad load(const TileDemand& demand, const std::vector<std::size_t>& workers) const {
    const auto step = [&](const TileDemand::Part& part, std::size_t node) {
      return step_along(fleet_.cluster, paths_.at(node), part.time[position_of(node)], part.input_bytes, part.output_bytes);
    };
    TileLoad load{.tiles = demand.tiles};
    const bool delivers = merges_on_gateway() && demand.behind;
    for (const std::size_t node : workers) {
      if (node == source_) load.home = load.workers.size();
      load.workers.push_back(delivers ? delivering_step(demand.tile, node) : step(demand.tile, node));
    }
    if (demand.before) load.before.push_back(step(*demand.before, source_));
    if (std::optional<TileDemand::Part> behind = demand.behind) {
      if (delivers) behind->input_bytes = kReceiptBytes * static_cast<double>(demand.tiles);
      load.behind.push_back(step(*behind, gateway_));
    }
    if (!result_.links.empty())
      load.behind.push_back(step_along(fleet_.cluster, result_.path, Millis(0), result_.bytes, kReceiptBytes));
    return load;
  }

  void hold(const TileDemand& demand, const std::vector<std::size_t>& workers, HeldParts& held) const {
    const PlanTiling& grid = *task_.forced_tiling;
    if (demand.before) held[source_][{HeldPart::kBefore, task_.model, 0, 0, 0}] = demand.before->memory_bytes;
    if (demand.before && task_.frames.is_on_node()) {
      const HeldKey frame{HeldPart::kFrame, task_.model, demand.last_block, grid.rows, grid.columns};
      held[source_][frame] += static_cast<Bytes>(demand.before->output_bytes);
      held[merges_on_gateway() && demand.behind ? gateway_ : source_][frame] += demand.merged_bytes;
    }
    if (demand.behind) held[gateway_][{HeldPart::kBehind, task_.model, demand.last_block, 0, 0}] = demand.behind->memory_bytes;
    for (const std::size_t node : workers)
      held[node][{HeldPart::kTile, task_.model, demand.last_block, grid.rows, grid.columns}] = demand.tile.memory_bytes;
  }

  // Of a tiling that was chosen before; adds its parts to `held`.
  std::optional<TileLoad> load_of(const PlanTiling& tiling, HeldParts& held) const {
    std::vector<std::size_t> workers;
    for (const std::string& name : tiling.nodes) workers.push_back(node_index(fleet_.cluster, name));
    if (!reaches(gateway_) || !std::ranges::all_of(workers, [&](std::size_t node) { return reaches(node); })) return std::nullopt;
    const std::vector<TileDemand> found = demands(tiling.last_block);
    if (found.empty()) return std::nullopt;
    hold(found.front(), workers, held);
    return load(found.front(), workers);
  }

 private:
  bool merges_on_gateway() const {
    const PlanTiling& grid = *task_.forced_tiling;
    return task_.frames.is_on_node() && gateway_ != source_ && std::size_t{grid.rows} * grid.columns <= kGatewayTilesMax;
  }

  std::vector<std::size_t> delivery_from(std::size_t node) const {
    return delivery_path(fleet_.cluster, paths_.at(node), paths_.at(gateway_));
  }

  // The result returns as far as its delivery begins, and only a receipt from there on.
  TileLoad::Step delivering_step(const TileDemand::Part& tile, std::size_t node) const {
    const std::vector<std::size_t>& path = paths_.at(node);
    const std::vector<std::size_t> delivery = delivery_from(node);
    TileLoad::Step step = step_along(fleet_.cluster, path, tile.time[position_of(node)], tile.input_bytes, tile.output_bytes);
    for (std::size_t at = 0; path[at] != delivery.front(); ++at) step.hops[at].back *= kReceiptBytes / tile.output_bytes;
    for (const TileLoad::Hop& hop : step_along(fleet_.cluster, delivery, Millis(0), tile.output_bytes, kReceiptBytes).hops)
      step.hops.emplace_back(hop).is_delivery = true;
    return step;
  }

  std::size_t position_of(std::size_t node) const {
    return static_cast<std::size_t>(std::distance(paths_.begin(), paths_.find(node)));
  }

  const Fleet& fleet_;
  const FleetProfiles& profiles_;
  const FleetTask& task_;
  const std::size_t source_;
  std::size_t gateway_ = 0;
  TileDelivery result_;
  std::map<std::size_t, std::vector<std::size_t>> paths_;  // by node, from the source
};

// Tasks that share tiles.
struct StealingGroup {
  std::vector<const FleetTask*> tasks;
  std::vector<TileLoad> loads;
  HeldParts held;
  Millis crop_time{0};  // of one frame of each

  void add(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, const SiteUse& use) {
    if (!task.stealing || !task.tiled) return;
    auto load = StealingSite(fleet, profiles, task).load_of(task.tiled->tiling, held);
    if (!load) return;
    tasks.push_back(&task);
    crop_time += use.crop_time(profiles, task);
    loads.push_back(std::move(*load));
  }
  // worst_frame_times() assumes one scheduler, which has one tile in flight for each worker. Nodes schedule independently, so
  // each further source that calls a worker is one more sender on the links to it. A tile on a busy thief is also waited for.
  std::vector<Millis> worst_times(const Fleet& fleet) const {
    std::vector<TileLoad> all = loads;
    std::map<std::pair<std::size_t, std::size_t>, std::size_t> senders;  // by worker and link
    for (std::size_t member = 0; member < tasks.size(); ++member) {
      if (!tasks[member]->frames.is_on_node()) continue;
      if (tasks.size() > 1) ++all[member].tiles;
      for (const TileLoad::Step& worker : loads[member].workers)
        for (const TileLoad::Hop& hop : worker.hops)
          if (++senders[{*worker.node, hop.link}] > 1)
            all.push_back({.workers = {{.node = fleet.cluster.nodes.size() + all.size(), .hops = {hop}}}, .home = 0});
    }
    std::vector<Millis> times = worst_frame_times(all);
    times.resize(tasks.size());
    for (Millis& time : times) time += crop_time;
    return times;
  }
  std::vector<Millis> bounds(const Fleet& fleet) const {
    std::vector<Millis> all = worst_times(fleet);
    for (std::size_t member = 0; member < all.size(); ++member)
      all[member] = queueing_bound(all[member], tasks[member]->rate_hz, fleet.periodic);
    return all;
  }
};

class StealingSearch {
 public:
  StealingSearch(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, const SiteUse& use)
      : fleet_(fleet), task_(task), use_(use), site_(fleet, profiles, task) {
    for (const FleetTask* other : use.stealing_tasks())
      if (other->name != task.name) others_.add(fleet, profiles, *other, use);
    others_.crop_time += use.crop_time(profiles, task);
  }

  // The last block that gives the lowest latency alone, of those with which all tasks are in time.
  Result<TiledPlacement> run() const {
    if (!site_.reaches(site_.gateway()))
      return refusal(fmt::format("its gateway '{}' has no profile, or is not within two links of '{}'{}",
                                 name_of(site_.gateway()), name_of(site_.source()),
                                 fleet_.power_budget_w.empty() ? "" : " through nodes without a `power_budget`"));
    for (const std::size_t node : {site_.source(), site_.gateway()})
      if (const auto taken = first_taken(node))
        return refusal(fmt::format("only tasks with `work_stealing` can share its nodes{}, and {}",
                                   use_.is_open_to_stealing(*taken) ? " (if nodes read the cameras of all or of none)" : "",
                                   use_.user_of(*taken)));
    std::optional<TiledPlacement> best;
    std::optional<Error> why;
    for (const TileDemand& demand : site_.demands(std::nullopt)) {
      Result<TiledPlacement> tiled = place(demand);
      if (!tiled) why = tiled.error();
      if (tiled && (!best || tiled->predicted < best->predicted)) best = std::move(*tiled);
    }
    if (best) return std::move(*best);
    return why.value_or(refusal(fmt::format("the model does not divide into {} tiles{}", tiles_word(*task_.forced_tiling),
                                            task_.codec == "raw" ? "" : " within the codec's `tolerance`")));
  }

 private:
  static Error refusal(std::string why) { return {ErrorCode::kInfeasible, std::move(why)}; }
  const std::string& name_of(std::size_t node) const { return fleet_.cluster.nodes[node].name; }

  // The coordinator's scheduler and those of nodes do not yield to each other.
  bool is_scheduled_elsewhere(const SiteResource& resource) const {
    return std::ranges::any_of(others_.tasks, [&](const FleetTask* other) {
      return other->frames.is_on_node() != task_.frames.is_on_node() && std::ranges::count(other->tiled->resources, resource) > 0;
    });
  }

  std::optional<SiteResource> first_taken(std::size_t node) const {
    for (const SiteResource& resource : site_.resources_to(node))
      if (!use_.is_open_to_stealing(resource) || is_scheduled_elsewhere(resource)) return resource;
    return std::nullopt;
  }

  bool has_memory(const TileDemand& demand, std::size_t node, bool computes_tiles) const {
    HeldParts held = others_.held;
    site_.hold(demand, computes_tiles ? std::vector{node} : std::vector<std::size_t>(), held);
    Bytes sum = 0;
    for (const auto& [part, bytes] : held[node]) sum += bytes;
    return sum <= usable_memory(fleet_.cluster.nodes[node].memory_bytes.value_or(~Bytes{0}));
  }

  Result<TiledPlacement> place(const TileDemand& demand) const {
    for (const std::size_t node : {site_.source(), site_.gateway()})
      if (!has_memory(demand, node, node == site_.source()))
        return refusal(fmt::format("node '{}' has too little memory for its part of the model", name_of(node)));
    std::vector<std::size_t> workers{site_.source()};
    for (const std::string& name : task_.stealing->nodes) {
      const std::size_t node = node_index(fleet_.cluster, name);
      if (node != site_.source() && site_.reaches(node) && !first_taken(node) && has_memory(demand, node, true))
        workers.push_back(node);
    }
    StealingGroup all = others_;
    all.tasks.push_back(&task_);
    all.loads.push_back(site_.load(demand, workers));
    const std::vector<Millis> bounds = all.bounds(fleet_);
    for (std::size_t member = bounds.size(); member-- > 0;)
      if (bounds[member] > all.tasks[member]->time_left()) return refusal(why_late(all, member, bounds[member]));
    TiledPlacement tiled{.tiling = *task_.forced_tiling, .bound = bounds.back()};
    tiled.tiling.last_block = demand.last_block;
    std::set<SiteResource> resources;
    for (const std::size_t node : workers) {
      tiled.tiling.nodes.push_back(name_of(node));
      std::ranges::copy(site_.resources_to(node), std::inserter(resources, resources.end()));
    }
    std::ranges::copy(site_.resources_to(site_.gateway()), std::inserter(resources, resources.end()));
    tiled.resources.assign(resources.begin(), resources.end());
    const SimulatedFrame alone = simulate_tiles({all.loads.back()}, {std::vector(kLoneFrames, Millis(0))}).front().back();
    tiled.predicted = alone.finished - alone.started;
    return tiled;
  }

  std::string why_late(const StealingGroup& all, std::size_t member, Millis bound) const {
    const FleetTask& late = *all.tasks[member];
    const Millis worst = all.worst_times(fleet_)[member];
    const std::string takes =
        fmt::format("{} can take {}{}", &late == &task_ ? "a frame" : fmt::format("with it, a frame of task '{}'", late.name),
                    format_millis(worst), all.tasks.size() > 1 ? " while all sources are busy" : "");
    if (!std::isfinite(bound.count())) return fmt::format("{}, too long for {:g} frames per second", takes, late.rate_hz);
    return fmt::format("{}{}, and the deadline is {}", takes,
                       bound > worst ? fmt::format(" ({} with queueing)", format_millis(bound)) : "",
                       format_millis(late.time_left()));
  }

  const Fleet& fleet_;
  const FleetTask& task_;
  const SiteUse& use_;
  const StealingSite site_;
  StealingGroup others_;
};

}  // namespace

Result<TiledPlacement> find_shared_tiles(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task,
                                         const SiteUse& use) {
  return StealingSearch(fleet, profiles, task, use).run();
}

std::optional<TileLoad> tile_load_of(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task,
                                     const PlanTiling& tiling) {
  HeldParts held;
  return StealingSite(fleet, profiles, task).load_of(tiling, held);
}

std::vector<std::optional<Millis>> shared_tile_bounds(const Fleet& fleet, const FleetProfiles& profiles,
                                                      const Placement& placement) {
  std::vector<std::optional<Millis>> bounds(fleet.tasks.size());
  if (!has_tiled_tasks(fleet)) return bounds;
  const SiteUse use(fleet, placement);
  StealingGroup group;
  for (const FleetTask& task : fleet.tasks) group.add(fleet, profiles, task, use);
  const std::vector<Millis> of_members = group.bounds(fleet);
  for (std::size_t member = 0; member < group.tasks.size(); ++member)
    bounds[static_cast<std::size_t>(group.tasks[member] - fleet.tasks.data())] = of_members[member];
  return bounds;
}

}  // namespace tideline::fleet
