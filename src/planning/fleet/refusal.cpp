#include "planning/fleet/refusal.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <functional>
#include <limits>

#include <fmt/format.h>

#include "core/base/energy.h"
#include "core/platform/memory_ceiling.h"
#include "planning/fleet/site.h"
#include "planning/fleet/site_schedule.h"
#include "planning/fleet/sums.h"

namespace tideline::fleet {
namespace {

// The factors by which one resource, all resources together, the deadline and the rate are changed at most.
constexpr double kMaxSpeedUp = 4;
constexpr double kMaxJointSpeedUp = 64;
constexpr double kMaxDeadlineFactor = 64;
constexpr double kMaxRateDivisor = 1000;
constexpr double kPrecision = 1.02;
// A new plan may arrange the other tasks worse than this one. Advice is widened in these steps until a trial confirms it.
struct Widening {
  double headroom = 1;
  bool is_broad = false;  // all resources of the task together
};
constexpr std::array<Widening, 10> kWidenings{
    {{1.02}, {1.04}, {1.08}, {1.15}, {1.3}, {1.6}, {1.1, true}, {1.3, true}, {2, true}, {4, true}}};
constexpr std::array kRateTrials{1.0, 0.95, 0.85, 0.7, 0.5, 0.25};
// On larger sites a crowded resource is checked only for the tasks that have been late there.
constexpr std::size_t kFullCheckTasks = 1000;
constexpr double kBytesPerMegabyte = 1e6;

// To the three digits that are printed, so that the printed value is enough.
double to_three_digits(double value, bool up) {
  if (value <= 0) return 0;
  const double scale = std::pow(10, 2 - std::floor(std::log10(value)));
  return (up ? std::ceil(value * scale) : std::floor(value * scale)) / scale;
}

class Diagnosis {
 public:
  Diagnosis(const Fleet& fleet, const FleetProfiles& profiles, const Demands& demands, Schedulability& test, AdviceTrials* trials,
            std::size_t task)
      : fleet_(fleet),
        profiles_(profiles),
        demands_(demands),
        test_(test),
        trials_(trials),
        task_(task),
        cuts_(demands.cuts(task)) {}

  Refusal run() {
    if (cuts_.empty()) return {.why = "no cut meets its deadline from all of its sources, even without other tasks"};
    if (fits({}, {}, final_check_)) return {.why = "the policy did not select it, although it fits beside the admitted tasks"};
    Refusal refusal = explain();
    refusal.max_rate_hz = max_rate_hz();
    const bool holds = trials_ == nullptr || (confirm_needs(refusal) && confirm_rate(refusal));
    if (refusal.max_rate_hz) refusal.why += fmt::format("; it fits at a rate of up to {:.3g}/s", *refusal.max_rate_hz);
    if (!holds) refusal.why += " (if the admitted tasks keep their placements)";
    return refusal;
  }

 private:
  using Check = Schedulability::Check;
  // A node, or both directions of a link, so many times as fast.
  struct Upgrade {
    bool is_link = false;
    std::size_t index = 0;
    double times = 1;
  };
  using Upgrades = std::vector<Upgrade>;

  // Both return false, and leave the refusal as it is, if the trials give no answer.
  bool confirm_needs(Refusal& refusal) {
    if (refusal.needs.empty() || trials_->admits_with(task_, refusal.needs)) return true;
    for (std::size_t step = 1; step < kWidenings.size() && trials_->has_budget(); ++step) {
      widening_ = kWidenings[step];
      Refusal wider = explain();
      if (wider.needs.empty() || !trials_->admits_with(task_, wider.needs)) continue;
      refusal.why = std::move(wider.why);
      refusal.needs = std::move(wider.needs);
      return true;
    }
    return false;
  }

  bool confirm_rate(Refusal& refusal) {
    if (!refusal.max_rate_hz) return true;
    for (const double step : kRateTrials) {
      if (!trials_->has_budget()) return false;
      const double rate_hz = step == 1 ? *refusal.max_rate_hz : to_three_digits(step * *refusal.max_rate_hz, false);
      if (!trials_->admits_at(task_, rate_hz)) continue;
      refusal.max_rate_hz = rate_hz;
      return true;
    }
    refusal.max_rate_hz.reset();
    return true;
  }

