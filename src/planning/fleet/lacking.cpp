#include "planning/fleet/lacking.h"

#include <algorithm>
#include <cmath>

#include <fmt/format.h>

#include "planning/fleet/site.h"
#include "planning/fleet/site_schedule.h"
#include "planning/fleet/sums.h"

namespace tideline::fleet {
namespace {

// So many times as fast as it is a single part is tried, and all together.
constexpr double kOneMost = 4;
constexpr double kAllMost = 64;
constexpr double kNear = 1.01;
// On larger sites every try takes long.
constexpr std::size_t kExactMost = 1000;
constexpr std::size_t kKindsMost = 50;

// With the three digits that people see, so that what they read is enough.
double rounded(double value, bool up) {
  if (value <= 0) return 0;
  const double step = std::pow(10, std::floor(std::log10(value)) - 2);
  return step * (up ? std::ceil(value / step) : std::floor(value / step));
}

}  // namespace

Lacking::Lacking(const Fleet& fleet, const FleetProfiles& profiles, const Demands& demands, InTime& now, LetIn& steps)
    : fleet_(fleet), profiles_(profiles), demands_(demands), now_(now), steps_(steps) {}

const Refusal& Lacking::of(std::size_t task) {
  const auto [entry, is_new] = known_.try_emplace(demands_.kind(task));
  if (is_new) entry->second = find(task);
  return entry->second;
}

std::vector<Lacking::Part> Lacking::parts_of(std::size_t task) const {
  std::vector<Part> parts;
  const bool is_large = fleet_.tasks.size() > kExactMost;
  const auto add = [&](const Part& part) {
    const Node& from =
        fleet_.cluster.nodes[part.is_link ? static_cast<std::size_t>(fleet_.cluster.links[part.index].from) : part.index];
    if (is_large && from.tier != Tier::kEdge) return;
    if (std::none_of(parts.begin(), parts.end(),
                     [&](const Part& each) { return each.is_link == part.is_link && each.index == part.index; }))
      parts.push_back(part);
  };
  for (const Cut& cut : demands_.cuts(task))
    for (const StreamDemand& stream : cut.streams)
      for (const Visit& visit : stream.visits)
        demands_.is_engine(visit.place) ? add({false, visit.place}) : add({true, demands_.link_of(visit.place)});
  return parts;
}

std::optional<std::uint32_t> Lacking::try_with(std::size_t task, const std::vector<Part>& parts) {
  const auto set = [&](bool is_tried) {
    for (const Part& part : parts) {
      if (part.times == 1) continue;
      const double times = is_tried ? part.times : 1;
      now_.set_speed(part.is_link ? demands_.up(part.index) : static_cast<std::uint32_t>(part.index), times);
      if (part.is_link) now_.set_speed(demands_.back(part.index), times);
    }
  };
  set(true);
  std::optional<std::uint32_t> blocks;
  if (steps_.one(task)) {
    blocks = demands_.cuts(task)[now_.cut(task)].blocks;
    now_.remove(task);
  }
  set(false);
  return blocks;
}

double Lacking::least(std::size_t task, std::vector<Part> parts, std::size_t which, double most) {
  double low = 1;
  while (most > low * kNear) {
    parts[which].times = std::sqrt(low * most);
    (try_with(task, parts) ? most : low) = parts[which].times;
  }
  return most;
}

Refusal Lacking::find(std::size_t task) {
  if (demands_.cuts(task).empty())
    return {.why = "no cut meets its deadline from all of its sources, even without other tasks", .needs = {}};
  std::vector<Part> parts = parts_of(task);
  if (fleet_.tasks.size() > kExactMost) {
    if (known_.size() <= kKindsMost)
      for (const double times : {1.25, 2.0, kOneMost})
        for (Part& part : parts) {
          part.times = times;
          if (const auto blocks = try_with(task, {part})) return say(task, {part}, *blocks);
          part.times = 1;
        }
    return {.why = "not enough capacity left on its gateway, uplink or cloud node", .needs = {}};
  }
  std::size_t best = parts.size();
  double best_times = kOneMost;
  for (std::size_t n = 0; n < parts.size(); ++n) {
    parts[n].times = best_times;
    if (try_with(task, parts)) {
      best_times = least(task, parts, n, best_times);
      best = n;
    }
    parts[n].times = 1;
  }
  if (best < parts.size()) {
    parts[best].times = best_times;
    return say(task, parts, *try_with(task, parts));
  }
  if (std::optional<Refusal> refusal = with_more_time(task)) return std::move(*refusal);
  double all_times = 0;
  for (double times = 2; times <= kAllMost && all_times == 0; times *= 2) {
    for (Part& part : parts) part.times = times;
    if (try_with(task, parts)) all_times = times;
  }
  if (all_times == 0) return {.why = "not enough capacity left, even on a much faster site", .needs = {}};
  // Of those that must grow, as little as the others leave.
  for (std::size_t n = 0; n < parts.size(); ++n) {
    std::vector<Part> without = parts;
    without[n].times = 1;
    parts[n].times = try_with(task, without) ? 1 : least(task, parts, n, parts[n].times);
  }
  return say(task, parts, *try_with(task, parts));
}

// In time later, and nobody else late.
std::optional<Refusal> Lacking::with_more_time(std::size_t task) {
  const Millis deadline = fleet_.tasks[task].deadline;
  std::optional<double> best_ms;
  for (std::uint32_t c = 0; c < demands_.cuts(task).size(); ++c) {
    now_.put(task, c);
    if (now_.holds_but_for(task) && (!best_ms || kMsPerS * now_.latency_s(task) < *best_ms))
      best_ms = kMsPerS * now_.latency_s(task);
    now_.remove(task);
  }
  if (!best_ms) return std::nullopt;
  const FleetNeed need{.what = "deadline", .unit = "ms", .needs = rounded(*best_ms * kNear, true), .free = deadline.count()};
  return Refusal{.why = fmt::format(
                     "would miss its deadline beside the other tasks: it would need a deadline of {:.4g} ms instead of {:.4g} ms",
                     need.needs, need.free),
                 .needs = {need}};
}

Refusal Lacking::say(std::size_t task, const std::vector<Part>& parts, std::uint32_t blocks) const {
  Refusal refusal;
  for (const Part& part : parts) {
    if (part.times == 1) continue;
    const double capacity = part.is_link ? 8e-6 * fleet_.cluster.links[part.index].bytes_per_s : 1;
    const double load = now_.load(part.is_link ? demands_.up(part.index) : static_cast<std::uint32_t>(part.index));
    const double free = rounded(capacity * std::max(0.0, 1 - load), false);
    refusal.needs.push_back({.what = part.is_link ? link_name(fleet_.cluster, part.index) : fleet_.cluster.nodes[part.index].name,
                             .unit = part.is_link ? "Mbit/s" : "cores",
                             .needs = rounded(free + capacity * (part.times - 1), true),
                             .free = free});
  }
  const std::size_t node = demands_.cuts(task).front().routes.front().server;
  refusal.why = why_refused(refusal.needs, cut_name(*profiles_.of[fleet_.tasks[task].model][node], blocks));
  return refusal;
}

}  // namespace tideline::fleet
