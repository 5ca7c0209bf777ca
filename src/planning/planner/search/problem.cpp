#include "planning/planner/search/problem.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "core/platform/memory_ceiling.h"

namespace tideline {
namespace {

void set_times(const CostInput& cost, Problem& problem) {
  const std::size_t m = problem.nodes;
  const std::size_t n = problem.blocks;
  problem.time.resize(n * m);
  problem.start.resize((n + 1) * m);
  problem.end.resize((n + 1) * m);
  for (std::size_t node = 0; node < m; ++node) {
    const Profile& profile = *cost.profiles[problem.node_ids[node]];
    const double slowdown = cost.cluster->nodes[problem.node_ids[node]].slowdown;
    for (std::size_t cut = 0; cut <= n; ++cut) {
      problem.start[cut * m + node] = slowdown * (profile.segment_overhead + profile.cuts[cut].start).count();
      problem.end[cut * m + node] = slowdown * profile.cuts[cut].end.count();
      if (cut < n) problem.time[cut * m + node] = slowdown * profile.blocks[cut].time.count();
    }
  }
}

// At a gate a segment ends and another begins on every node, so both belong to the blocks beside it, as the head does.
void add_gates(const CostInput& cost, Counted counted, Problem& problem) {
  const std::size_t m = problem.nodes;
  const std::size_t n = problem.blocks;
  const bool is_mean = counted == Counted::kMean;
  if (is_mean) problem.underway = underway_of(*cost.profiles[0]);
  for (std::size_t node = 0; node < m; ++node) {
    const Profile& profile = *cost.profiles[problem.node_ids[node]];
    const double slowdown = cost.cluster->nodes[problem.node_ids[node]].slowdown;
    for (std::uint32_t block = 0; is_mean && block < n; ++block) {
      const double share = share_running(profile, block);
      problem.time[block * m + node] *= share;
      problem.start[block * m + node] *= share;
      problem.end[(block + 1) * m + node] *= share;
    }
    for (std::size_t gate = 0; gate < profile.gates.size(); ++gate) {
      const std::size_t block = profile.gates[gate].block();
      const std::size_t cut = profile.gates[gate].after;
      problem.time[block * m + node] += slowdown * profile.gates[gate].head.count() * (is_mean ? share_asking(profile, gate) : 1);
      if (cut == 0 || cut == n) continue;
      problem.time[block * m + node] += std::exchange(problem.end[cut * m + node], 0);
      problem.time[cut * m + node] += std::exchange(problem.start[cut * m + node], 0);
    }
  }
}

void set_memory(const CostInput& cost, Problem& problem) {
  const std::vector<Node>& nodes = cost.cluster->nodes;
  if (std::none_of(nodes.begin(), nodes.end(), [](const Node& node) { return node.memory_bytes.has_value(); })) return;
  for (const std::uint32_t id : problem.node_ids) {
    const std::optional<Bytes>& memory = nodes[id].memory_bytes;
    problem.memory.push_back(memory ? std::optional(usable_memory(*memory)) : std::nullopt);
    problem.profiles.push_back(cost.profiles[id]);
  }
}

// The least time from each place to one of the node, and home. Places are a tree: the values of the children settle a place, then
// those of the parents.
void set_home(const Cluster& cluster, const std::string& wanted, Problem& problem) {
  const std::size_t places = problem.places.size();
  problem.home_ms.assign(places, kNever);
  problem.answer_at.assign(places, 0);
  std::vector<double> receipt_ms(places, 0);
  const auto offer = [&](std::size_t place, double ms, std::uint32_t answer_at) {
    if (ms >= problem.home_ms[place]) return;
    problem.home_ms[place] = ms;
    problem.answer_at[place] = answer_at;
  };
  for (std::uint32_t place = 0; place < places; ++place) {
    if (place > 0) receipt_ms[place] = receipt_ms[problem.places[place].parent] + problem.moves[place].back.ms;
    if (cluster.nodes[problem.node_ids[problem.node(place)]].name == wanted) offer(place, receipt_ms[place], place);
  }
  const std::size_t n = problem.blocks;
  for (std::size_t place = places; place-- > 1;)
    offer(problem.places[place].parent, problem.home_ms[place] + problem.up(place, n), problem.answer_at[place]);
  for (std::size_t place = 1; place < places; ++place) {
    const std::uint32_t parent = problem.places[place].parent;
    offer(place, problem.home_ms[parent] + problem.back(place, n), problem.answer_at[parent]);
  }
}

// Numbers the nodes by their first place, so that on a chain place j is node j, whatever the order of the file.
void renumber(std::size_t cluster_nodes, Problem& problem) {
  constexpr std::uint32_t kUnnumbered = 0xffffffffu;
  std::vector<std::uint32_t> number(cluster_nodes, kUnnumbered);
  for (Place& place : problem.places) {
    std::uint32_t& known = number[static_cast<std::size_t>(place.node)];
    if (known == kUnnumbered) {
      known = static_cast<std::uint32_t>(problem.node_ids.size());
      problem.node_ids.push_back(static_cast<std::uint32_t>(place.node));
    }
    place.node = NodeId{known};
  }
  problem.nodes = problem.node_ids.size();
}

}  // namespace

bool Problem::is_chain() const {
  for (std::size_t place = 1; place < places.size(); ++place)
    if (places[place].parent + 1 != place) return false;
  return true;
}

Result<Problem> make_problem(const PlanRequest& request, Counted counted) {
  const CostInput& cost = request.cost;
  const Cluster& cluster = *cost.cluster;
  TIDELINE_TRY(Routes routes, routes_of(cluster));
  const std::vector<CutProfile>& cuts = cost.profiles[0]->cuts;
  Problem problem{.blocks = cost.profiles[0]->blocks.size(), .places = std::move(routes.places)};
  renumber(cluster.nodes.size(), problem);
  for (const CutProfile& cut : cuts) problem.cut_bytes.push_back(static_cast<double>(cut.bytes));
  problem.result_bytes = cost.result_to == ResultTo::kNowhere ? 0 : problem.cut_bytes.back();
  problem.moves.resize(problem.places.size());
  for (std::size_t place = 1; place < problem.places.size(); ++place) {
    const Link& link = cluster.links[problem.places[place].link];
    problem.moves[place] = {.up = move_cost(link.bytes_per_s, link.rtt, cost.hop_overhead),
                            .back = move_cost(link.back_bytes_per_s, link.rtt, cost.hop_overhead)};
  }
  set_times(cost, problem);
  if (!cost.profiles[0]->gates.empty()) add_gates(cost, counted, problem);
  set_memory(cost, problem);
  if (cost.result_to.is_node()) set_home(cluster, cost.result_to.place, problem);
  problem.may_come_back = request.walks == Walks::kAny;
  return problem;
}

Problem make_problem(const Table& table) {
  const std::size_t m = table.devices.size();
  Problem problem{.blocks = table.op_names.size(), .nodes = m};
  problem.result_bytes = table.result_bytes;
  problem.may_come_back = false;
  problem.moves.resize(m);
  for (std::uint32_t j = 0; j < m; ++j) {
    problem.node_ids.push_back(j);
    problem.places.push_back({.node = NodeId{j}, .parent = j == 0 ? 0 : j - 1, .link = j == 0 ? 0 : j - 1, .depth = j});
    if (j == 0) continue;
    const MoveCost move = move_cost(table.links[j - 1].bytes_per_s, Millis{table.links[j - 1].rtt_ms}, Millis{0});
    problem.moves[j] = {.up = move, .back = move};
  }
  problem.cut_bytes.reserve(problem.blocks + 1);
  problem.cut_bytes.push_back(table.input_bytes);
  problem.time.resize(problem.blocks * m);
  double* to = problem.time.data();
  for (const std::uint32_t op : table.order) {
    problem.cut_bytes.push_back(table.output_bytes[op]);
    const double* const from = &table.runtime_ms[std::size_t{op} * m];
    to = std::copy(from, from + m, to);
  }
  if (table.is_chain) return problem;
  std::vector<std::uint32_t> position(table.op_count());
  for (std::uint32_t i = 0; i < table.op_count(); ++i) position[table.order[i]] = i;
  problem.edges.emplace();
  for (const auto& [from, to_op] : table.edges) problem.edges->emplace_back(position[from], position[to_op]);
  std::sort(problem.edges->begin(), problem.edges->end());
  return problem;
}

SegmentTimes::SegmentTimes(const Problem& problem) : problem_(problem) {
  for (std::size_t node = 0; node < problem.nodes; ++node) {
    before_.push_back(0);
    for (std::size_t block = 0; block < problem.blocks; ++block)
      before_.push_back(before_.back() + problem.time[block * problem.nodes + node]);
  }
}

// The smallest segment is the smallest difference between a later and an earlier sum: one pass for each node.
bool is_additive(const Problem& problem) {
  if (problem.start.empty()) return true;
  for (std::size_t node = 0; node < problem.nodes; ++node) {
    double most_before = -std::numeric_limits<double>::infinity();
    double before = 0;
    for (std::size_t cut = 1; cut <= problem.blocks; ++cut) {
      most_before = std::max(most_before, before - problem.start_ms(cut - 1, node));
      before += problem.time[(cut - 1) * problem.nodes + node];
      if (before + problem.end_ms(cut, node) < most_before) return false;
    }
  }
  return true;
}

bool fits_memory(const Problem& problem, std::span<const std::uint32_t> places) {
  if (problem.memory.empty()) return true;
  std::vector<Bytes> needs(problem.nodes, 0);
  for (std::size_t first = 0; first < places.size();) {
    std::size_t last = first;
    while (last + 1 < places.size() && places[last + 1] == places[first]) ++last;
    const std::size_t node = problem.node(places[first]);
    needs[node] +=
        segment_memory_bytes(*problem.profiles[node], static_cast<std::uint32_t>(first), static_cast<std::uint32_t>(last));
    first = last + 1;
  }
  for (std::size_t node = 0; node < problem.nodes; ++node)
    if (problem.memory[node] && needs[node] > *problem.memory[node]) return false;
  return true;
}

PlacedRoute route_of(const std::vector<Place>& places, std::span<const std::uint32_t> place_of_block,
                     std::optional<std::uint32_t> answer_at) {
  PlacedRoute route{.positions = {0}};
  const auto go_to = [&](std::uint32_t target) {
    const std::vector<std::uint32_t> way = places_between(places, route.positions.back(), target);
    route.positions.insert(route.positions.end(), way.begin(), way.end());
  };
  for (const std::uint32_t place : place_of_block) {
    go_to(place);
    route.position_of_block.push_back(static_cast<std::uint32_t>(route.positions.size() - 1));
  }
  if (answer_at) go_to(*answer_at);
  go_to(0);
  return route;
}

}  // namespace tideline