  Refusal explain() {
    // Memory and power are granted only if nothing helps without them, or if they alone do.
    if (std::optional<Refusal> refusal = with_memory_and_power([&] { return as_it_is(); })) return std::move(*refusal);
    if (std::optional<Refusal> refusal = with_more_capacity_or_time()) return std::move(*refusal);
    if (std::optional<Refusal> refusal = with_memory_and_power([&] { return with_more_capacity_or_time(); }))
      return std::move(*refusal);
    return {.why = "not enough capacity left, even on a much faster site"};
  }

  std::optional<Refusal> as_it_is() {
    if (!fits({}, {}, final_check_)) return std::nullopt;
    for (std::uint32_t cut = 0; cut < cuts_.size(); ++cut)
      if (missing_w(cuts_[cut]) < missing_w(cuts_[fitting_]) && test_.would_fit(task_, cut, {}, final_check_)) fitting_ = cut;
    return Refusal{};
  }

  std::optional<Refusal> with_memory_and_power(const std::function<std::optional<Refusal>()>& search) {
    if (std::ranges::all_of(cuts_, [&](const Cut& cut) { return memory_needs(cut).empty() && power_needs(cut).empty(); }))
      return std::nullopt;
    const auto grant = [&](Bytes bytes) {
      test_.set_ignores_power(bytes > 0);
      for (const Cut& cut : cuts_)
        for (const SegmentMemory& segment : cut.memory) test_.set_extra_memory(segment.node, bytes);
    };
    grant(std::numeric_limits<Bytes>::max() / 4);
    std::optional<Refusal> refusal = search();
    grant(0);
    if (!refusal) return std::nullopt;
    for (FleetNeed& need : memory_needs(cuts_[fitting_])) {
      refusal->why += fmt::format("{}not enough memory: it would need {:.3g} MB of {} ({:.3g} free)",
                                  refusal->why.empty() ? "" : "; ", need.needs, need.what, need.free);
      refusal->needs.push_back(std::move(need));
    }
    for (FleetNeed& need : power_needs(cuts_[fitting_])) {
      refusal->why += fmt::format("{}over the power budget of {} ({}): it would need {} ({} free)",
                                  refusal->why.empty() ? "" : "; ", need.what, format_watts(fleet_.power_budget_w.at(need.what)),
                                  format_watts(need.needs), format_watts(need.free));
      refusal->needs.push_back(std::move(need));
    }
    return refusal;
  }

  std::vector<FleetNeed> power_needs(const Cut& cut) const {
    std::vector<FleetNeed> needs;
    for (const PowerDraw& draw : cut.power)
      if (const double free = demands_.capacity_w(draw.node) - test_.watts_used(draw.node); draw.watts() > free)
        needs.push_back({.what = fleet_.cluster.nodes[draw.node].name,
                         .unit = "W",
                         .needs = to_three_digits(draw.watts() * widening_.headroom, true),
                         .free = to_three_digits(free, false)});
    return needs;
  }

  double missing_w(const Cut& cut) const {
    double sum = 0;
    for (const FleetNeed& need : power_needs(cut)) sum += need.needs - need.free;
    return sum;
  }

  std::vector<FleetNeed> memory_needs(const Cut& cut) const {
    std::vector<FleetNeed> needs;
    for (const SegmentMemory& segment : cut.memory) {
      const Node& node = fleet_.cluster.nodes[segment.node];
      const Bytes free = usable_memory(*node.memory_bytes) - test_.memory_used(segment.node),
                  added = test_.memory_added(segment.node, cut);
      if (added <= free || (!needs.empty() && needs.back().what == node.name)) continue;
      needs.push_back({.what = node.name,
                       .unit = "MB",
                       .needs = to_three_digits(static_cast<double>(added) / kBytesPerMegabyte, true),
                       .free = to_three_digits(static_cast<double>(free) / kBytesPerMegabyte, false)});
    }
    return needs;
  }

