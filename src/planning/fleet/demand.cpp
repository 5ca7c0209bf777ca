#include "planning/fleet/demand.h"

#include <algorithm>
#include <limits>
#include <ranges>
#include <set>
#include <utility>

#include "core/codec/entropy_coded.h"
#include "core/platform/memory_ceiling.h"
#include "planning/cost/cost.h"
#include "planning/fleet/all_cores.h"
#include "planning/fleet/power_budget.h"
#include "planning/fleet/request_cost.h"
#include "planning/fleet/route_mix.h"
#include "planning/fleet/site.h"
#include "planning/fleet/sums.h"
#include "planning/fleet/task_budget.h"
#include "planning/fleet/task_variants.h"
#include "planning/fleet/useful_cuts.h"

namespace tideline::fleet {
namespace {

constexpr std::size_t kReplicasMax = 8;
// Replicas cost memory and deployment time, so more are offered only while the task keeps some place busier than this.
constexpr double kHeavyLoad = 0.5;
// Lighter tasks fill a site well enough by taking different routes.
constexpr double kMixedLoadMin = 0.05;
// Of a mix's load. A server that would only take over the last microseconds is not worth its link.
constexpr double kRemoteRouteCost = 0.005;
// The protocol's 128 and those of one TCP packet. They can be a quarter of a coded frame.
constexpr Bytes kRequestHeaderBytes = 180;
// A variant costs accuracy and a deployment, so it has to gain more than two profiles of one file differ.
constexpr double kVariantGainMin = 1.05;

std::vector<std::uint32_t> shared_feeds(const Fleet& fleet) {
  using enum FrameOrigin::Kind;
  std::map<std::tuple<FrameOrigin::Kind, std::string_view, std::size_t>, std::vector<std::size_t>> readers;
  for (std::size_t j = 0; j < fleet.tasks.size(); ++j) {
    const FrameOrigin& frames = fleet.tasks[j].frames;
    if (frames.kind == kAddress || frames.kind == kCommand || frames.kind == kCamera)
      readers[{frames.kind, frames.text, frames.kind == kCamera ? fleet.tasks[j].sources.front().node : 0}].push_back(j);
  }
  std::vector<std::uint32_t> feeds(fleet.tasks.size());
  std::uint32_t count = 0;
  for (const auto& [camera, tasks] : readers) {
    if (tasks.size() == 1) continue;
    ++count;
    for (const std::size_t task : tasks) feeds[task] = count;
  }
  return feeds;
}

// Whether requests with `a` are never longer at any place, nor in all, than `slack` times those with `b`.
bool beats(const StreamDemand& a, const StreamDemand& b, double slack) {
  if (a.alone_s > slack * b.alone_s) return false;
  auto other = b.visits.begin();
  for (const Visit& visit : a.visits) {
    while (other != b.visits.end() && other->place < visit.place) ++other;
    if (other == b.visits.end() || other->place != visit.place || slack * other->busy_s < visit.busy_s) return false;
  }
  return true;
}

// REQUIRES: neither has replicas.
bool beats(const Cut& a, const Cut& b) {
  const double slack = a.routes.front().variant.empty() && !b.routes.front().variant.empty() ? kVariantGainMin : 1;
  for (std::size_t i = 0; i < a.streams.size(); ++i)
    if (!beats(a.streams[i], b.streams[i], slack)) return false;
  for (const PowerDraw& own : a.power) {
    const auto other = std::ranges::find(b.power, own.node, &PowerDraw::node);
    if (other == b.power.end() || other->requests_w < own.requests_w) return false;
  }
  return std::ranges::all_of(a.memory, [&](const SegmentMemory& own) {
    return std::ranges::any_of(b.memory,
                               [&](const SegmentMemory& other) { return other.node == own.node && other.bytes >= own.bytes; });
  });
}

// Of equals the first stays.
void add_unless_beaten(std::vector<Cut>& cuts, Cut cut) {
  if (std::ranges::any_of(cuts, [&](const Cut& other) { return beats(other, cut); })) return;
  std::erase_if(cuts, [&](const Cut& other) { return beats(cut, other); });
  cuts.push_back(std::move(cut));
}

// Chooses routes that share a source's requests equally and end at different nodes, so that the busiest place has least to do.
class ReplicaSearch {
 public:
  // `singles`: cuts of one route each.
  ReplicaSearch(const Demands& demands, std::vector<Cut> singles) : demands_(demands), singles_(std::move(singles)) {}

