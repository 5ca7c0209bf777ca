#include "control/coordinator/observed/rate_monitor.h"

#include <algorithm>
#include <set>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "planning/fleet/site.h"
#include "planning/fleet/site_schedule.h"

namespace tideline::fleet {
namespace {

constexpr std::chrono::seconds kRateWindow{10};
constexpr double kMissingShareMin = 0.1;
// A window's edges and one lost packet explain fewer missing results.
constexpr double kMissingCountMin = 3;
// A mobile link fades again and again, which is one spell.
constexpr Millis kRecoveryTime{30'000};
constexpr Millis kRepeatDelayMin{60'000};
constexpr Millis kRepeatDelayMax{600'000};
// The speed of a node that is less busy than this, and delays nothing, explains no shortfall.
constexpr double kBusyCoresMin = 0.5;
// More lines at once would all have the same cause, and bury the rest of the log.
constexpr std::size_t kRateLinesMax = 20;

void extend(RateWindow& total, const RateWindow& more) {
  total.length += more.length;
  total.wanted_hz = std::max(total.wanted_hz, more.wanted_hz);
  total.counts.requests += more.counts.requests;
  total.counts.late += more.counts.late;
  total.counts.dropped += more.counts.dropped;
  total.counts.failed += more.counts.failed;
}

double seconds_of(const RateWindow& window) { return window.length.count() / 1e3; }

// Cameras, and tasks that send their model's input at fixed times, should deliver their full rate in every window.
bool has_steady_rate(const Fleet& fleet, const FleetTask& task) {
  if (task.frames.kind == FrameOrigin::Kind::kModel) return fleet.periodic && !fleet.models[task.model].is_live;
  return !task.frames.has_readings() && !task.frames.is_submitted() && task.window_hz <= 0;
}

// What was measured in one window, for the whole site and for one task.
struct Measurements {
  const std::map<std::string, double>& used;  // by node or link, for each second
  TaskTraffic::Summary traffic;
  std::uint64_t overdue = 0;  // requests that were repeated on another route
};

std::string resource_clause(const WantedFleet& wanted, const SiteSpeed& speed, const Measurements& measured,
                            const SiteResource& resource, Millis deadline) {
  const Cluster& cluster = wanted.cluster();
  const auto use_of = [&](const std::string& name) { return measured.used.contains(name) ? measured.used.at(name) : 0; };
  const auto found = measured.traffic.mean_delay.find(resource);
  const Millis delay = found == measured.traffic.mean_delay.end() ? Millis(0) : found->second;
  std::string text = resource_text(cluster, resource);
  if (resource.is_link()) {
    const std::size_t link = link_between(cluster, resource.from, resource.to);
    if (link == SitePath::kNoLink) return text + " does not exist";
    // Only results report their bytes, so a link that is too slow for any of them shows none.
    const double bytes_per_s = use_of(link_name(cluster, link));
    if (bytes_per_s <= 0) return "no result came over " + text;
    text += fmt::format(" carried {} of the stated {} for results", format_bandwidth(bytes_per_s),
                        format_bandwidth(cluster.links[link].bytes_per_s));
  } else {
    const double cores = use_of(wanted.node_name(resource.to)) / 1e3;
    const double slowdown = speed.slowdown_of(resource.to);
    text += fmt::format(" computed with {:.2f} cores", cores);
    if (speed.slow_nodes().is_overloaded(resource.to) ||
        (slowdown > 1 + kMissingShareMin && (cores >= kBusyCoresMin || delay >= kMissingShareMin * deadline)))
      text += fmt::format(", {:.1f} times slower than its profile", slowdown);
  }
  if (delay >= Millis(1)) text += fmt::format(", and delayed a request by {}", format_millis(delay));
  return text;
}

std::string slow_line(const WantedFleet& wanted, const SiteSpeed& speed, const ManagedTask& task, const RateWindow& window,
                      const Measurements& measured) {
  const RequestCounts& counts = window.counts;
  std::vector<std::string> clauses{
      fmt::format("task '{}' is slow: {:.3g} of {:.3g} results/s on time in the last {:.0f} s ({} dropped, {} late, {} failed)",
                  task.name(), static_cast<double>(window.on_time()) / seconds_of(window),
                  window.wanted_hz > 0 ? window.wanted_hz : static_cast<double>(counts.requests) / seconds_of(window),
                  seconds_of(window), counts.dropped, counts.late - counts.failed, counts.failed)};
  if (!task.assigned.rate_note.empty()) clauses.push_back(task.assigned.rate_note);
  if (task.run.awaits_upload()) clauses.emplace_back("its model is being uploaded");
  if (counts.failed > 0) clauses.push_back("last failure: " + task.io.tally->last_failure());
  if (measured.overdue > 0) clauses.push_back(fmt::format("{} requests were overdue on their route", measured.overdue));
  if (measured.traffic.from_standby > 0)
    clauses.push_back(fmt::format("{} results came from its standby", measured.traffic.from_standby));
  std::set<SiteResource> named;
  for (const TaskRoute& route : task.assigned.plan.routes)
    for (const SiteResource& resource : resources_on(task.task, route)) {
      // A link carries few results if its nodes compute few.
      const SlowNodes& slow = speed.slow_nodes();
      const bool is_innocent = resource.is_link() &&
                               (slow.is_overloaded(route.server) ||
                                (slow.is_overloaded(route.gateway) && !task.io.traffic->is_delayed_by(resource).value_or(false)));
      if (!is_innocent && named.insert(resource).second)
        clauses.push_back(resource_clause(wanted, speed, measured, resource, task.task.deadline));
    }
  return fmt::format("{}", fmt::join(clauses, "; "));
}

std::string recovery_line(const ManagedTask& task, const RateWindow& total) {
  return fmt::format("task '{}' has its rate again: it was slow for {:.0f} s, with {:.3g} results/s on time", task.name(),
                     seconds_of(total), static_cast<double>(total.on_time()) / seconds_of(total));
}

bool is_notable(double missing, double expected) { return missing >= std::max(kMissingCountMin, kMissingShareMin * expected); }

}  // namespace

std::uint64_t RateWindow::on_time() const { return counts.requests - std::min(counts.requests, counts.late + counts.dropped); }

bool RateWindow::is_short() const {
  const double expected = wanted_hz > 0 ? wanted_hz * seconds_of(*this) : static_cast<double>(counts.requests);
  const double missing = std::max(expected - static_cast<double>(on_time()), static_cast<double>(counts.late));
  // A task with few requests is short if none of them is on time.
  const bool has_lost_all = counts.requests > 0 && on_time() == 0;
  return has_lost_all || is_notable(missing, expected);
}

SlowSpell::Report SlowSpell::add(const RateWindow& window) {
  if (!window.is_short()) {
    if (!is_active_) return Report::kNone;
    extend(since_short_, window);
    is_active_ = since_short_.length < kRecoveryTime || since_short_.on_time() == 0;
    return is_active_ ? Report::kNone : Report::kRecovered;
  }
  if (!is_active_) *this = {};
  is_active_ = true;
  extend(total_, std::exchange(since_short_, {}));
  extend(total_, window);
  if (total_.length < next_report_) return Report::kNone;
  const bool is_first = next_report_ == Millis(0);
  next_report_ = total_.length + (is_first ? Millis(0) : std::clamp(total_.length, kRepeatDelayMin, kRepeatDelayMax));
  return Report::kSlow;
}

std::vector<std::string> RateMonitor::update(const WantedFleet& wanted, const SiteSpeed& speed, const UseTally& use) {
  const SteadyTime now = wanted.setup().clock->now();
  if (window_start_ && now - *window_start_ < kRateWindow) return {};
  const Millis length = now - std::exchange(window_start_, now).value_or(now - kRateWindow);
  const double seconds = length.count() / 1e3;
  std::map<std::string, double> used_before = std::exchange(used_, use.used());
  std::map<std::string, double> used;
  for (const auto& [name, amount] : used_) used[name] = (amount - used_before[name]) / seconds;
  std::vector<std::string> lines;
  const std::map<std::string, Observed> observed_before = std::exchange(tasks_, {});
  for (const auto& task : wanted.tasks()) {
    // The news report a task that does not run, or whose source is away.
    const std::optional<FrameCounts> frames = task->run.runner ? task->io.frame_counts() : std::nullopt;
    if (!task->run.runner || (frames && (frames->is_away || frames->ended))) continue;
    const TaskCounters counters = task->io.tally->counters();
    Observed& observed = tasks_[task->name()];
    observed.number = task->number;
    observed.counts = {counters.requests, counters.late, counters.dropped, counters.failed};
    observed.frames = frames ? frames->read : 0;
    observed.hedges = task->run.runner->traffic().hedges;
    Measurements measured{.used = used, .traffic = task->io.traffic->take_summary()};
    const auto found = observed_before.find(task->name());
    if (found == observed_before.end() || found->second.number != task->number) continue;
    const Observed& before = found->second;
    measured.overdue = observed.hedges - std::min(observed.hedges, before.hedges);
    // A task is judged by the frames that it gets. A video file is read only as fast as its frames are processed.
    double wanted_hz = has_steady_rate(wanted.fleet(), task->task) ? task->task.rate_hz : 0;
    if (frames && observed.frames >= before.frames && !reads_whole_video(task->task)) {
      const auto delivered = static_cast<double>(observed.frames - before.frames);
      observed.has_slow_source = is_notable(wanted_hz * seconds - delivered, wanted_hz * seconds);
      wanted_hz = std::min(wanted_hz, delivered / seconds);
    }
    // One window may only have missed a node's report.
    observed.has_reported_source =
        observed.has_slow_source == before.has_slow_source ? observed.has_slow_source : before.has_reported_source;
    if (observed.has_reported_source && !before.has_reported_source)
      lines.push_back(fmt::format("task '{}' wants {:.3g} frames/s, but its source delivers only {:.3g}", task->name(),
                                  task->task.rate_hz, wanted_hz));
    const RateWindow window{.length = length,
                            .wanted_hz = wanted_hz,
                            .counts = {counters.requests - before.counts.requests, counters.late - before.counts.late,
                                       counters.dropped - before.counts.dropped, counters.failed - before.counts.failed}};
    observed.spell = before.spell;
    switch (observed.spell.add(window)) {
      case SlowSpell::Report::kNone: break;
      case SlowSpell::Report::kSlow: lines.push_back(slow_line(wanted, speed, *task, window, measured)); break;
      case SlowSpell::Report::kRecovered: lines.push_back(recovery_line(*task, observed.spell.total())); break;
    }
  }
  if (const std::size_t count = lines.size(); count > kRateLinesMax) {
    lines.resize(kRateLinesMax);
    lines.push_back(fmt::format("{} more tasks are slow or have recovered", count - kRateLinesMax));
  }
  return lines;
}

}  // namespace tideline::fleet
