#include "control/coordinator/observed/site_speed.h"

#include <algorithm>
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
// A task is stalled after so many deadlines and periods without a result.
constexpr double kStallFactor = 2;
// A node that is so much busier than planned, while its tasks are stalled, is the cause.
constexpr double kStuckFactor = 2;
constexpr double kStuckCoresMin = 0.2;
constexpr double kFullLoad = 0.8;
// So long after the deadline, a silent link has been noticed and a request on a slow one has timed out.
constexpr Millis kLinkVerdictTime{10'000};
// A link is probed for so many switch intervals. A congested one may look dead, and is measured when its tasks have left it.
constexpr double kSuspectIntervals = 3;
// A lost packet or a busy scheduler keeps a task on its standby for less than this.
constexpr Millis kStandbyTimeMin{3000};
// A node that is so much slower than planned loses more frames than a standby can take.
constexpr double kPlainSlowdown = 2;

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

// The routes to which the task returns when the site has recovered.
const TaskPlacement& usual_routes(const ManagedTask& task) {
  return task.assigned.home ? *task.assigned.home : task.assigned.plan.routes;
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
  const Millis interval = wanted_.setup().switch_interval;
  controller_ = std::make_unique<FleetController>(wanted_.cluster(), interval);
  probes_ = std::make_unique<SiteProbes>(transport_, wanted_.cluster(), interval / kLinkProbesPerInterval);
}

void SiteSpeed::forget_suspects() {
  suspect_links_.clear();
  node_sampled_at_.clear();
}

SiteFacts SiteSpeed::facts() const {
  return {.site = *costs_.snapshot().site, .profiles = costs_.profiles(), .seen = health_.seen(), .basis = controller_->basis()};
}

FleetDecision SiteSpeed::update() {
  const FleetObservation seen = observe();
  FleetDecision decision = controller_->update(seen);
  log_inputs(seen, decision);
  // Trials are also chosen before each new plan, which may take all routes away from a slow node.
  if (decision.wants_trial || decision.replans) choose_node_trials();
  if (decision.wants_trial) probes_->try_nodes();
  return decision;
}

void SiteSpeed::log_inputs(const FleetObservation& seen, const FleetDecision& decision) {
  if (!logs(LogLevel::kDebug) || (decision.why.empty() && seen.late == logged_late_)) return;
  logged_late_ = seen.late;
  std::vector<std::string> late;
  for (const SiteResource& resource : seen.late) late.push_back(resource_text(wanted_.cluster(), resource));
  log_decision("speed: {}; blamed for late tasks: [{}]; estimates that differ from the files: [{}]",
               decision.why.empty() ? "the basis stays" : "new basis: " + decision.why, fmt::join(late, ", "),
               adapt::describe(wanted_.cluster(), estimates()));
}

FleetObservation SiteSpeed::observe() {
  const SteadyTime now = wanted_.setup().clock->now();
  SiteProbes::Outcomes probed = probes_->take();
  FleetObservation seen{.now = now - started_at_,
                        .seen = outage_of(health_.seen()),
                        .samples = std::move(probed.samples),
                        .trial_took = probed.trial_took};
  const bool takes_samples = now - sampled_at_ >= wanted_.setup().switch_interval / kSamplesPerInterval;
  if (takes_samples) sampled_at_ = now;
  for (std::size_t node = 0; node < wanted_.cluster().nodes.size(); ++node)
    if (!transport_.shared<Uploads>().progress(wanted_.node_name(node)).empty()) seen.uploading.insert(node);
  std::vector<const ManagedTask*> stalled;
  for (const auto& task : wanted_.tasks()) {
    if (task->is_removed) continue;
    if (!task->assigned.place && task->state() == TaskState::kDown) seen.has_stopped_tasks = true;
    for (const adapt::Sample& sample : takes_samples ? task->io.traffic->take_samples() : std::vector<adapt::Sample>()) {
      if (sample.kind == adapt::Sample::Kind::kSlowdown) node_sampled_at_[sample.index] = seen.now;
      seen.samples.push_back(sample);
    }
    if (observe_task(*task, seen)) stalled.push_back(task.get());
  }
  if (!stalled.empty()) add_stuck_nodes(stalled, seen);
  if (takes_samples) probe_links(seen);
  hold_unmeasured_links(probed.links, seen);
  for (const auto& [link, suspect] : suspect_links_)
    if (suspect.late_at != adapt::kNever) seen.late.insert(link);
  if (costs_are_frozen()) seen.samples.clear();
  return seen;
}

// Adds the nodes and links that may cause the task's shortfall. Returns whether one of its nodes may be stuck.
bool SiteSpeed::observe_task(ManagedTask& task, FleetObservation& seen) {
  const Millis interval = wanted_.setup().switch_interval;
  const TaskTraffic& traffic = *task.io.traffic;
  const TaskPlacement& routes = task.assigned.plan.routes;
  if (std::ranges::any_of(routes, [&](const TaskRoute& route) { return data_budget_.has_held(route.gateway, route.server); })) {
    task.shortfall.update(seen.now, {.is_short = false, .switch_interval = interval});
    return false;
  }
  const bool has_stalled = is_stalled(task);
  // A deployment takes time, and its segments fill the link.
  const bool is_late = task.run.runner && task.assigned.place && !task.run.is_moving() && (has_stalled || traffic.is_late());
  // A standby bridges a short fault. After that the task needs a plan with reservations.
  const std::optional<Millis> on_standby = task.assigned.place ? traffic.time_on_standby() : std::nullopt;
  const bool stays_on_standby = on_standby >= std::max(interval, kStandbyTimeMin);
  for (const TaskRoute& route : on_standby ? routes : TaskPlacement())
    node_sampled_at_[route.gateway] = std::max(node_sampled_at_[route.gateway], seen.now - traffic.silence());
  task.shortfall.update(seen.now, {.is_short = has_stalled || is_late || on_standby, .switch_interval = interval});
  for (const TaskRoute& route : is_late || on_standby ? routes : TaskPlacement())
    for (const SiteResource& resource : resources_on(task.task, route)) {
      const bool is_plain = !resource.is_link() && estimates().nodes[resource.to].slowdown >= kPlainSlowdown;
      const bool is_due = is_plain || !task.has_second_route() ? task.shortfall.is_urgent() : task.shortfall.is_lasting();
      const bool is_down = is_out(seen.seen, resource);
      if (!is_due && !(resource.is_link() && is_down)) continue;
      const bool only_forwards = route.blocks == 0 && resource == SiteResource::engine(route.gateway);
      const bool is_cause = is_late && !only_forwards && (has_stalled || traffic.may_be_late_by(resource));
      if (!is_cause && !stays_on_standby && !is_down) continue;
      if (is_cause || (stays_on_standby && resource.to == route.server)) seen.late.insert(resource);
      if (resource.is_link()) suspect_links_[resource] = {task.task.sources[route.source].node, seen.now};
    }
  const bool may_be_stuck = has_stalled || (stays_on_standby && on_standby >= kStallFactor * task.task.deadline);
  return may_be_stuck && task.shortfall.is_urgent();
}

bool SiteSpeed::is_stalled(const ManagedTask& task) const {
  if (task.io.traffic->silence() < kStallFactor * task.result_interval()) return false;
  // A window of readings may take any time to fill, and a client may send nothing.
  const bool sends_regularly =
      !task.task.frames.has_readings() && !task.task.frames.is_submitted() && !wanted_.fleet().models[task.task.model].is_live;
  const FrameCounts frames = task.io.frame_counts().value_or(FrameCounts());
  if (task.assigned.place && !task.run.interim && sends_regularly && !frames.is_away && !frames.ended) return true;
  task.io.traffic->resume();
  return false;
}

// A node on which every request times out gives no samples. It counts as too slow for the deadline until a trial has measured it.
void SiteSpeed::add_stuck_nodes(const std::vector<const ManagedTask*>& stalled, FleetObservation& seen) const {
  const SiteFacts known = facts();
  std::map<std::size_t, double> planned_cores;
  for (const auto& task : wanted_.tasks())
    for (const TaskRoute& route : task->assigned.place ? task->assigned.plan.routes : TaskPlacement())
      for (const std::size_t node : std::set{route.gateway, route.server})
        planned_cores[node] += task->assigned.rate_share * rate_on(task->task, task->assigned.plan.routes, route) *
                               compute_on(known, as_planned(known.site, *task), route, node).count() / 1e3;
  for (const ManagedTask* task : stalled)
    for (const TaskRoute& route : task->assigned.plan.routes)
      for (const std::size_t node : std::set{route.gateway, route.server}) {
        const TaskTraffic& traffic = *task->io.traffic;
        // The results of a standby say nothing about the server.
        const Millis on_standby = node == route.server ? traffic.time_on_standby().value_or(Millis(0)) : Millis(0);
        const Millis silence = traffic.silence() + on_standby;
        // A node behind a silent link has only a load from before the silence. Probes are stamped with the real clock.
        const auto status = health_.probes().status(node, real_clock().now() - std::chrono::duration_cast<Nanos>(silence / 2));
        const Millis compute = compute_on(known, as_planned(known.site, *task), route, node);
        const auto sampled = node_sampled_at_.find(node);
        const bool has_samples = sampled != node_sampled_at_.end() && seen.now - sampled->second < silence / 2;
        if (!status || compute <= Millis(0) || has_samples) continue;
        // A gateway is also busy when it runs the standby, whose results wait for an earlier request on a bad link.
        if (node != route.server && traffic.silence() < task->task.deadline + kLinkVerdictTime) continue;
        const double busy_cores = 1e-6 * status->load_ppm * status->workers;
        const double slowdown = std::max(1.0, estimates().nodes[node].slowdown);
        const double planned = kStuckFactor * planned_cores[node];
        // The slowdown that its results have shown explains a high load too, but not a full one.
        if (busy_cores < std::max({kStuckCoresMin, planned, std::min(slowdown * planned, kFullLoad * status->workers)})) continue;
        seen.late.insert(SiteResource::engine(node));
        seen.samples.push_back({adapt::Sample::Kind::kSlowdown, static_cast<std::uint32_t>(node),
                                std::max(slowdown, kStallFactor * task->task.deadline / compute)});
      }
}

// Nothing is probed while all is well, so a metered uplink carries no echoes.
void SiteSpeed::probe_links(FleetObservation& seen) {
  const Outage& basis = controller_->basis();
  for (const auto& task : wanted_.tasks()) {
    if (task->is_removed || basis.slow.empty()) continue;
    for (const TaskRoute& route : usual_routes(*task))
      for (const SiteResource& resource : resources_on(task->task, route))
        if (resource.is_link() && basis.slow.contains(resource))
          suspect_links_.try_emplace(resource, SuspectLink{task->task.sources[route.source].node, adapt::kNever});
  }
  for (auto entry = suspect_links_.begin(); entry != suspect_links_.end();) {
    auto& [resource, suspect] = *entry;
    const std::size_t link = link_between(wanted_.cluster(), resource.from, resource.to);
    const bool is_down = is_out(seen.seen, resource);
    const bool was_late = seen.now - suspect.late_at < kSuspectIntervals * wanted_.setup().switch_interval;
    if (link == SitePath::kNoLink || !(was_late || basis.slow.contains(resource))) {
      entry = suspect_links_.erase(entry);
      continue;
    }
    if (was_late && is_down) suspect.late_at = seen.now;
    if (!was_late) suspect.late_at = adapt::kNever;
    if (!is_down && !data_budget_.holds(resource.from, resource.to))
      probes_->probe_link(suspect.source, link, estimates().links[link].bandwidth);
    ++entry;
  }
}

// A link that has seemed dead may only be slow, so it stays down until a probe has measured it.
void SiteSpeed::hold_unmeasured_links(const std::set<std::size_t>& measured, FleetObservation& seen) {
  const Outage reported = seen.seen;
  for (auto& [resource, suspect] : suspect_links_) {
    if (measured.contains(link_between(wanted_.cluster(), resource.from, resource.to))) suspect.is_unmeasured = false;
    if (is_out(reported, resource)) suspect.is_unmeasured = true;
    if (!suspect.is_unmeasured || seen.has_stopped_tasks) continue;
    if (controller_->basis().links.contains(resource)) seen.seen.links.insert(resource);
    if (controller_->basis().nodes.contains(resource.to)) seen.seen.nodes.insert(resource.to);
  }
}

// Each slow node gets the longest request that a task would run there.
void SiteSpeed::choose_node_trials() {
  const SiteFacts known = facts();
  const auto is_down = [&](const SiteResource& resource) { return is_out(known.basis, resource); };
  std::map<std::size_t, SiteProbes::NodeTrial> trials;
  for (const auto& task : wanted_.tasks()) {
    if (task->is_removed) continue;
    for (const TaskRoute& route : usual_routes(*task)) {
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
