#include "planning/fleet/useful_cuts.h"

#include <algorithm>
#include <tuple>

#include "planning/fleet/sums.h"

namespace tideline::fleet {
namespace {

// A cut may take so much more of an engine, of memory and of power than one that it replaces.
constexpr double kCutTolerance = 1.04;
// It may leave this part of the other's slack.
constexpr double kSlackTolerance = 0.85;

bool takes_about_as_much(const Demands& demands, const StreamDemand& a, const StreamDemand& b) {
  return std::ranges::all_of(a.visits, [&](const Visit& visit) {
    const auto other = std::ranges::find(b.visits, visit.place, &Visit::place);
    return other != b.visits.end() && visit.busy_s <= (demands.is_engine(visit.place) ? kCutTolerance : 1) * other->busy_s;
  });
}

bool replaces(const Demands& demands, double time_left_s, const Cut& a, const Cut& b) {
  const auto same_nodes = [](const TaskRoute& x, const TaskRoute& y) {
    return std::tie(x.source, x.gateway, x.server, x.turns, x.variant) ==
           std::tie(y.source, y.gateway, y.server, y.turns, y.variant);
  };
  const auto as_good = [&](const StreamDemand& x, const StreamDemand& y) {
    return x.alone_s <= y.alone_s + (1 - kSlackTolerance) * std::max(0.0, time_left_s - y.alone_s) &&
           takes_about_as_much(demands, x, y);
  };
  const auto as_small = [](const SegmentMemory& x, const SegmentMemory& y) {
    return x.node == y.node && static_cast<double>(x.bytes) <= kCutTolerance * static_cast<double>(y.bytes);
  };
  const auto as_frugal = [](const PowerDraw& x, const PowerDraw& y) {
    return x.node == y.node && x.watts() <= kCutTolerance * y.watts();
  };
  return std::ranges::equal(a.streams, b.streams, as_good) && std::ranges::equal(a.routes, b.routes, same_nodes) &&
         std::ranges::equal(a.memory, b.memory, as_small) && std::ranges::equal(a.power, b.power, as_frugal);
}

}  // namespace

std::vector<std::uint32_t> find_useful_cuts(const Fleet& fleet, const Demands& demands, std::size_t task) {
  const std::vector<Cut>& cuts = demands.cuts(task);
  // Small tensors first, so that they replace their neighbours.
  std::vector<std::pair<double, std::uint32_t>> order;
  for (std::uint32_t c = 0; c < cuts.size(); ++c) {
    double link_s = 0;
    each_visit(cuts[c], [&](const Visit& visit) { link_s += demands.is_engine(visit.place) ? 0 : visit.busy_s; });
    order.emplace_back(coarse(link_s), c);
  }
  std::ranges::sort(order);
  const double time_left_s = fleet.tasks[task].time_left().count() / kMsPerS / fleet.profile_margin;
  std::vector<std::uint32_t> useful;
  for (const auto& next : order)
    if (std::ranges::none_of(useful,
                             [&](std::uint32_t kept) { return replaces(demands, time_left_s, cuts[kept], cuts[next.second]); }))
      useful.push_back(next.second);
  std::ranges::sort(useful);
  return useful;
}

std::vector<double> family_signature(const Fleet& fleet, const Demands& demands, std::size_t task) {
  const FleetTask& own = fleet.tasks[task];
  std::vector<double> numbers;
  const auto add = [&](auto... values) { (numbers.push_back(static_cast<double>(values)), ...); };
  add(own.model, own.time_left().count(), demands.cuts(task).size());
  for (const Cut& cut : demands.cuts(task)) {
    for (const TaskRoute& route : cut.routes) add(route.blocks, route.server == route.gateway ? 0 : route.server + 1);
    for (StreamDemand stream : cut.streams) {
      add(stream.alone_s);
      std::ranges::sort(stream.visits, {}, &Visit::step);
      for (const Visit& visit : stream.visits) add(visit.busy_s, visit.rate_hz, demands.capacity(visit.place));
    }
    add(cut.memory.size());
    for (const PowerDraw& draw : cut.power) add(draw.watts());
  }
  return numbers;
}

}  // namespace tideline::fleet