  // Leaves the cut that the answer is for in `fitting_`.
  std::optional<Refusal> with_more_capacity_or_time() {
    const Upgrades parts = resources();
    if (widening_.is_broad) return with_all_faster(parts);
    std::optional<Upgrade> best;
    for (Upgrade part : parts) {
      const double most = best ? best->times / kPrecision : kMaxSpeedUp;
      const auto times = least_factor(most, [&](double factor, Check check) {
        part.times = factor;
        return fits({part}, {}, check);
      });
      if (times) best = Upgrade{part.is_link, part.index, *times};
    }
    if (best) return capacity_refusal({*best});
    if (std::optional<Refusal> refusal = with_more_time()) return refusal;
    return with_all_faster(parts);
  }

  std::optional<Refusal> with_more_time() {
    const double deadline_ms = fleet_.tasks[task_].deadline.count();
    const auto passes = [&](double factor, Check check) {
      return fits({}, {.extra_time_s = (factor - 1) * deadline_ms / kMsPerS}, check);
    };
    const auto factor = least_factor(kMaxDeadlineFactor, passes);
    if (!factor) return std::nullopt;
    const FleetNeed need{.what = "deadline",
                         .unit = "ms",
                         .needs = to_three_digits(*factor * widening_.headroom * deadline_ms, true),
                         .free = deadline_ms};
    return Refusal{
        .why = fmt::format(
            "would miss its deadline beside the other tasks: it would need a deadline of {:.6g} ms instead of {:.6g} ms",
            need.needs, need.free),
        .needs = {need}};
  }

  std::optional<Refusal> with_all_faster(Upgrades parts) {
    const auto joint = least_factor(kMaxJointSpeedUp, [&](double factor, Check check) {
      for (Upgrade& part : parts) part.times = factor;
      return fits(parts, {}, check);
    });
    if (!joint) return std::nullopt;
    for (Upgrade& part : parts) part.times = *joint;
    // Then each as little as the others allow.
    for (Upgrade& part : parts) {
      const auto passes = [&](double factor, Check check) {
        part.times = factor;
        return fits(parts, {}, check);
      };
      if (!passes(1, final_check_)) part.times = least_factor(*joint, passes).value_or(*joint);
    }
    if (!widening_.is_broad) std::erase_if(parts, [](const Upgrade& part) { return part.times == 1; });
    return capacity_refusal(parts);
  }

  Refusal capacity_refusal(const Upgrades& upgrades) {
    fits(upgrades, {}, final_check_);
    Refusal refusal;
    for (const Upgrade& part : upgrades) {
      const auto place = part.is_link ? demands_.up(part.index) : static_cast<std::uint32_t>(part.index);
      const double capacity = part.is_link ? 8e-6 * fleet_.cluster.links[part.index].bytes_per_s : demands_.capacity(place);
      const double free = to_three_digits(capacity * std::max(0.0, 1 - test_.load(place)), false);
      refusal.needs.push_back(
          {.what = part.is_link ? link_name(fleet_.cluster, part.index) : fleet_.cluster.nodes[part.index].name,
           .unit = part.is_link ? "Mbit/s" : "cores",
           .needs = to_three_digits(free + capacity * (part.times * widening_.headroom - 1), true),
           .free = free});
    }
    const TaskRoute& route = cuts_[fitting_].routes.front();
    refusal.why = why_refused(
        refusal.needs, cut_name(*profiles_.of[on_route(fleet_, fleet_.tasks[task_], route).model][route.server], route.blocks));
    return refusal;
  }

  std::optional<double> max_rate_hz() {
    const FleetTask& task = fleet_.tasks[task_];
    // All of a camera's video travels at any rate, so its demand does not scale.
    if (task.frames.video_bytes_per_s > 0) return std::nullopt;
    const auto divisor =
        least_factor(kMaxRateDivisor, [&](double factor, Check check) { return fits({}, {.rate_factor = 1 / factor}, check); });
    if (!divisor) return std::nullopt;
    return to_three_digits(task.rate_hz / *divisor, false);
  }

