// How a coordinator follows its site: what it observes goes to the controller, whose decisions become new plans.
#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "control/coordinator/coordinator.h"
#include "core/base/frozen_costs.h"
#include "net/client/uploads.h"
#include "planning/fleet/site.h"
#include "planning/fleet/task_variants.h"

namespace tideline::fleet {
namespace {

// The estimator's cost for each node does not depend on the number of samples, so they are collected for a while.
constexpr double kSamplesPerInterval = 10;
// A task is stalled after so many deadlines and periods without a result.
constexpr double kStallFactor = 2;
// A node that is so much busier than planned, while its tasks are stalled, is the cause.
constexpr double kStuckFactor = 2;
constexpr double kStuckCoresMin = 0.2;
constexpr double kFullLoad = 0.8;
// Beyond the deadline. By then a silent link has been noticed, and a request on a slow one has timed out.
constexpr Millis kLinkVerdictTime{10'000};
// In switch intervals. A congested link may look dead, and is measured when its tasks have left it.
constexpr double kSuspectIntervals = 3;
// A lost packet or a busy scheduler keeps a task on its standby for less.
constexpr Millis kStandbyTimeMin{3000};
// A node that is so much slower than planned loses more frames than a standby can take.
constexpr double kPlainSlowdown = 2;
constexpr std::size_t kMovesNamed = 4;
constexpr std::size_t kFleetSwitchesKept = 20;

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

std::vector<SiteResource> resources_on(const FleetTask& task, const TaskRoute& route) {
  const std::size_t source = task.sources[route.source].node;
  std::vector<SiteResource> resources{SiteResource::engine(route.gateway)};
  if (source != route.gateway) resources.push_back({source, route.gateway});
  if (route.server != route.gateway)
    resources.insert(resources.end(), {{route.gateway, route.server}, SiteResource::engine(route.server)});
  return resources;
}

// By the profile and the cluster file; 0 if the route computes nothing there.
Millis compute_on(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, const TaskRoute& route,
                  std::size_t node) {
  const FleetTask own = on_route(fleet, task, route);
  if (node == route.gateway) return Millis(run_ms(fleet, profiles, own, node, 0, route.blocks));
  if (node != route.server) return Millis(0);
  const auto blocks = static_cast<std::uint32_t>(profiles.of_task(own)[node]->blocks.size());
  return Millis(run_ms(fleet, profiles, own, node, route.blocks, blocks));
}

}  // namespace

void Coordinator::expect_traffic(Task& task) const {
  std::map<std::string, TaskTraffic::Expected> expected;
  const FleetTask running = as_planned(task);
  for (const TaskRoute& route : task.interim ? TaskPlacement() : task.plan.routes)
    for (const std::size_t node : {route.gateway, route.server}) {
      const Millis compute = compute_on(setup_.fleet, setup_.profiles, running, route, node);
      const auto [known, is_new] = expected.try_emplace(setup_.fleet.cluster.nodes[node].name,
                                                        TaskTraffic::Expected{static_cast<std::uint32_t>(node), compute});
      // Its results do not say by which of two cuts they came.
      if (!is_new && known->second.compute != compute) known->second.compute = Millis(0);
      if (task.task.max_loss) {
        const std::string option = option_name(plan_of(setup_.fleet, setup_.profiles, task.task, route));
        Millis& of_route = known->second.by_route.try_emplace({option, node == route.server}, compute).first->second;
        if (of_route != compute) of_route = Millis(0);
      }
      known->second.is_last = known->second.is_last || node == route.server;
      const std::size_t link = link_between(setup_.fleet.cluster, route.gateway, node);
      if (is_new && link != SitePath::kNoLink) known->second.uplink.emplace(link, setup_.fleet.cluster.links[link]);
      if (known->second.uplink && known->second.uplink->first != link) known->second.uplink.reset();
    }
  task.traffic->expect(std::move(expected));
}

bool Coordinator::is_stalled(const Task& task) const {
  // A window may take any time to fill.
  const bool sends_by_itself =
      !task.task.frames.has_readings() && !task.task.frames.is_submitted() && !setup_.fleet.models[task.task.model].is_live;
  const Millis limit = kStallFactor * (task.task.deadline + Millis(1e3 / (task.task.rate_hz * task.present_rate_share())));
  if (task.traffic->silence() < limit) return false;
  const FrameCounts frames = task.cameras ? task.cameras->counts() : task.feed ? task.feed->counts() : FrameCounts();
  if (task.place && !task.interim && sends_by_itself && !frames.is_away && !frames.ended) return true;
  task.traffic->resume();
  return false;
}

// A node on which every request times out gives no samples. It is taken for too slow to meet the deadline, until a trial says
// more.
void Coordinator::add_stuck_nodes(const std::vector<const Task*>& stalled, FleetObservation& seen) const {
  std::map<std::size_t, double> planned_cores;
  for (const auto& task : tasks_)
    for (const TaskRoute& route : task->place ? task->plan.routes : TaskPlacement())
      for (const std::size_t node : std::set{route.gateway, route.server})
        planned_cores[node] += task->rate_share * rate_on(task->task, task->plan.routes, route) *
                               compute_on(setup_.fleet, setup_.profiles, as_planned(*task), route, node).count() / 1e3;
  for (const Task* task : stalled)
    for (const TaskRoute& route : task->plan.routes)
      for (const std::size_t node : std::set{route.gateway, route.server}) {
        // The results of a standby say nothing about the server.
        const Millis on_standby = node == route.server ? task->traffic->time_on_standby().value_or(Millis(0)) : Millis(0);
        const Millis silence = task->traffic->silence() + on_standby;
        // A node behind a silent link has only a load from before the silence.
        const auto status =
            watch_->status(node, std::chrono::steady_clock::now() - std::chrono::duration_cast<Nanos>(silence / 2));
        const Millis compute = compute_on(setup_.fleet, setup_.profiles, as_planned(*task), route, node);
        const auto sampled = nodes_sampled_.find(node);
        if (!status || compute <= Millis(0) || (sampled != nodes_sampled_.end() && seen.now - sampled->second < silence / 2))
          continue;
        // A gateway is also busy when it runs the standby, whose results wait for an earlier request on a bad link.
        if (node != route.server && task->traffic->silence() < task->task.deadline + kLinkVerdictTime) continue;
        const double busy_cores = 1e-6 * status->load_ppm * status->workers;
        const double known = std::max(1.0, controller_->conditions().nodes[node].slowdown);
        const double planned = kStuckFactor * planned_cores[node];
        // The slowdown that its results have shown explains a load too, but not a full one.
        if (busy_cores < std::max({kStuckCoresMin, planned, std::min(known * planned, kFullLoad * status->workers)})) continue;
        seen.late.insert(SiteResource::engine(node));
        seen.samples.push_back({adapt::Sample::Kind::kSlowdown, static_cast<std::uint32_t>(node),
                                std::max(known, kStallFactor * task->task.deadline / compute)});
      }
}

// Nothing is probed while all is well, so a metered uplink carries no echoes.
void Coordinator::probe_links(FleetObservation& seen) {
  const Outage& basis = controller_->basis();
  for (const auto& task : tasks_)
    for (const TaskRoute& route : task->removed || basis.slow.empty() ? TaskPlacement() : task->home.value_or(task->plan.routes))
      for (const SiteResource& resource : resources_on(task->task, route))
        if (resource.is_link() && basis.slow.contains(resource))
          suspect_links_.try_emplace(resource, SuspectLink{task->task.sources[route.source].node, adapt::kNever});
  for (auto entry = suspect_links_.begin(); entry != suspect_links_.end();) {
    auto& [resource, suspect] = *entry;
    const std::size_t link = link_between(setup_.fleet.cluster, resource.from, resource.to);
    const bool is_down = is_out(seen.seen, resource);
    const bool was_late = seen.now - suspect.late_at < kSuspectIntervals * setup_.switch_interval;
    if (link == SitePath::kNoLink || !(was_late || basis.slow.contains(resource))) {
      entry = suspect_links_.erase(entry);
      continue;
    }
    if (was_late && is_down) suspect.late_at = seen.now;
    if (!was_late) suspect.late_at = adapt::kNever;
    if (!is_down) probes_->probe_link(suspect.source, link, controller_->conditions().links[link].bandwidth);
    ++entry;
  }
}

// A link that has seemed dead may only be slow, so it stays down until a probe has measured it.
void Coordinator::hold_unmeasured_links(const std::set<std::size_t>& measured, FleetObservation& seen) {
  const Outage reported = seen.seen;
  for (auto& [resource, suspect] : suspect_links_) {
    if (measured.contains(link_between(setup_.fleet.cluster, resource.from, resource.to))) suspect.is_unmeasured = false;
    if (is_out(reported, resource)) suspect.is_unmeasured = true;
    if (!suspect.is_unmeasured || seen.has_stopped_tasks) continue;
    if (controller_->basis().links.contains(resource)) seen.seen.links.insert(resource);
    if (controller_->basis().nodes.contains(resource.to)) seen.seen.nodes.insert(resource.to);
  }
}

FleetObservation Coordinator::observe(SteadyTime now) {
  SiteProbes::Outcomes probed = probes_->take();
  FleetObservation seen{
      .now = now - started_, .seen = outage_of(seen_), .samples = std::move(probed.samples), .trial_took = probed.trial_took};
  const bool takes_samples = now - sampled_ >= setup_.switch_interval / kSamplesPerInterval;
  if (takes_samples) sampled_ = now;
  for (std::size_t node = 0; node < setup_.fleet.cluster.nodes.size(); ++node)
    if (!transport_.shared<Uploads>().progress(setup_.fleet.cluster.nodes[node].name).empty()) seen.uploading.insert(node);
  std::vector<const Task*> stalled;
  for (const auto& task : tasks_) {
    if (task->removed) continue;
    seen.has_stopped_tasks = seen.has_stopped_tasks || (!task->place && task->state == TaskState::kDown);
    for (const adapt::Sample& sample : takes_samples ? task->traffic->take_samples() : std::vector<adapt::Sample>()) {
      if (sample.kind == adapt::Sample::Kind::kSlowdown) nodes_sampled_[sample.index] = seen.now;
      seen.samples.push_back(sample);
    }
    const bool has_stalled = is_stalled(*task);
    // A deployment takes its time, and its segments fill the link.
    const bool is_settled = !task->is_moving();
    const bool is_late = task->runner && task->place && is_settled && (has_stalled || task->traffic->is_late());
    // Hedges bridge a short fault. After that the task needs a plan with reservations.
    const std::optional<Millis> on_standby = task->place ? task->traffic->time_on_standby() : std::nullopt;
    for (const TaskRoute& route : on_standby ? task->plan.routes : TaskPlacement())
      nodes_sampled_[route.gateway] = std::max(nodes_sampled_[route.gateway], seen.now - task->traffic->silence());
    const bool is_hedged = on_standby >= std::max(setup_.switch_interval, kStandbyTimeMin);
    task->shortfall.update(seen.now,
                           {.is_short = has_stalled || is_late || on_standby, .switch_interval = setup_.switch_interval});
    const bool may_be_stuck = has_stalled || (is_hedged && on_standby >= kStallFactor * task->task.deadline);
    if (may_be_stuck && task->shortfall.is_urgent()) stalled.push_back(task.get());
    for (const TaskRoute& route : is_late || on_standby ? task->plan.routes : TaskPlacement())
      for (const SiteResource& resource : resources_on(task->task, route)) {
        const bool is_plain = !resource.is_link() && controller_->conditions().nodes[resource.to].slowdown >= kPlainSlowdown;
        const bool is_unbridged = is_plain || !task->has_second_route();
        const bool is_due = is_unbridged ? task->shortfall.is_urgent() : task->shortfall.is_lasting();
        if (!is_due && !(resource.is_link() && is_out(seen.seen, resource))) continue;
        const bool only_forwards = route.blocks == 0 && resource == SiteResource::engine(route.gateway);
        const bool is_cause = is_late && !only_forwards && (has_stalled || task->traffic->may_be_late_by(resource));
        if (!is_cause && !is_hedged && !is_out(seen.seen, resource)) continue;
        if (is_cause || (is_hedged && resource.to == route.server)) seen.late.insert(resource);
        if (resource.is_link()) suspect_links_[resource] = {task->task.sources[route.source].node, seen.now};
      }
  }
  if (!stalled.empty()) add_stuck_nodes(stalled, seen);
  if (takes_samples) probe_links(seen);
  hold_unmeasured_links(probed.links, seen);
  for (const auto& [link, suspect] : suspect_links_)
    if (suspect.late_at != adapt::kNever) seen.late.insert(link);
  if (costs_are_frozen()) seen.samples.clear();
  return seen;
}

void Coordinator::try_slow_nodes(const FleetDecision& decision) {
  // Trials are also chosen before each new plan, which may take all routes away from a slow node.
  if (!decision.wants_trial && !decision.replans) return;
  const Outage& basis = controller_->basis();
  std::map<std::size_t, SiteProbes::NodeTrial> trials;
  for (const auto& task : tasks_) {
    if (task->removed) continue;
    for (const TaskRoute& route : task->home.value_or(task->plan.routes)) {
      const std::vector<SiteResource> resources = resources_on(task->task, route);
      if (std::ranges::any_of(resources,
                              [&](const SiteResource& one) { return basis.nodes.contains(one.to) || basis.links.contains(one); }))
        continue;
      for (const std::size_t node : {route.gateway, route.server}) {
        if (!basis.slow.contains(SiteResource::engine(node))) continue;
        // The trial sends the model's sample, and no frame of the camera.
        FleetTask sample = task->home ? task->task : as_planned(*task);
        sample.camera = {};
        sample.frames = {};
        const Millis compute = compute_on(setup_.fleet, setup_.profiles, sample, route, node);
        const std::shared_ptr<HeldModel>& model = models_[on_route(setup_.fleet, sample, route).model];
        if (compute > Millis(0) && (!trials.contains(node) || compute > trials[node].compute))
          trials[node] = {.node = node,
                          .source = sample.sources[route.source].node,
                          .loaded = {model, model->inputs.loaded},
                          .plan = plan_of(setup_.fleet, setup_.profiles, sample, route),
                          .compute = compute};
      }
    }
  }
  probes_->set_trials(std::move(trials), basis);
  if (decision.wants_trial) probes_->try_nodes();
}

std::string Coordinator::placement_text(const Task& task) const {
  if (!task.place) return "not running";
  std::vector<std::string> names;
  for (const std::size_t node : task.plan.nodes) names.push_back(setup_.fleet.cluster.nodes[node].name);
  if (task.plan.tiled) return fmt::format("{} on {}", task.task.parties ? "private" : "tiles", fmt::join(names, ", "));
  std::string text = fmt::format("on {}", fmt::join(names, " and "));
  if (names.size() > 1) text += ", cut at " + task.plan.cut;
  if (names.size() > 1 && !task.plan.codec.empty() && task.plan.codec != "raw") text += " in " + task.plan.codec;
  if (const std::string variant = task.plan.first_variant(); !variant.empty()) text += " as variant " + variant;
  return task.rate_share < 1 ? fmt::format("{} at {:.3g}/s", text, task.rate_share * task.task.rate_hz) : text;
}

bool Coordinator::follow_site(bool has_new_costs) {
  const FleetDecision decision = controller_->update(observe(setup_.clock->now()));
  try_slow_nodes(decision);
  if (!has_plan_ || !(decision.replans || has_new_costs)) return false;
  const char* const otherwise = decision.replans ? "the reachable sources have changed" : "profiles or cameras were measured";
  if (!reconcile_because(decision.why.empty() ? otherwise : decision.why, true) && decision.replans) controller_->forget_switch();
  return true;
}

bool Coordinator::reconcile_because(const std::string& why, bool counts_stopped_tasks) {
  return switch_because(why, counts_stopped_tasks, [&] { reconcile(setup_.readmit); });
}

bool Coordinator::switch_because(const std::string& why, bool counts_stopped_tasks, const std::function<void()>& change) {
  std::vector<std::string> before;
  for (const auto& task : tasks_) before.push_back(task->place || counts_stopped_tasks ? placement_text(*task) : "");
  change();
  FleetSwitch done{.at = setup_.clock->now() - started_, .why = why};
  std::vector<std::string> named;
  for (std::size_t t = 0; t < tasks_.size(); ++t) {
    Task& task = *tasks_[t];
    const std::string after = placement_text(task);
    if (after == before[t] || before[t].empty()) continue;
    task.shortfall.note_new_plan();
    done.moves.push_back({task.task.name, before[t], after});
    const std::string bound = task.place && task.plan.bound ? fmt::format(" (within {})", format_millis(*task.plan.bound)) : "";
    if (named.size() < kMovesNamed) named.push_back(fmt::format("{} {}{}", task.task.name, after, bound));
  }
  if (done.moves.empty()) return false;
  if (done.moves.size() > named.size()) named.push_back(fmt::format("{} more", done.moves.size() - named.size()));
  const std::string line = fmt::format("new plan, because {}: {}", done.why, fmt::join(named, "; "));
  switches_.push_back(std::move(done));
  ++switch_count_;
  if (switches_.size() > kFleetSwitchesKept) switches_.erase(switches_.begin());
  const std::lock_guard lock(mutex_);
  news_.push_back(line);
  return true;
}

}  // namespace tideline::fleet
