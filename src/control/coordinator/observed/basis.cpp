#include "control/coordinator/observed/basis.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/statistics.h"
#include "planning/fleet/site.h"
#include "planning/fleet/task_routes.h"

namespace tideline::fleet {
namespace {

// Slowness is planned in steps of this factor, rounded up, so that the basis does not follow noise.
constexpr double kSlownessStep = 1.2;
// Admission has a margin for less.
constexpr double kSlownessMin = 1.15;
constexpr Millis kDelayNoise{5};
// An echo through two busy hosts can take so much longer on a healthy link.
constexpr Millis kDelayNotable{20};
// A lane that is so much slower than planned loses more frames than a standby can take.
constexpr double kPlainSlowdown = 2;
// Few transfers, so that those on a link that has become slow soon replace them all.
constexpr std::size_t kTransfersKept = 8, kMeasurementsKept = 64;

// The following are in switch intervals. A fade of a mobile link is over before a plan could follow it.
constexpr double kLastingIntervals = 12;
// For a lane without which a task has no route, and whose queue cannot help it: a link, or an idle gateway that is too slow.
constexpr double kUnbridgedIntervals = 2;
constexpr double kPauseIntervals = 2;
// The memory of an engine's running mean, and the time in which a hiccup of its host has left that mean.
constexpr double kMeanIntervals = 0.3, kHiccupIntervals = 0.75;
// Probes begin after one interval without traffic, or after this part of it while a standby starves.
constexpr double kStarvedIntervals = 0.2;
// By then a server that fails requests has been found out.
constexpr double kEarlyBlameIntervals = 4;
// A link stays blamed for so long, since its measurement may take that long.
constexpr double kBlameIntervals = 3;

// The factor to plan with. It rises only for late tasks, and falls only by more than a step.
double next_factor(double planned, double measured, bool is_late) {
  if (measured < kSlownessMin) return 1;
  const double rounded = std::pow(kSlownessStep, std::ceil(std::log(measured) / std::log(kSlownessStep)));
  if (rounded > planned) return is_late ? rounded : planned;
  return rounded * kSlownessStep * kSlownessMin < planned ? rounded * kSlownessStep : planned;
}

std::string changes_text(const Cluster& cluster, const Outage& before, const Outage& after) {
  std::vector<std::string> parts;
  const auto link = [&](const SiteResource& ends) {
    return fmt::format("the link {} -> {}", cluster.nodes[ends.from].name, cluster.nodes[ends.to].name);
  };
  const auto node = [&](std::size_t index) { return fmt::format("node '{}'", cluster.nodes[index].name); };
  const auto compare = [&](const auto& was, const auto& is, const auto& name, const auto& is_observed) {
    for (const auto& one : is)
      if (!was.contains(one)) parts.push_back(name(one) + " is down");
    for (const auto& one : was)
      if (!is.contains(one))
        parts.push_back(is_observed(one) ? name(one) + " is up" : "the state of " + name(one) + " is unknown");
  };
  const std::set<std::size_t> hidden = unobserved_nodes(cluster, after);
  compare(before.nodes, after.nodes, node, [&](std::size_t index) { return !hidden.contains(index); });
  // A dead node explains its links.
  const auto own_links = [](const Outage& outage) {
    std::set<SiteResource> links = outage.links;
    std::erase_if(links,
                  [&](const SiteResource& ends) { return outage.nodes.contains(ends.from) || outage.nodes.contains(ends.to); });
    return links;
  };
  compare(own_links(before), own_links(after), link,
          [&](const SiteResource& ends) { return !hidden.contains(ends.from) && !hidden.contains(ends.to); });
  for (const auto& [resource, slowness] : after.slow)
    if (const auto was = before.slow.find(resource); was == before.slow.end() || was->second != slowness)
      parts.push_back(slowness_text(cluster, resource, slowness));
  for (const auto& [resource, slowness] : before.slow)
    if (!after.slow.contains(resource))
      parts.push_back((resource.is_link() ? link(resource) : node(resource.to)) + " has its planned speed");
  return fmt::format("{}", fmt::join(parts, "; "));
}

void note_silence(LaneState& lane, const SiteResource& resource, const SiteReport& site) {
  const bool is_silent = site.silent.nodes.contains(resource.to) || site.silent.links.contains(resource);
  if (std::exchange(lane.is_silent, is_silent) == is_silent) return;
  if (is_silent) {
    lane.is_unsteady = site.now - std::exchange(lane.silent_at, site.now) < kLastingIntervals * site.switch_interval;
    return;
  }
  lane.returned_at = site.now;
  if (resource.is_link()) return;
  // An outage looks like slowness until it is noticed.
  lane.slowdown = 1;
  lane.slow_since.reset();
}

// Adds the values to the window, and returns those of the window in rising order.
std::vector<double> slide_window(std::vector<LaneState::Measurement>& window, const std::vector<double>& values, std::size_t kept,
                                 const SiteReport& site) {
  std::erase_if(window, [&](const auto& old) { return site.now - old.at >= site.switch_interval; });
  for (const double value : values) window.push_back({site.now, value});
  if (window.size() > kept) window.erase(window.begin(), window.end() - static_cast<std::ptrdiff_t>(kept));
  std::vector<double> sorted;
  for (const LaneState::Measurement& measurement : window) sorted.push_back(measurement.value);
  std::ranges::sort(sorted);
  return sorted;
}

// The fleet's own traffic and a busy host can only make a link look worse than it is, so its best measurements count.
void note_link_capacity(LaneState& lane, const LaneReport& report, const SiteReport& site) {
  std::erase_if(lane.carried, [&](const auto& old) { return site.now - old.at >= site.switch_interval; });
  if (report.carried > Millis(0)) lane.carried.push_back({site.now, report.carried.count()});
  if (!report.round_trips_ms.empty())
    lane.round_trip = Millis(slide_window(lane.round_trips, report.round_trips_ms, kMeasurementsKept, site).front());
  if (report.slowdowns.empty()) return;
  // The quartile, because a shaper's burst or a receiver that reads late makes a single transfer look fast.
  const std::vector<double> transfers = slide_window(lane.slowdowns, report.slowdowns, kTransfersKept, site);
  lane.slowdown = std::min(kSlowdownMax, transfers[transfers.size() / 4]);
  // Transfers that overlap each get a part of the link, but together they show what it carries. The oldest bytes may have been
  // sent before the interval.
  double carried_ms = 0;
  for (std::size_t i = 1; i < lane.carried.size(); ++i) carried_ms += lane.carried[i].value;
  if (carried_ms > 0) lane.slowdown = std::min(lane.slowdown, site.switch_interval.count() / carried_ms);
}

void note_engine_speed(LaneState& lane, const LaneReport& report, const SiteReport& site) {
  if (report.slowdowns.empty()) return;
  const double sample = std::clamp(median(report.slowdowns), 1 / kSlowdownMax, kSlowdownMax);
  const double weight = 1 - std::exp((lane.measured_at - site.now) / (kMeanIntervals * site.switch_interval));
  lane.slowdown *= std::pow(sample / lane.slowdown, weight);
  lane.slow_since = lane.slowdown < kSlownessMin ? std::nullopt : std::optional(lane.slow_since.value_or(site.now));
}

void note_capacity(LaneState& lane, const SiteResource& resource, const LaneReport& report, const SiteReport& site) {
  (resource.is_link() ? note_link_capacity : note_engine_speed)(lane, report, site);
  if (!report.slowdowns.empty() || !report.round_trips_ms.empty()) lane.measured_at = site.now;
  if (report.is_measured_by_traffic) lane.used_at = site.now;
}

// `previous` is the time of the previous report.
void note_shortfall(LaneState& lane, const SiteResource& resource, const LaneReport& report, const SiteReport& site,
                    Millis previous) {
  const auto intervals = [&](Millis time) { return time / site.switch_interval; };
  // A new plan gets its own time.
  const bool is_relieved = site.has_switched && resource.is_link() && intervals(lane.short_for) >= kUnbridgedIntervals;
  if (is_relieved || intervals(previous - lane.short_at) > kPauseIntervals) lane.short_for = Millis(0);
  if (report.shortfall == Shortfall::kNone) return;
  if (std::exchange(lane.short_at, site.now) == previous) lane.short_for += site.now - previous;
  if (!resource.is_link() || !report.is_blamed) return;
  // Only a plan can move the reservations, so it comes as for a silence. The measurements already span a switch interval.
  const bool is_starved = report.shortfall == Shortfall::kStarved;
  if (!is_starved &&
      intervals(lane.short_for) < (report.shortfall == Shortfall::kUnbridged ? kUnbridgedIntervals : kLastingIntervals))
    return;
  lane.failed_at = site.now;
  lane.is_blame_early = is_starved && intervals(lane.short_for) < kEarlyBlameIntervals;
}

bool has_been_slow(const LaneState& engine, double intervals, const SiteReport& site) {
  return engine.slow_since && site.now - *engine.slow_since >= intervals * site.switch_interval;
}

// A server that leaves a task with less than it would have if that server were dead is followed as quickly as a dead one.
bool is_worse_than_dead(const LaneState& engine, const LaneReport& report, const SiteReport& site) {
  return report.shortfall == Shortfall::kStarved && engine.slowdown >= kPlainSlowdown &&
         has_been_slow(engine, kHiccupIntervals, site);
}

std::optional<Outage> propose_slow_nodes(BasisState& state, const SiteReport& site) {
  if (site.now - state.switched_at < site.switch_interval) return std::nullopt;
  Outage proposal = state.basis;
  bool is_due = false;
  for (const auto& [resource, lane] : state.lanes) {
    if (lane.is_silent || lane.short_at != site.now || !site.lanes.contains(resource)) continue;
    const double lasting = site.lanes.at(resource).runs_late_frames ? kUnbridgedIntervals : kLastingIntervals;
    if (!has_been_slow(lane, lasting, site)) continue;
    double& factor = proposal.slow[resource].factor;
    const double planned = std::exchange(factor, std::max(factor, next_factor(factor, lane.slowdown, true)));
    is_due = is_due || (factor > planned && lane.short_for >= lasting * site.switch_interval);
  }
  if (!is_due) return std::nullopt;
  // Each proposal costs a search, so a rejected one waits as long again.
  for (const auto& [resource, slowness] : proposal.slow)
    if (!resource.is_link()) state.lanes.at(resource).short_for = Millis(0);
  return proposal;
}

Slowness next_slowness(const Cluster& cluster, const SiteResource& resource, const LaneState& lane, Slowness planned,
                       bool may_rise) {
  const bool may_be_noise = lane.is_blame_early && lane.slowdown < kPlainSlowdown;
  planned.factor = next_factor(planned.factor, lane.slowdown, may_rise && !may_be_noise);
  if (!lane.round_trip) return planned;
  const Millis stated = cluster.links[link_between(cluster, resource.from, resource.to)].rtt;
  const Millis unit = stated + kDelayNoise;
  const double before = 1 + planned.delay / unit;
  const double after =
      next_factor(before, (*lane.round_trip + kDelayNoise) / unit, may_rise && *lane.round_trip > stated + kDelayNotable);
  if (std::abs(after - before) >= 1e-6) planned.delay = (after - 1) * unit;
  return planned;
}

// A lane that has fallen silent twice in a short time gets no reservations until it has responded for a switch interval.
void keep_unsteady_lane_out(const LaneState& lane, const SiteResource& resource, const SiteReport& site, const Outage& present,
                            Outage& next) {
  if (!lane.is_unsteady || site.has_stopped_tasks || site.now - lane.returned_at >= site.switch_interval) return;
  if (present.links.contains(resource)) next.links.insert(resource);
  if (!resource.is_link() && present.nodes.contains(resource.to)) next.nodes.insert(resource.to);
}

// Only an outage, or a return that a stopped task may need, does not wait for the switch interval.
bool may_change_now(const BasisState& state, const Outage& next, const SiteReport& site) {
  const Outage& present = state.basis;
  if (next.sources != present.sources || site.now - state.switched_at >= site.switch_interval) return true;
  if (site.has_stopped_tasks) return next.nodes != present.nodes || next.links != present.links;
  return !std::ranges::includes(present.nodes, next.nodes) || !std::ranges::includes(present.links, next.links);
}

}  // namespace

std::set<std::size_t> unobserved_nodes(const Cluster& cluster, const Outage& outage) {
  std::set<std::size_t> hidden = outage.nodes;
  hidden.insert(outage.sources.begin(), outage.sources.end());
  for (bool has_grown = true; has_grown;) {
    std::set<std::size_t> behind_hidden, behind_visible;
    for (const Link& link : cluster.links)
      (hidden.contains(ends_of(link).from) ? behind_hidden : behind_visible).insert(ends_of(link).to);
    has_grown = false;
    for (const std::size_t node : behind_hidden)
      if (!behind_visible.contains(node) && static_cast<NodeId>(node) != cluster.source)
        has_grown = hidden.insert(node).second || has_grown;
  }
  return hidden;
}

std::string set_basis(const Cluster& cluster, BasisState& state, Outage next) {
  std::string why = changes_text(cluster, state.basis, next);
  state.basis = std::move(next);
  state.changed_at = state.now;
  return why;
}

BasisStep next_basis(const Cluster& cluster, BasisState state, const SiteReport& report) {
  if (report.has_switched) state.switched_at = state.changed_at;
  for (const auto& [resource, lane] : report.lanes) state.lanes.try_emplace(resource);
  for (const SiteResource& link : report.silent.links) state.lanes.try_emplace(link);
  for (const std::size_t node : report.silent.nodes) state.lanes.try_emplace(SiteResource::engine(node));

  BasisStep step;
  Outage next = report.silent;
  const LaneReport quiet;
  for (auto& [resource, lane] : state.lanes) {
    const auto found = report.lanes.find(resource);
    const LaneReport& own = found == report.lanes.end() ? quiet : found->second;
    note_silence(lane, resource, report);
    note_capacity(lane, resource, own, report);
    // The worse a link is, the longer its measurement takes. A starved task cannot wait, so the link guarantees nothing until
    // then.
    const bool is_starved = own.shortfall == Shortfall::kStarved && own.is_blamed && resource.is_link();
    const bool is_unused = report.now - lane.used_at > (is_starved ? kStarvedIntervals : 1) * report.switch_interval;
    if (is_starved && own.is_probe_overdue && report.now - lane.measured_at > report.switch_interval / 2) {
      lane.slowdown = kSlowdownMax;
      lane.measured_at = report.now;
    }
    note_shortfall(lane, resource, own, report, state.now);
    keep_unsteady_lane_out(lane, resource, report, state.basis, next);

    const bool is_failing = report.now - lane.failed_at <= kBlameIntervals * report.switch_interval;
    const bool may_rise =
        (is_failing && report.now - lane.measured_at <= report.switch_interval) || is_worse_than_dead(lane, own, report);
    const bool is_slow = state.basis.slow.contains(resource);
    const Slowness slowness =
        next_slowness(cluster, resource, lane, is_slow ? state.basis.slow.at(resource) : Slowness(), may_rise);
    if (slowness != Slowness()) next.slow[resource] = slowness;
    if (is_failing) step.failing.insert(resource);
    if ((is_slow || is_failing) && !lane.is_silent && is_unused) step.unmeasured.insert(resource);
  }
  state.now = report.now;
  step.has_changed = next != state.basis && may_change_now(state, next, report);
  if (step.has_changed)
    step.why = set_basis(cluster, state, std::move(next));
  else
    step.proposal = propose_slow_nodes(state, report);
  step.state = std::move(state);
  return step;
}

}  // namespace tideline::fleet
