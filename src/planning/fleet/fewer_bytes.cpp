#include "planning/fleet/fewer_bytes.h"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>
#include <vector>

#include "planning/fleet/plan_fleet.h"
#include "planning/fleet/schedulability.h"
#include "planning/fleet/sums.h"
#include "planning/fleet/task_budget.h"

namespace tideline::fleet {
namespace {

// The part of its deadline up to which a task spends time to save bytes.
constexpr double kDeadlineUseMax = 0.75;
// The load up to which it fills its gateway for that. It is high, because whole frames take many times the bytes of video.
constexpr double kGatewayLoadMax = 0.9;
// The same if all tasks with a budget ran their models there.
constexpr double kLocalModelsLoadMax = 0.75;

class ByteSaver {
 public:
  ByteSaver(const Fleet& fleet, const FleetProfiles& profiles)
      : fleet_(fleet), demands_(fleet, profiles), test_(fleet, demands_) {}

  bool improve(Placement& placement) {
    std::vector<std::size_t> running;
    for (std::size_t j = 0; j < placement.size(); ++j) {
      const std::optional<TaskPlacement>& routes = placement[j];
      if (!routes) continue;
      const std::optional<std::uint32_t> cut = demands_.with_routes(j, *routes);
      if (!cut) return false;
      test_.add(j, *cut);
      running.push_back(j);
      if (fleet_.tasks[j].max_loss) ++budgeted_at_[routes->front().gateway];
    }
    // Encoding saves the most bytes for a gateway's time, so tasks with a budget go first. The order of the file decides nothing.
    std::ranges::sort(running, {}, [&](std::size_t j) {
      return std::tuple(!fleet_.tasks[j].max_loss, -fleet_.tasks[j].priority, fleet_.tasks[j].name);
    });
    std::set<std::pair<std::uint32_t, std::uint32_t>> settled;  // the kinds and cuts of tasks that could not move
    bool has_moved = false;
    for (const std::size_t j : running) {
      const std::pair way(demands_.kind(j), test_.cut(j));
      if (settled.contains(way)) continue;
      if (move(j)) {
        placement[j] = demands_.cuts(j)[test_.cut(j)].routes;
        has_moved = true;
      } else {
        settled.insert(way);
      }
    }
    return has_moved;
  }

 private:
  bool move(std::size_t task) {
    const std::vector<Cut>& cuts = demands_.cuts(task);
    const std::uint32_t before = test_.cut(task);
    const double bytes_before = uplink_traffic(fleet_, demands_, cuts[before]).first;
    // Of ways with equal bytes, the original model goes before a variant, and then the fastest.
    std::set<std::tuple<double, bool, double, std::uint32_t>> smaller;
    for (std::uint32_t c = 0; c < cuts.size(); ++c) {
      const Cut& cut = cuts[c];
      const double bytes = uplink_traffic(fleet_, demands_, cut).first;
      if (bytes < bytes_before && cut.routes.size() <= cuts[before].routes.size() && is_fair(task, cut))
        smaller.emplace(bytes, !cut.routes.front().variant.empty(), coarse(cut.streams.front().alone_s), c);
    }
    if (smaller.empty()) return false;
    test_.remove(task);
    for (const auto& way : smaller) {
      const std::uint32_t cut = std::get<std::uint32_t>(way);
      if (!may_have_room(task, cuts[cut]) || !test_.try_add(task, cut)) continue;
      if (has_room(task)) return true;
      test_.remove(task);
    }
    test_.add(task, before);
    return false;
  }

  // A way without a lossy codec saves its bytes by running the model on the gateway. It counts only if all tasks with a budget
  // there could do the same, because otherwise the first one would take the time in which the others could encode.
  bool is_fair(std::size_t task, const Cut& cut) {
    const auto is_coded = [&](const TaskRoute& route) {
      return option_at(fleet_.tasks[task], route.variant, route.blocks) != nullptr;
    };
    if (!fleet_.tasks[task].max_loss || std::ranges::all_of(cut.routes, is_coded)) return true;
    return gateway_load(cut) * budgeted_at_[cut.routes.front().gateway] <= kLocalModelsLoadMax;
  }

  // What it adds to the gateway of its first route.
  double gateway_load(const Cut& cut) const {
    const auto gateway = static_cast<std::uint32_t>(cut.routes.front().gateway);
    double load = 0;
    for (const StreamDemand& stream : cut.streams)
      for (const Visit& visit : stream.visits)
        if (visit.place == gateway) load += visit.busy_s * visit.rate_hz / demands_.capacity(gateway);
    return load;
  }

  // Spares the admission test most cuts of a full gateway. REQUIRES: the task does not run.
  bool may_have_room(std::size_t task, const Cut& cut) {
    return test_.load(static_cast<std::uint32_t>(cut.routes.front().gateway)) + gateway_load(cut) <= kGatewayLoadMax &&
           Millis(kMsPerS * cut.streams.front().alone_s) <= kDeadlineUseMax * fleet_.tasks[task].time_left();
  }

  // REQUIRES: it runs.
  bool has_room(std::size_t task) {
    const auto has_idle_time = [&](const TaskRoute& route) {
      return test_.load(static_cast<std::uint32_t>(route.gateway)) <= kGatewayLoadMax;
    };
    return std::ranges::all_of(demands_.cuts(task)[test_.cut(task)].routes, has_idle_time) &&
           test_.latency_bound(task) <= kDeadlineUseMax * fleet_.tasks[task].time_left();
  }

  const Fleet& fleet_;
  Demands demands_;
  Schedulability test_;
  std::map<std::size_t, int> budgeted_at_;  // running tasks with a budget, by gateway
};

}  // namespace

std::pair<double, double> uplink_traffic(const Fleet& fleet, const Demands& demands, const Cut& cut) {
  double metered = 0, all = 0;
  for (const StreamDemand& stream : cut.streams)
    for (const Visit& visit : stream.visits) {
      if (demands.is_engine(visit.place) || visit.place != demands.up(demands.link_of(visit.place))) continue;
      const Link& link = fleet.cluster.links[demands.link_of(visit.place)];
      const double bytes_per_s = visit.busy_s * visit.rate_hz * link.bytes_per_s;
      all += bytes_per_s;
      if (link.metered) metered += bytes_per_s;
    }
  return {coarse(metered), coarse(all)};
}

bool move_to_fewer_bytes(const Fleet& fleet, const FleetProfiles& profiles, std::string_view policy, Placement& placement) {
  if (!searches_freely(policy)) return false;
  if (std::ranges::none_of(fleet.cluster.links, &Link::metered)) return false;
  return ByteSaver(fleet, profiles).improve(placement);
}

}  // namespace tideline::fleet