  struct Found {
    TaskPlacement routes;
    double load = 0;  // of the busiest place
  };
  // Greedy, and then each replica is chosen again beside the others. Nothing: there are not so many nodes.
  std::optional<Found> find(std::size_t count) const {
    std::vector<const Cut*> chosen(count);
    double load = 0;
    for (std::size_t turn = 0; turn < 2 * count; ++turn) {
      const Cut*& slot = chosen[turn % count];
      slot = nullptr;
      std::tie(slot, load) = best_beside(chosen);
      if (slot == nullptr) return std::nullopt;
    }
    Found found{.routes = {}, .load = load};
    for (const Cut* cut : chosen) found.routes.push_back(cut->routes.front());
    std::ranges::sort(found.routes);
    return found;
  }

 private:
  // Of those that leave the same load, the fastest. `others` has null for open slots.
  std::pair<const Cut*, double> best_beside(const std::vector<const Cut*>& others) const {
    const auto load_of = [&](const Visit& visit) { return demands_.load_of(visit) / static_cast<double>(others.size()); };
    // A power budget counts as one more place. The replicas share one decoder.
    const auto watts_of = [&](const PowerDraw& draw) { return draw.requests_w / static_cast<double>(others.size()); };
    std::map<std::uint32_t, double> loads, watts;
    const auto load_with = [&](const PowerDraw& draw) {
      return (watts[draw.node] + watts_of(draw) + draw.decoding_w) / demands_.capacity_w(draw.node);
    };
    std::set<std::size_t> taken;
    double before = 0;
    for (const Cut* other : others) {
      if (other == nullptr) continue;
      taken.insert(other->routes.front().server);
      for (const Visit& visit : other->streams.front().visits) before = std::max(before, loads[visit.place] += load_of(visit));
      for (const PowerDraw& draw : other->power) {
        before = std::max(before, load_with(draw));
        watts[draw.node] += watts_of(draw);
      }
    }
    const Cut* best = nullptr;
    std::pair least(std::numeric_limits<double>::infinity(), 0.0);
    for (const Cut& cut : singles_) {
      if (taken.contains(cut.routes.front().server)) continue;
      std::pair own(before, cut.streams.front().alone_s);
      for (const Visit& visit : cut.streams.front().visits) own.first = std::max(own.first, loads[visit.place] + load_of(visit));
      for (const PowerDraw& draw : cut.power) own.first = std::max(own.first, load_with(draw));
      if (own < least) std::tie(best, least) = std::pair(&cut, own);
    }
    return {best, least.first};
  }

