#include "control/coordinator/observed/site_speed.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/frozen_costs.h"
#include "net/client/uploads.h"
#include "planning/fleet/site.h"
#include "planning/fleet/task_routes.h"
#include "planning/fleet/task_variants.h"

namespace tideline::fleet {
namespace {

// The estimator's cost for each node does not depend on the number of samples, so they are collected for a while.
constexpr double kSamplesPerInterval = 10;
constexpr double kLinkProbesPerInterval = 5;
// Admission's default margin.
constexpr double kNotableSlowdown = 1.05;
// In switch intervals: a shortfall that has lasted, or has paused, for so long is no chance, and an older speed says nothing.
constexpr double kShortfallIntervals = 2, kMeasurementIntervals = 12;
// A task is stalled after so many deadlines and periods without a result.
constexpr double kStallFactor = 2;
// A node that is so much busier than planned, while its tasks are stalled, is the cause.
constexpr double kStuckFactor = 2;
constexpr double kStuckCoresMin = 0.2;
constexpr double kFullLoad = 0.8;
// So long after the deadline, a silent link has been noticed and a request on a slow one has timed out.
constexpr Millis kLinkVerdictTime{10'000};
// A lost packet or a busy scheduler keeps a task on its standby for less than this.
constexpr Millis kStandbyTimeMin{3000};
// Between two trials a slow node rests for so many times their duration, within these numbers of switch intervals.
constexpr double kTrialRest = 20, kTrialIntervalsMin = 0.5, kTrialIntervalsMax = 8;
// Its recovery is noticed within this share of the time for which the basis has not changed.
constexpr double kTrialAgeShare = 0.1;
constexpr Millis kTrialPeriodMax = std::chrono::minutes(10);

Outage outage_of(const NodesSeen& seen) {
  Outage outage{.nodes = seen.dead};
  for (const WatchedWay& way : seen.broken) {
    if (way.node == way.source)
      outage.sources.insert(way.node);
    else
      outage.links.insert({way.gateway == WatchedWay::kStraight ? way.source : way.gateway, way.node});
  }
  return outage;
}

bool is_out(const Outage& outage, const SiteResource& link) {
  return outage.links.contains(link) || outage.nodes.contains(link.to);
}

// Those on which its guarantee rests. Until a deployment has ended, they are the previous plan's, without their cuts.
TaskPlacement running_routes(const ManagedTask& task) {
  if (!task.run.runner || task.run.life.phase == lifecycle::Phase::kRunning) return task.assigned.plan.routes;
  TaskPlacement routes;
  for (const TaskRunner::SourcePlan& way : task.run.deployed.ways)
    if (way.terms.share > 0 && !way.plan.tiling) routes.push_back({way.source, way.path.gateway, way.path.server});
  return routes;
}

// No queue, standby or cut helps such a task, so only a plan can.
bool is_late_on_idle_gateway(const SiteFacts& facts, const ManagedTask& task, const TaskRoute& route, double slowdown) {
  return route.gateway == route.server && std::ranges::count(task.assigned.plan.routes, route) > 0 &&
         slowdown * compute_on(facts, as_planned(facts.site, task), route, route.gateway) > task.task.deadline;
}

}  // namespace

std::string resource_text(const Cluster& cluster, const SiteResource& resource) {
  const std::string& to = cluster.nodes[resource.to].name;
  return resource.is_link() ? fmt::format("link {} -> {}", cluster.nodes[resource.from].name, to) : "node " + to;
}

SiteSpeed::SiteSpeed(const WantedFleet& wanted, const FleetCosts& costs, const SiteHealth& health, const DataBudget& data_budget,
                     Transport& transport)
    : wanted_(wanted),
      costs_(costs),
      health_(health),
      data_budget_(data_budget),
      transport_(transport),
      started_at_(wanted.setup().clock->now()) {}

void SiteSpeed::start() {
  const CoordinatorSetup& setup = wanted_.setup();
  state_ = {};
  slow_nodes_ = {};
  silent_.reset();
  has_switched_ = false;
  probe_sources_.clear();
  probes_ =
      std::make_unique<SiteProbes>(transport_, wanted_.cluster(), setup.switch_interval / kLinkProbesPerInterval, setup.measure);
}

SiteFacts SiteSpeed::facts() const {
  return {.site = *costs_.snapshot().site, .profiles = costs_.profiles(), .seen = health_.seen(), .basis = state_.basis};
}

double SiteSpeed::slowdown_of(std::size_t node) const {
  const auto lane = state_.lanes.find(SiteResource::engine(node));
  return lane == state_.lanes.end() ? 1 : lane->second.slowdown;
}

std::optional<std::string> SiteSpeed::update(const std::function<bool(const Outage&)>& accepts) {
  const SiteReport report = make_report();
  // Between samples only silence matters, which a fail-over must not wait for.
  if (report.now != sampled_at_ && report.silent == silent_ && !report.has_stopped_tasks) return std::nullopt;
  BasisStep step = next_basis(wanted_.cluster(), state_, report);
  if (step.proposal && accepts && accepts(*step.proposal)) {
    step.why = set_basis(wanted_.cluster(), step.state, std::move(*step.proposal));
    step.has_changed = true;
  }
  log_step(step);
  silent_ = report.silent;
  has_switched_ = false;
  state_ = std::move(step.state);
  find_slow_nodes();
  // Trials are also chosen before each new plan, which may take all routes away from a slow node.
  if (step.has_changed) choose_node_trials();
  probe(step.unmeasured);
  return step.has_changed ? std::optional(std::move(step.why)) : std::nullopt;
}

void SiteSpeed::find_slow_nodes() {
  const auto is_recent = [&](Millis time, double intervals) {
    return state_.now - time <= intervals * wanted_.setup().switch_interval;
  };
  std::map<std::size_t, double> slowdowns;
  for (const auto& [resource, lane] : state_.lanes)
    if (!resource.is_link() && !lane.is_silent && lane.slowdown >= kNotableSlowdown &&
        is_recent(lane.short_at, kShortfallIntervals) && is_recent(lane.measured_at, kMeasurementIntervals))
      slowdowns[resource.to] = lane.slowdown;
  slow_nodes_ = SlowNodes(facts(), wanted_.tasks(), slowdowns);
}

void SiteSpeed::log_step(const BasisStep& step) {
  if (!logs(LogLevel::kDebug) || (step.why.empty() && step.failing == logged_failing_)) return;
  logged_failing_ = step.failing;
  std::vector<std::string> failing;
  for (const SiteResource& resource : step.failing)
    failing.push_back(fmt::format("{} at {:.2f} times its planned time", resource_text(wanted_.cluster(), resource),
                                  step.state.lanes.at(resource).slowdown));
  log_decision("speed: {}; blamed for late tasks: [{}]", step.why.empty() ? "the basis stays" : "new basis: " + step.why,
               fmt::join(failing, ", "));
}

SiteReport SiteSpeed::make_report() {
  SiteReport report{.now = wanted_.setup().clock->now() - started_at_,
                    .switch_interval = wanted_.setup().switch_interval,
                    .silent = outage_of(health_.seen()),
                    .has_switched = has_switched_};
  const Cluster& cluster = wanted_.cluster();
  std::erase_if(report.silent.links,
                [&](const SiteResource& link) { return link_between(cluster, link.from, link.to) == SitePath::kNoLink; });
  const bool takes_samples = report.now - sampled_at_ >= report.switch_interval / kSamplesPerInterval;
  starvation_ = {};
  for (const auto& task : wanted_.tasks()) starvation_.add(*task);
  std::vector<const ManagedTask*> stalled;
  for (const auto& task : wanted_.tasks()) {
    if (task->is_removed) continue;
    if (!task->assigned.place && task->state() == TaskState::kDown) report.has_stopped_tasks = true;
    if (add_shortfall(*task, report)) stalled.push_back(task.get());
    if (!takes_samples) continue;
    add_samples(task->io.traffic->take_samples(), true, report);
    for (const auto& [link, time] : task->io.traffic->take_carried()) report.lanes[link].carried += time;
  }
  if (!takes_samples) return report;
  sampled_at_ = report.now;
  const SiteProbes::Outcomes probed = probes_->take();
  add_samples(probed.samples, false, report);
  for (const std::size_t link : probed.overdue) report.lanes[ends_of(cluster.links[link])].is_probe_overdue = !costs_are_frozen();
  trial_time_ = probed.trial_took.value_or(trial_time_);
  if (!stalled.empty() && !costs_are_frozen()) add_stuck_nodes(stalled, report);
  return report;
}

void SiteSpeed::add_samples(const std::vector<adapt::Sample>& samples, bool is_traffic, SiteReport& report) const {
  using enum adapt::Sample::Kind;
  if (costs_are_frozen()) return;
  const std::vector<Link>& links = wanted_.cluster().links;
  for (const auto& [kind, index, value] : samples) {
    if (!std::isfinite(value) || value < 0 || (kind != kSlowdown && index >= links.size())) continue;
    LaneReport& lane = report.lanes[kind == kSlowdown ? SiteResource::engine(index) : ends_of(links[index])];
    if (kind == kRoundTrip) {
      lane.round_trips_ms.push_back(value);
    } else if (value > 0) {
      lane.slowdowns.push_back(kind == kSlowdown ? value : 1 / value);
      lane.is_measured_by_traffic = lane.is_measured_by_traffic || is_traffic;
    }
  }
}

// A task that misses its guarantee blames the lanes of its routes. Returns whether one of its nodes may be stuck.
bool SiteSpeed::add_shortfall(const ManagedTask& task, SiteReport& report) {
  TaskTraffic& traffic = *task.io.traffic;
  const TaskPlacement routes = running_routes(task);
  const bool is_held =
      std::ranges::any_of(routes, [&](const TaskRoute& route) { return data_budget_.has_held(route.gateway, route.server); });
  if (is_held || !task.run.runner || !task.has_second_route()) traffic.forget_detour();
  if (is_held) return false;
  const bool has_stalled = is_stalled(task);
  const bool misses = task.run.runner && task.assigned.place && (has_stalled || traffic.is_late());
  const bool starves = misses && task.has_second_route() && is_starved(task);
  // A deployment takes time, and its segments fill the link. Over a bad link it takes longer than a starved task can wait.
  const bool is_late = starves || (misses && !task.run.is_moving());
  const auto detour = task.run.attempt ? std::nullopt : traffic.detour();
  if (!has_stalled && !is_late && !detour) return false;
  const bool stays_on_standby = detour && detour->length >= std::max(report.switch_interval, kStandbyTimeMin);
  const Shortfall shortfall = task.has_second_route() ? Shortfall::kBridged : Shortfall::kUnbridged;
  for (const TaskRoute& route : routes)
    for (const SiteResource& resource : resources_on(task.task, route)) {
      // An edit may have removed a link of the previous plan.
      if (resource.is_link() && link_between(wanted_.cluster(), resource.from, resource.to) == SitePath::kNoLink) continue;
      LaneReport& lane = report.lanes[resource];
      lane.shortfall = std::max(lane.shortfall, starves && resource.to != route.gateway ? Shortfall::kStarved : shortfall);
      if (!resource.is_link()) {
        if (resource.to == route.server && !lane.runs_late_frames)
          lane.runs_late_frames =
              !task.has_second_route() && is_late_on_idle_gateway(facts(), task, route, slowdown_of(route.gateway));
        continue;
      }
      // A busy server also reads slowly, which a link's echoes cannot tell from a narrow link.
      const bool is_unexplained = !slow_nodes_.is_overloaded(route.server) && !slow_nodes_.is_overloaded(route.gateway);
      const std::optional<bool> is_delayed = has_stalled ? std::nullopt : traffic.is_delayed_by(resource);
      const bool is_cause = (is_late && is_delayed.value_or(is_unexplained)) ||
                            (stays_on_standby && resource.to == route.server && (is_unexplained || is_delayed.value_or(false)));
      lane.is_blamed = lane.is_blamed || is_cause;
      probe_sources_[resource] = task.task.sources[route.source].node;
    }
  return has_stalled || (stays_on_standby && detour->length >= kStallFactor * task.task.deadline);
}

bool SiteSpeed::is_stalled(const ManagedTask& task) const {
  if (task.io.traffic->silence() < kStallFactor * task.result_interval()) return false;
  // A window of readings may take any time to fill, and a client may send nothing.
  const bool sends_regularly =
      !task.task.frames.has_readings() && !task.task.frames.is_submitted() && !wanted_.fleet().models[task.task.model].is_live;
  const FrameCounts frames = task.io.frame_counts().value_or(FrameCounts());
  if (task.assigned.place && !task.run.runs_locally() && sends_regularly && !frames.is_away && !frames.ended) return true;
  task.io.traffic->resume();
  return false;
}

// A node on which every request times out gives no samples. It counts as too slow for the deadline until a trial has measured it.
void SiteSpeed::add_stuck_nodes(const std::vector<const ManagedTask*>& stalled, SiteReport& report) const {
  const SiteFacts known = facts();
  std::map<std::size_t, double> planned_cores;
  for (const auto& task : wanted_.tasks())
    for (const TaskRoute& route : task->assigned.place ? task->assigned.plan.routes : TaskPlacement())
      for (const std::size_t node : std::set{route.gateway, route.server})
        planned_cores[node] += task->assigned.rate_share * rate_on(task->task, task->assigned.plan.routes, route) *
                               compute_on(known, as_planned(known.site, *task), route, node).count() / 1e3;
  const auto has_standby_results = [&](std::size_t gateway, Millis within) {
    return std::ranges::any_of(wanted_.tasks(), [&](const auto& task) {
      return std::ranges::count(task->assigned.plan.routes, gateway, &TaskRoute::gateway) > 0 && task->io.traffic->detour() &&
             task->io.traffic->silence() < within;
    });
  };
  for (const ManagedTask* task : stalled)
    for (const TaskRoute& route : task->assigned.plan.routes)
      for (const std::size_t node : std::set{route.gateway, route.server}) {
        const auto lane = state_.lanes.find(SiteResource::engine(node));
        if (lane == state_.lanes.end() || lane->second.short_for < kShortfallIntervals * report.switch_interval) continue;
        const TaskTraffic& traffic = *task->io.traffic;
        // The results of a standby say nothing about the server.
        const auto detour = node == route.server ? traffic.detour() : std::nullopt;
        const Millis silence = std::max(traffic.silence(), detour ? detour->length : Millis(0));
        // A node behind a silent link has only a load from before the silence. Probes are stamped with the real clock.
        const auto status = health_.probes().status(node, real_clock().now() - std::chrono::duration_cast<Nanos>(silence / 2));
        const Millis compute = compute_on(known, as_planned(known.site, *task), route, node);
        LaneReport& own = report.lanes[lane->first];
        const bool has_samples = own.is_measured_by_traffic || report.now - lane->second.used_at < silence / 2;
        if (!status || compute <= Millis(0) || has_samples) continue;
        // A gateway is also busy when it runs the standby, whose results wait for an earlier request on a bad link.
        if (node != route.server &&
            (traffic.silence() < task->task.deadline + kLinkVerdictTime || has_standby_results(node, silence / 2)))
          continue;
        // Behind an overloaded server, the standby also loads the gateway if its runs all time out.
        if (node != route.server && task->has_second_route() && slow_nodes_.is_overloaded(route.server)) continue;
        const double busy_cores = 1e-6 * status->load_ppm * status->workers;
        const double slowdown = std::max(1.0, lane->second.slowdown);
        const double planned = kStuckFactor * planned_cores[node];
        // The slowdown that its results have shown explains a high load too, but not a full one.
        if (busy_cores < std::max({kStuckCoresMin, planned, std::min(slowdown * planned, kFullLoad * status->workers)})) continue;
        own.slowdowns.push_back(std::max(slowdown, kStallFactor * task->task.deadline / compute));
      }
}

// Nothing is probed while all is well, so a metered uplink carries no echoes.
void SiteSpeed::probe(const std::set<SiteResource>& lanes) {
  for (const SiteResource& lane : lanes) {
    const auto source = probe_sources_.find(lane);
    if (source == probe_sources_.end() || data_budget_.holds(lane.from, lane.to)) continue;
    const std::size_t link = link_between(wanted_.cluster(), lane.from, lane.to);
    // An echo would get only what an upload leaves.
    if (link != SitePath::kNoLink && transport_.shared<Uploads>().progress(wanted_.node_name(lane.to)).empty())
      probes_->probe_link(source->second, link, 1 / state_.lanes.at(lane).slowdown);
  }
  const Millis interval = wanted_.setup().switch_interval;
  const Millis period =
      std::max(std::clamp(kTrialRest * trial_time_, kTrialIntervalsMin * interval, kTrialIntervalsMax * interval),
               std::min(kTrialAgeShare * (state_.now - state_.changed_at), kTrialPeriodMax));
  if (std::ranges::all_of(lanes, &SiteResource::is_link) || state_.now - tried_at_ < period) return;
  tried_at_ = state_.now;
  choose_node_trials();
  probes_->try_nodes();
}

// Each slow node gets the longest request that a task would run there.
void SiteSpeed::choose_node_trials() {
  const SiteFacts known = facts();
  const auto is_down = [&](const SiteResource& resource) { return is_out(known.basis, resource); };
  std::map<std::size_t, SiteProbes::NodeTrial> trials;
  for (const auto& task : wanted_.tasks()) {
    if (task->is_removed) continue;
    for (const TaskRoute& route : task->assigned.usual_routes()) {
      if (std::ranges::any_of(resources_on(task->task, route), is_down) || data_budget_.holds(route.gateway, route.server))
        continue;
      for (const std::size_t node : {route.gateway, route.server}) {
        if (!known.basis.slow.contains(SiteResource::engine(node))) continue;
        // The trial sends the model's sample, and no frame of the camera.
        FleetTask sample = task->assigned.home ? task->task : as_planned(known.site, *task);
        sample.camera = {};
        sample.frames = {};
        const Millis compute = compute_on(known, sample, route, node);
        const std::shared_ptr<HeldModel>& model = wanted_.model_of(on_route(known.site, sample, route));
        if (compute > Millis(0) && (!trials.contains(node) || compute > trials[node].compute))
          trials[node] = {.node = node,
                          .source = sample.sources[route.source].node,
                          .loaded = {model, model->inputs.loaded},
                          .plan = plan_of(known.site, known.profiles, sample, route),
                          .compute = compute};
      }
    }
  }
  probes_->set_trials(std::move(trials), known.basis);
}

}  // namespace tideline::fleet