  // Those that the task could use, the busiest first.
  Upgrades resources() const {
    std::vector<std::pair<double, std::uint32_t>> places;
    for (const Cut& cut : cuts_)
      for (const StreamDemand& stream : cut.streams)
        for (const Visit& visit : stream.visits) places.emplace_back(-test_.load(visit.place), visit.place);
    for (const auto& [node, cores] : fleet_.tasks[task_].camera.decoding)
      places.emplace_back(-test_.load(static_cast<std::uint32_t>(node)), static_cast<std::uint32_t>(node));
    std::ranges::sort(places);
    Upgrades parts;
    for (const auto& [load, place] : places) {
      const Upgrade part = demands_.is_engine(place) ? Upgrade{false, place} : Upgrade{true, demands_.link_of(place)};
      if (std::ranges::none_of(parts,
                               [&](const Upgrade& each) { return each.is_link == part.is_link && each.index == part.index; }))
        parts.push_back(part);
    }
    return parts;
  }

  // Bisects with the cheap check. If the full one then fails, the cheap one has learnt which task to look at.
  std::optional<double> least_factor(double most, const std::function<bool(double, Check)>& passes) const {
    for (double low = 1; low < most && passes(most, Check::kDeferred);) {
      double high = most;
      while (high > low * kPrecision) {
        const double middle = std::sqrt(low * high);
        (passes(middle, Check::kDeferred) ? high : low) = middle;
      }
      if (passes(high, final_check_)) return high;
      low = high;
    }
    return std::nullopt;
  }

  bool fits(const Upgrades& upgrades, const Schedulability::Variant& variant, Check check) {
    const auto apply = [&](bool is_on) {
      for (const Upgrade& part : upgrades) {
        const double times = is_on ? part.times : 1;
        test_.set_speed(part.is_link ? demands_.up(part.index) : static_cast<std::uint32_t>(part.index), times);
        if (part.is_link) test_.set_speed(demands_.back(part.index), times);
      }
    };
    apply(true);
    // The cut that fitted last is the likeliest.
    bool found = test_.would_fit(task_, fitting_, variant, check);
    for (const std::uint32_t cut : demands_.useful_cuts(task_)) {
      if (found) break;
      found = cut != fitting_ && test_.would_fit(task_, cut, variant, check);
      if (found) fitting_ = cut;
    }
    apply(false);
    return found;
  }

  const Fleet& fleet_;
  const FleetProfiles& profiles_;
  const Demands& demands_;
  Schedulability& test_;
  AdviceTrials* const trials_;
  const std::size_t task_;
  const std::vector<Cut>& cuts_;
  const Check final_check_ = fleet_.tasks.size() <= kFullCheckTasks ? Check::kAll : Check::kDeferred;
  std::uint32_t fitting_ = 0;
  Widening widening_ = kWidenings.front();
};

}  // namespace

Refusals::Refusals(const Fleet& fleet, const FleetProfiles& profiles, const Demands& demands, Schedulability& test,
                   AdviceTrials* trials)
    : fleet_(fleet), profiles_(profiles), demands_(demands), test_(test), trials_(trials) {}

const Refusal& Refusals::of(std::size_t task) {
  const auto [entry, is_new] = known_.try_emplace({demands_.kind(task), fleet_.tasks[task].deadline.count()});
  if (!is_new) return entry->second;
  // An equal task on an equally loaded gateway lacks the same, unless that is something of its own.
  std::set<std::uint64_t> shapes;
  std::set<std::string, std::less<>> common{"deadline"};
  bool is_comparable = fleet_.tasks[task].camera.decoding.empty() && demands_.feed(task) == 0;
  for (const std::uint32_t number : demands_.useful_cuts(task)) {
    const Cut& cut = demands_.cuts(task)[number];
    is_comparable = is_comparable && cut.memory.empty() && cut.power.empty();
    each_visit(cut, [&](const Visit& visit) { shapes.insert(test_.shape_of(visit.place)); });
    for (const TaskRoute& route : cut.routes)
      if (route.server != route.gateway) common.insert(fleet_.cluster.nodes[route.server].name);
  }
  const auto key = std::tuple(demands_.family(task), fleet_.tasks[task].deadline.count(), shapes);
  if (const auto equal = of_equals_.find(key); is_comparable && equal != of_equals_.end()) return entry->second = equal->second;
  entry->second = Diagnosis(fleet_, profiles_, demands_, test_, trials_, task).run();
  if (is_comparable &&
      std::ranges::all_of(entry->second.needs, [&](const FleetNeed& need) { return common.contains(need.what); }))
    of_equals_[key] = entry->second;
  return entry->second;
}

}  // namespace tideline::fleet