  const Demands& demands_;
  const std::vector<Cut> singles_;
};

}  // namespace

Demands::Demands(const Fleet& fleet, const FleetProfiles& profiles)
    : fleet_(fleet), profiles_(profiles), feed_of_(shared_feeds(fleet)) {
  for (std::size_t node = 0; node < fleet.cluster.nodes.size(); ++node) {
    workers_.push_back(workers_of(fleet, profiles, node));
    capacity_w_.push_back(has_power_budget(fleet, node) ? watts_for_tasks(fleet, node) : std::numeric_limits<double>::infinity());
  }
  if (has_tiled_tasks(fleet)) reserved_.emplace(fleet);
  kind_of_.resize(fleet.tasks.size());
  for (std::size_t task = 0; task < fleet.tasks.size(); ++task) update(task);
}

void Demands::update(std::size_t task) {
  const FleetTask& own = fleet_.tasks[task];
  const bool has_no_cuts = own.tiled || !own.may_cut() || (reserved_ && reserved_->conflict(own, {}));
  const bool follows_tiles = reserved_ && reserved_->tiled_first_of(own) != nullptr;
  const auto [entry, is_new] =
      kind_numbers_.try_emplace({kind_of(own), has_no_cuts, follows_tiles, feed(task)}, static_cast<std::uint32_t>(cuts_.size()));
  kind_of_[task] = entry->second;
  if (!is_new) return;
  cuts_.push_back(has_no_cuts ? std::vector<Cut>() : cuts_in_time(own));
  const auto [found, is_first] =
      family_numbers_.try_emplace(family_signature(fleet_, *this, task), static_cast<std::uint32_t>(families_.size()));
  family_of_.push_back(found->second);
  if (is_first) families_.push_back({.cuts = cuts(task).size(), .useful = find_useful_cuts(fleet_, *this, task)});
}

// Several sources take their paths of the same rank and the same cut: all combinations would be too many.
void Demands::add_cuts(const FleetTask& task, const std::string& variant, bool is_exclusive, std::vector<Cut>& cuts) {
  const FleetTask own = on_route(fleet_, task, {.variant = variant});
  std::vector<std::vector<SitePath>> paths;
  std::size_t ranks = 0;
  for (std::size_t i = 0; i < task.sources.size(); ++i) {
    if (paths.emplace_back(measured_paths_of(fleet_, profiles_, own, i)).empty()) return;
    ranks = std::max(ranks, paths.back().size());
  }
  const std::uint32_t count = block_count(profiles_, own, paths.front().front());
  const auto is_in_time = [&](const StreamDemand& stream) {
    return kMsPerS * stream.alone_s <= task.time_left().count() * (1 + kRounding) &&
           (is_exclusive || std::ranges::none_of(stream.visits, &Visit::is_exclusive));
  };
  // A bottleneck is of use only at its own cut.
  const auto coded = std::ranges::find_if(
      task.lossy.options, [&](const LossyOption& option) { return option.variant == variant && option.codec == kRangeCodec; });
  for (std::size_t rank = 0; rank < ranks; ++rank)
    for (std::uint32_t k = kept_blocks(profiles_, own); k <= count; ++k) {
      if (coded != task.lossy.options.end() && k != coded->cut) continue;
      TaskPlacement routes;
      for (std::size_t i = 0; i < paths.size(); ++i)
        if (const auto route = route_on(profiles_, own, i, paths[i][rank % paths[i].size()], k, count))
          routes.emplace_back(*route).variant = variant;
      if (routes.size() < paths.size()) continue;
      if (auto each = cut(task, std::move(routes)); each && std::ranges::all_of(each->streams, is_in_time))
        add_unless_beaten(cuts, std::move(*each));
    }
}

std::vector<Cut> Demands::cuts_in_time(const FleetTask& task) {
  std::vector<Cut> cuts;
  // Only a task that has no other way takes all workers of a node.
  for (const bool is_exclusive : {false, true})
    if (cuts.empty())
      for (const std::size_t model : route_models_of(fleet_, profiles_, task))
        add_cuts(task, model == task.model ? "" : fleet_.models[model].variant, is_exclusive, cuts);
  if (!replicas_conflict(task).empty()) return cuts;
  if (task.max_loss)
    add_mixes(task, cuts);
  else
    add_replicas(task, cuts);
  return cuts;
}

double Demands::server_load(const Cut& cut) const {
  double load = 0;
  for (std::size_t r = 0; r < cut.routes.size(); ++r)
    for (const Visit& visit : cut.streams[r].visits)
      if (visit.place == cut.routes[r].server && visit.place != cut.routes[r].gateway) load += load_of(visit);
  return coarse(load);
}

double Demands::peak_load(const Cut& cut) const {
  std::map<std::uint32_t, double> loads;
  double peak = 0;
  for (const StreamDemand& stream : cut.streams)
    for (const Visit& visit : stream.visits) peak = std::max(peak, loads[visit.place] += load_of(visit));
  for (const PowerDraw& draw : cut.power) peak = std::max(peak, draw.watts() / capacity_w(draw.node));
  return peak;
}

void Demands::add_mixes(const FleetTask& task, std::vector<Cut>& cuts) {
  std::vector<TaskRoute> routes;
  for (const Cut& single : cuts) {
    if (peak_load(single) < kMixedLoadMin) return;
    // Such a route adds a frame or two a second, and any jitter makes it late, along with the results behind it.
    const auto is_long_upload = [&](const Visit& visit) {
      return visit.place >= up(0) && kMsPerS * visit.busy_s > task.time_left().count() / 2;
    };
    if (std::ranges::none_of(single.streams.front().visits, is_long_upload)) routes.push_back(single.routes.front());
  }
  const auto peak_of = [&](const TaskPlacement& mix) {
    const std::optional<Cut> mixed = cut(task, mix);
    const auto remote = std::ranges::count_if(mix, [](const TaskRoute& route) { return route.server != route.gateway; });
    return mixed ? peak_load(*mixed) * (1 + kRemoteRouteCost * static_cast<double>(remote))
                 : std::numeric_limits<double>::infinity();
  };
  for (TaskPlacement& mix : route_mixes(routes, peak_of)) cuts.push_back(*cut(task, std::move(mix)));
}

void Demands::add_replicas(const FleetTask& task, std::vector<Cut>& cuts) {
  const ReplicaSearch search(*this, cuts);
  double least = std::numeric_limits<double>::infinity();
  for (std::size_t count = 1; count <= kReplicasMax && least > kHeavyLoad; ++count) {
    auto found = search.find(count);
    if (!found) return;
    // The same load in other roundings is no gain.
    if (found->load >= least * (1 - kRounding)) continue;
    least = found->load;
    if (count == 1) continue;
    if (auto replicas = cut(task, std::move(found->routes))) cuts.push_back(std::move(*replicas));
  }
}

std::optional<std::uint32_t> Demands::with_routes(std::size_t task, const TaskPlacement& routes) {
  std::vector<Cut>& cuts = cuts_[kind_of_[task]];
  for (std::uint32_t c = 0; c < cuts.size(); ++c)
    if (cuts[c].routes == routes) return c;
  const FleetTask& own = fleet_.tasks[task];
  if (own.tiled || !own.may_cut() || !is_valid(fleet_, profiles_, own, routes)) return std::nullopt;
  std::optional<Cut> added = cut(own, routes);
  if (!added) return std::nullopt;
  cuts.push_back(std::move(*added));
  return static_cast<std::uint32_t>(cuts.size() - 1);
}

std::optional<Cut> Demands::cut(const FleetTask& task, TaskPlacement routes) {
  if (reserved_ && reserved_->conflict(task, routes)) return std::nullopt;
  Cut result{.blocks = routes.front().blocks, .streams = {}, .routes = std::move(routes)};
  for (const TaskRoute& route : result.routes) {
    const std::optional<RouteDemand>& known = demand_on(task, route);
    if (!known) return std::nullopt;
    result.memory.insert(result.memory.end(), known->memory.begin(), known->memory.end());
    const std::size_t uplink = link_between(fleet_.cluster, route.gateway, route.server);
    const double rate_hz = rate_on(task, result.routes, route);
    // A gateway and its uplink have room for the task's full rate: a share may grow at the cost of another's.
    for (Visit& visit : result.streams.emplace_back(known->stream).visits) {
      const bool is_gateways = visit.place == route.gateway || (!is_engine(visit.place) && link_of(visit.place) == uplink);
      visit.rate_hz = is_gateways ? task.rate_hz / spacing_of(result.routes, route) : rate_hz;
      if (visit.is_exclusive) visit.rate_hz *= capacity(visit.place);
      if (uplink != SitePath::kNoLink && visit.place == up(uplink)) visit.busy_s *= sparse_factor(task, route, rate_hz);
    }
  }
  std::ranges::sort(result.memory);
  result.memory.erase(std::unique(result.memory.begin(), result.memory.end()), result.memory.end());
  std::map<std::uint32_t, Bytes> used;
  for (const SegmentMemory& segment : result.memory)
    if ((used[segment.node] += segment.bytes) > usable_memory(*fleet_.cluster.nodes[segment.node].memory_bytes))
      return std::nullopt;
  if (!fleet_.power_budget_w.empty()) result.power = power_on(task, result.routes);
  return result;
}

std::vector<PowerDraw> Demands::power_on(const FleetTask& task, const TaskPlacement& routes) {
  std::map<std::uint32_t, PowerDraw> draws;
  for (const TaskRoute& route : routes)
    for (const auto& [node, joules] : demand_on(task, route)->joules)
      draws[node].requests_w += rate_on(task, routes, route) * joules;
  for (const auto& [node, cores] : task.camera.decoding)
    if (has_power_budget(fleet_, node))
      draws[static_cast<std::uint32_t>(node)].decoding_w +=
          joules_above_idle(fleet_, {.power = fleet_.cluster.nodes[node].power, .busy_ms = kMsPerS * cores});
  std::vector<PowerDraw> power;
  for (const auto& [node, draw] : draws)
    if (draw.watts() > 0) power.emplace_back(draw).node = node;
  return power;
}

const std::optional<Demands::RouteDemand>& Demands::demand_on(const FleetTask& task, TaskRoute route) {
  route.turns = 1;
  const std::string codec = option_at(task, route.variant, route.blocks) != nullptr ? codec_key(task) : task.codec;
  const auto [entry, is_new] =
      known_.try_emplace({task.model, task.camera.format, task.sources[route.source].node, route, codec, task.tolerance,
                          video_bytes(task), may_take_all_cores(fleet_, profiles_, task, route) ? task.time_left() : Millis(0)});
  if (!is_new) return entry->second;
  const auto estimated = estimate_alone(fleet_, profiles_, task, route);
  if (!estimated) return entry->second;
  RouteDemand demand{.stream = {.alone_s = estimated->latency.count() / kMsPerS, .visits = {}}, .memory = {}};
  std::vector<Visit>& visits = demand.stream.visits;
  const auto add = [&](std::uint32_t place, double busy_s) {
    if (busy_s > 0)
      visits.push_back({.place = place,
                        .busy_s = busy_s,
                        .step = static_cast<std::uint32_t>(visits.size()),
                        .is_exclusive = estimated->takes_all_cores && capacity(place) > 1});
  };
  const std::vector<Link>& links = fleet_.cluster.links;
  for (const StageEstimate& stage : estimated->stages) {
    if (stage.has_segment) {
      const auto node =
          static_cast<std::uint32_t>(stage.node == fleet_.cluster.nodes[route.gateway].name ? route.gateway : route.server);
      // Video can be most of a gateway's work.
      const Millis coding = task.max_loss ? stage.decode + stage.encode : Millis(0);
      add(node, with_handling_ms((stage.compute + coding).count()) / kMsPerS);
      if (fleet_.cluster.nodes[node].memory_bytes) {
        const auto segment = segments_.try_emplace({on_route(fleet_, task, route).model, stage.first_block, stage.last_block},
                                                   static_cast<std::uint32_t>(segments_.size()));
        demand.memory.push_back({.node = node, .segment = segment.first->second, .bytes = stage.memory_bytes});
      }
    }
    const Bytes headers = task.max_loss ? kRequestHeaderBytes : 0;
    // A cut behind a detector's boxes is empty if the sample has no object. Its requests still cross the link.
    for (const HopEstimate& hop : estimated->hops)
      if (hop.at == stage.at)
        add(up(hop.link), static_cast<double>(std::max<Bytes>(hop.bytes + headers, 1)) / links[hop.link].bytes_per_s);
  }
  for (const HopEstimate& hop : std::views::reverse(estimated->hops))
    add(back(hop.link), static_cast<double>(hop.result_bytes) / links[hop.link].back_bytes_per_s);
  std::ranges::sort(visits, {}, &Visit::place);
  // As for the visits, no request is expected to exit early.
  const Bill& bill = estimated->to_the_end ? *estimated->to_the_end : estimated->bill;
  std::vector nodes{task.sources[route.source].node, route.gateway, route.server};
  nodes.erase(std::unique(nodes.begin(), nodes.end()), nodes.end());
  for (std::size_t i = 0; i < nodes.size(); ++i)
    if (has_power_budget(fleet_, nodes[i]))
      demand.joules[static_cast<std::uint32_t>(nodes[i])] += joules_above_idle(fleet_, bill.nodes[i]);
  entry->second = std::move(demand);
  return entry->second;
}

}  // namespace tideline::fleet
