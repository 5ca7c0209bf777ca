#include "planning/choose/tile_demand.h"

#include <algorithm>

#include "planning/choose/divided_cost.h"
#include "planning/choose/tile_shape.h"

namespace tideline {

std::vector<TileDemand> tile_demands(const CostInput& cost, const TileGrid& grid, std::optional<std::uint32_t> last_block,
                                     const std::string& codec, double tolerance) {
  Cluster unlimited{.nodes = cost.cluster->nodes, .links = {}, .source = cost.cluster->source};
  for (Node& node : unlimited.nodes) node.memory_bytes.reset();
  const CostInput input{.cluster = &unlimited, .profiles = cost.profiles};
  const DividedCost divided(input, {.last_block = last_block,
                                    .nodes = {unlimited.nodes[static_cast<std::size_t>(unlimited.source)].name},
                                    .codec = codec,
                                    .tolerance = tolerance});
  const auto on_each_node = [&](const auto& time_by) {
    std::vector<Millis> times;
    for (std::size_t node = 0; node < unlimited.nodes.size(); ++node)
      times.push_back(divided.slowdown(node) * time_by(divided.profile(node)));
    return times;
  };
  const auto undivided = [&](std::uint32_t first, std::uint32_t last) {
    const Profile& profile = divided.of_source();
    return TileDemand::Part{.time = on_each_node([&](const Profile& own) { return segment_time(own, first, last); }),
                            .memory_bytes = segment_memory_bytes(profile, first, last),
                            .input_bytes = divided.coded_bytes(first, static_cast<double>(profile.cuts[first].bytes)),
                            .output_bytes = static_cast<double>(profile.cuts[last + 1].bytes)};
  };
  std::vector<TileDemand> demands;
  for (const std::uint32_t last : divided.ends()) {
    const auto shapes =
        TileArithmetic(divided.of_source(), divided.first(), last, std::max(grid.rows, grid.columns)).shapes(grid, false);
    if (!shapes) continue;
    const TileShape& shape = shapes->kinds.front();
    TileDemand& demand = demands.emplace_back();
    demand.last_block = divided.offer(last, Millis(0), 0, {}).last_block;
    demand.tiles = shape.count;
    demand.tile = {.time = on_each_node([&](const Profile& own) { return tile_time(own, divided.first(), shape); }),
                   .memory_bytes = shapes->parameter_bytes + shapes->activation_bytes,
                   .input_bytes = divided.coded_bytes(divided.first(), shape.sent_bytes),
                   .output_bytes = divided.coded_bytes(last + 1, shape.back_bytes)};
    for (std::size_t node = 0; node < unlimited.nodes.size(); ++node)
      demand.tile.time[node] += divided.coding_time(node, last, shape);
    demand.merged_bytes = static_cast<Bytes>(static_cast<double>(shape.count) * shape.back_bytes);
    const auto blocks = static_cast<std::uint32_t>(divided.of_source().blocks.size());
    if (divided.first() > 0) demand.before = undivided(0, divided.first() - 1);
    if (last + 1 < blocks) demand.behind = undivided(last + 1, blocks - 1);
  }
  return demands;
}

TileLoad::Step step_along(const Cluster& cluster, const std::vector<std::size_t>& path, Millis compute, double sent_bytes,
                          double returned_bytes) {
  TileLoad::Step step{.node = path.back(), .compute = compute};
  for (std::size_t at = 0; at + 1 < path.size(); ++at) {
    const auto link = std::ranges::find_if(cluster.links, [&](const Link& each) {
      return static_cast<std::size_t>(each.from) == path[at] && static_cast<std::size_t>(each.to) == path[at + 1];
    });
    step.hops.push_back({.link = static_cast<std::size_t>(link - cluster.links.begin()),
                         .forward = std::chrono::duration<double>(sent_bytes / link->bytes_per_s),
                         .back = std::chrono::duration<double>(returned_bytes / link->back_bytes_per_s),
                         .rtt = link->rtt});
  }
  return step;
}

}  // namespace tideline
