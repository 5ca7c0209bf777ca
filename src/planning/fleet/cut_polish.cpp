#include "planning/fleet/cut_polish.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <optional>
#include <set>
#include <tuple>
#include <utility>

#include "planning/fleet/fewer_bytes.h"
#include "planning/fleet/sums.h"

namespace tideline::fleet {
namespace {

// Latencies within this factor count as equal: profiles are no more exact.
constexpr double kSameLatency = 1.02;
// A move to a faster way is weighed against the latency of up to so many other tasks.
constexpr std::size_t kWeighedTasks = 300;
// A tensor of this many times the bytes is not worth less than that part of the task's time on its server.
constexpr double kLargeTensor = 2;
constexpr double kNegligibleSaving = 0.08;

double longest_alone_s(const Cut& cut) { return coarse(std::ranges::max(cut.streams, {}, &StreamDemand::alone_s).alone_s); }

}  // namespace

CutPolish::CutPolish(const Fleet& fleet, const Demands& demands, Schedulability& test, CutOrder order, double work,
                     CancelToken cancel)
    : fleet_(fleet),
      demands_(demands),
      test_(test),
      order_(std::move(order)),
      work_limit_(test.work() + static_cast<std::uint64_t>(work)),
      cancel_(std::move(cancel)) {}

// By rising number of blocks on the gateway.
std::vector<std::vector<std::size_t>> CutPolish::by_cut(Tasks family) const {
  std::map<std::pair<std::uint32_t, std::uint32_t>, std::vector<std::size_t>> found;
  for (const std::size_t task : family) found[{demands_.cuts(task)[test_.cut(task)].blocks, test_.cut(task)}].push_back(task);
  std::vector<std::vector<std::size_t>> groups;
  groups.reserve(found.size());
  for (auto& [cut, tasks] : found) groups.push_back(std::move(tasks));
  return groups;
}

// The same cut on another server counts once.
std::size_t CutPolish::different_cuts(Tasks family) const {
  std::set<std::uint32_t> blocks;
  for (const std::size_t task : family) blocks.insert(demands_.cuts(task)[test_.cut(task)].blocks);
  return blocks.size();
}

bool CutPolish::is_extra_cut(Tasks moved, std::uint32_t cut, Tasks family) const {
  std::map<std::uint32_t, std::size_t> users;
  for (const std::size_t task : family) ++users[demands_.cuts(task)[test_.cut(task)].blocks];
  const std::vector<Cut>& cuts = demands_.cuts(moved.front());
  const bool frees_a_cut = test_.runs(moved.front()) && users[cuts[test_.cut(moved.front())].blocks] == moved.size();
  return users.size() >= kFamilyCutsMax && !frees_a_cut && !users.contains(cuts[cut].blocks);
}

bool CutPolish::try_move(Tasks tasks, std::uint32_t cut) {
  return may_go_on() && demands_.is_family_cut(tasks.front(), cut) &&
         test_.try_assign(tasks, Schedulability::Cuts(tasks.size(), cut));
}

// Each as a part of its deadline, so that urgent tasks do not pay for the latency of patient ones.
double CutPolish::sum_of_bounds(Tasks tasks) {
  double sum = 0;
  for (const std::size_t task : tasks) sum += test_.latency_bound(task) / fleet_.tasks[task].time_left();
  return coarse(sum);
}

// Of the cuts that fit, the fastest that leaves the server room, or else the one that leaves the most.
bool CutPolish::move_to_one_cut(Tasks tasks) {
  const Schedulability::Cuts before = test_.cuts_of(tasks);
  std::vector<std::uint32_t> cuts = order_(tasks.front());
  for (const std::size_t task : tasks)
    if (std::ranges::count(cuts, test_.cut(task)) == 0) cuts.push_back(test_.cut(task));
  std::optional<std::uint32_t> best;
  std::pair<double, double> least;
  for (const std::uint32_t cut : cuts) {
    if (!try_move(tasks, cut)) continue;
    const std::pair own(std::max(kRelaxedServerLoad, test_.server_load(tasks)), sum_of_bounds(tasks));
    if (!best || own < least) std::tie(best, least) = std::pair(cut, own);
  }
  test_.assign(tasks, best ? Schedulability::Cuts(tasks.size(), best) : before);
  return best.has_value();
}

// The shallow tasks take one of their cuts, and the deep ones one of theirs.
bool CutPolish::move_to_two_cuts(Tasks family) {
  const std::vector<std::vector<std::size_t>> groups = by_cut(family);
  std::vector<std::size_t> tasks;
  std::vector<std::uint32_t> used;
  for (const std::vector<std::size_t>& group : groups) {
    tasks.insert(tasks.end(), group.begin(), group.end());
    used.push_back(test_.cut(group.front()));
    if (!demands_.is_family_cut(group.front(), used.back())) return false;
  }
  for (std::size_t border = 1, shallow = 0; border < groups.size(); ++border) {
    shallow += groups[border - 1].size();
    for (std::size_t low = 0; low < border; ++low)
      for (std::size_t high = border; high < groups.size() && may_go_on(); ++high) {
        Schedulability::Cuts cuts(shallow, used[low]);
        cuts.resize(tasks.size(), used[high]);
        if (test_.try_assign(tasks, cuts)) return true;
      }
  }
  return false;
}

void CutPolish::merge_cuts(Tasks family) {
  if (different_cuts(family) <= kFamilyCutsMax || move_to_one_cut(family) || move_to_two_cuts(family)) return;
  // Two neighbours at a time.
  for (std::size_t n = 1; different_cuts(family) > kFamilyCutsMax && may_go_on();) {
    std::vector<std::vector<std::size_t>> groups = by_cut(family);
    if (n >= groups.size()) return;
    groups[n].insert(groups[n].end(), groups[n - 1].begin(), groups[n - 1].end());
    n = move_to_one_cut(groups[n]) ? 1 : n + 1;
  }
}

void CutPolish::shrink_tensors(Tasks family) {
  for (const std::vector<std::size_t>& group : by_cut(family)) {
    const std::vector<Cut>& cuts = demands_.cuts(group.front());
    const Cut& present = cuts[test_.cut(group.front())];
    if (present.blocks == 0) continue;
    const double load = demands_.server_load(present);
    const auto bytes_of = [&](const Cut& cut) { return uplink_traffic(fleet_, demands_, cut).second; };
    std::vector<std::uint32_t> smaller = order_(group.front());
    std::erase_if(smaller, [&](std::uint32_t c) {
      return kLargeTensor * bytes_of(cuts[c]) >= bytes_of(present) || cuts[c].routes.size() > present.routes.size() ||
             std::abs(demands_.server_load(cuts[c]) - load) > kNegligibleSaving * load ||
             longest_alone_s(cuts[c]) > kSameLatency * longest_alone_s(present);
    });
    std::ranges::stable_sort(smaller, {}, [&](std::uint32_t c) { return bytes_of(cuts[c]); });
    for (const std::uint32_t cut : smaller)
      if (!is_extra_cut(group, cut, family) && try_move(group, cut)) break;
  }
}

void CutPolish::undo_needless_moves(Tasks family, const std::map<std::size_t, std::uint32_t>& before) {
  const auto has_moved = [&](std::size_t task) { return !before.contains(task) || before.at(task) != test_.cut(task); };
  for (const std::size_t& task : family) {
    if (!before.contains(task) || !has_moved(task) || !may_go_on()) continue;
    const std::uint32_t old = before.at(task), now = test_.cut(task);
    const auto holder =
        std::ranges::find_if(family, [&](std::size_t other) { return test_.cut(other) == old && has_moved(other); });
    if (holder != family.end() && demands_.is_family_cut(task, std::max(old, now)) &&
        test_.try_assign(std::array{task, *holder}, {old, now}))
      continue;
    const std::vector<Cut>& cuts = demands_.cuts(task);
    if (demands_.server_load(cuts[old]) <= demands_.server_load(cuts[now]) && !is_extra_cut({&task, 1}, old, family))
      try_move({&task, 1}, old);
  }
}

void CutPolish::lower_latencies(Tasks family) {
  for (const std::vector<std::size_t>& group : by_cut(family))
    if (group.size() > 1 && may_go_on()) lower_latency(group, family);
  std::set<std::uint32_t> settled;  // cuts that an equal task could not improve on
  for (const std::size_t& task : family)
    if (may_go_on() && !settled.contains(test_.cut(task)) && !lower_latency({&task, 1}, family)) settled.insert(test_.cut(task));
}

bool CutPolish::lower_latency(Tasks moved, Tasks family) {
  const std::vector<Cut>& cuts = demands_.cuts(moved.front());
  const Schedulability::Cuts original = test_.cuts_of(moved);
  const std::uint32_t before = test_.cut(moved.front());
  const double bounds_before = sum_of_bounds(moved), load_max = std::max(kRelaxedServerLoad, test_.server_load(moved));
  std::uint32_t best = before;
  double bounds = bounds_before;
  std::vector<std::uint32_t> order = order_(moved.front());
  std::ranges::stable_sort(order, {}, [&](std::uint32_t cut) { return longest_alone_s(cuts[cut]); });
  for (const std::uint32_t cut : order) {
    const double own_s = longest_alone_s(cuts[cut]), best_s = longest_alone_s(cuts[best]);
    if (own_s > kSameLatency * best_s) break;
    const bool is_better = kSameLatency * own_s < best_s ||
                           uplink_traffic(fleet_, demands_, cuts[cut]) < uplink_traffic(fleet_, demands_, cuts[best]);
    if (!is_better || cuts[cut].routes.size() > cuts[before].routes.size() || is_extra_cut(moved, cut, family) ||
        !try_move(moved, cut))
      continue;
    // A faster machine is no gain if its queue takes the difference.
    if (test_.server_load(moved) <= load_max)
      if (const double own = sum_of_bounds(moved); own <= kSameLatency * bounds) std::tie(best, bounds) = std::pair(cut, own);
    test_.assign(moved, original);
  }
  if (best == before) return false;
  // Nor is it one if those whom it joins lose more.
  std::set<std::uint32_t> places;
  for (const std::size_t task : moved)
    each_visit(demands_.cuts(task)[best], [&](const Visit& visit) { places.insert(visit.place); });
  std::set<std::size_t> seen(moved.begin(), moved.end());
  std::vector<std::size_t> joined;
  for (const std::uint32_t place : places)
    for (const std::size_t other : test_.tasks_at(place))
      if (joined.size() < kWeighedTasks && seen.insert(other).second) joined.push_back(other);
  const double total_before = sum_of_bounds(joined) + kSameLatency * bounds_before;
  test_.assign(moved, Schedulability::Cuts(moved.size(), best));
  if (sum_of_bounds(joined) + bounds <= total_before) return true;
  test_.assign(moved, original);
  return false;
}

}  // namespace tideline::fleet
