// How a coordinator follows its site: what it observes goes to the controller, whose decisions become new plans.
#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "control/coordinator/coordinator.h"
#include "planning/fleet/site.h"

namespace tideline::fleet {
namespace {

// The estimator's cost for each node does not depend on the number of samples, so they are collected for a while.
constexpr double kSamplesPerInterval = 10;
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
  if (node == route.gateway) return Millis(run_ms(fleet, profiles, task, node, 0, route.blocks));
  if (node != route.server) return Millis(0);
  const auto blocks = static_cast<std::uint32_t>(profiles.of_task(task)[node]->blocks.size());
  return Millis(run_ms(fleet, profiles, task, node, route.blocks, blocks));
}

}  // namespace

void Coordinator::expect_traffic(Task& task) const {
  std::map<std::string, TaskTraffic::Expected> expected;
  for (const TaskRoute& route : task.plan.routes)
    for (const std::size_t node : {route.gateway, route.server}) {
      const Millis compute = compute_on(setup_.fleet, setup_.profiles, task.task, route, node);
      const auto [known, is_new] = expected.try_emplace(setup_.fleet.cluster.nodes[node].name,
                                                        TaskTraffic::Expected{static_cast<std::uint32_t>(node), compute});
      // Its results do not say by which of two cuts they came.
      if (!is_new && known->second.compute != compute) known->second.compute = Millis(0);
    }
  task.traffic->expect(std::move(expected));
}

// Nothing is probed while all is well, so a metered uplink carries no echoes.
FleetObservation Coordinator::observe(SteadyTime now) {
  SiteProbes::Outcomes probed = probes_->take();
  FleetObservation seen{
      .now = now - started_, .seen = outage_of(seen_), .samples = std::move(probed.samples), .trial_took = probed.trial_took};
  const bool takes_samples = now - sampled_ >= setup_.switch_interval / kSamplesPerInterval;
  if (takes_samples) sampled_ = now;
  const Outage& basis = controller_->basis();
  const auto probe = [&](const Task& task, const TaskPlacement& routes, bool is_late) {
    for (const TaskRoute& route : routes)
      for (const SiteResource& resource : resources_on(task.task, route)) {
        if (is_late) seen.late.insert(resource);
        if (!resource.is_link() || !takes_samples || basis.links.contains(resource) ||
            !(is_late || basis.slow.contains(resource)))
          continue;
        const std::size_t link = link_between(setup_.fleet.cluster, resource.from, resource.to);
        probes_->probe_link(task.task.sources[route.source].node, link, controller_->conditions().links[link].bandwidth);
      }
  };
  for (const auto& task : tasks_) {
    if (task->removed) continue;
    seen.has_stopped_tasks = seen.has_stopped_tasks || (!task->place && task->state == TaskState::kDown);
    if (takes_samples)
      for (const adapt::Sample& sample : task->traffic->take_samples()) seen.samples.push_back(sample);
    const bool is_late = task->runner && task->place && task->traffic->is_late();
    if (is_late || (task->place && !basis.slow.empty())) probe(*task, task->plan.routes, is_late);
    if (task->home && !basis.slow.empty()) probe(*task, *task->home, false);
  }
  return seen;
}

void Coordinator::try_slow_nodes() {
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
        FleetTask sample = task->task;
        sample.camera = {};
        sample.frames = {};
        const Millis compute = compute_on(setup_.fleet, setup_.profiles, sample, route, node);
        if (compute > Millis(0) && (!trials.contains(node) || compute > trials[node].compute))
          trials[node] = {.node = node,
                          .source = sample.sources[route.source].node,
                          .loaded = models_[sample.model]->inputs.loaded,
                          .plan = plan_of(setup_.fleet, setup_.profiles, sample, route),
                          .compute = compute};
      }
    }
  }
  std::vector<SiteProbes::NodeTrial> list;
  for (auto& [node, trial] : trials) list.push_back(std::move(trial));
  probes_->try_nodes(std::move(list));
}

std::string Coordinator::placement_text(const Task& task) const {
  if (!task.place) return "not running";
  std::vector<std::string> names;
  for (const std::size_t node : task.plan.nodes) names.push_back(setup_.fleet.cluster.nodes[node].name);
  if (task.plan.tiled) return fmt::format("tiles on {}", fmt::join(names, ", "));
  std::string text = fmt::format("on {}", fmt::join(names, " and "));
  if (names.size() > 1) text += ", cut at " + task.plan.cut;
  return task.rate_share < 1 ? fmt::format("{} at {:.3g}/s", text, task.rate_share * task.task.rate_hz) : text;
}

bool Coordinator::follow_site(bool has_new_costs) {
  const SteadyTime now = setup_.clock->now();
  const FleetDecision decision = controller_->update(observe(now));
  if (decision.wants_trial) try_slow_nodes();
  if (!has_plan_ || !(decision.replans || has_new_costs)) return false;
  std::vector<std::string> before;
  for (const auto& task : tasks_) before.push_back(placement_text(*task));
  reconcile(setup_.readmit);
  if (!decision.replans) return true;
  FleetSwitch done{.at = now - started_, .why = decision.why};
  std::vector<std::string> named;
  for (std::size_t t = 0; t < tasks_.size(); ++t) {
    const Task& task = *tasks_[t];
    const std::string after = placement_text(task);
    if (after == before[t]) continue;
    done.moves.push_back({task.task.name, before[t], after});
    const std::string bound = task.place && task.plan.bound ? fmt::format(" (within {})", format_millis(*task.plan.bound)) : "";
    if (named.size() < kMovesNamed) named.push_back(fmt::format("{} {}{}", task.task.name, after, bound));
  }
  if (done.moves.empty() || done.why.empty()) {
    controller_->forget_switch();
    return true;
  }
  if (done.moves.size() > named.size()) named.push_back(fmt::format("{} more", done.moves.size() - named.size()));
  const std::string line = fmt::format("new plan, because {}: {}", done.why, fmt::join(named, "; "));
  switches_.push_back(std::move(done));
  if (switches_.size() > kFleetSwitchesKept) switches_.erase(switches_.begin());
  const std::lock_guard lock(mutex_);
  news_.push_back(line);
  return true;
}

}  // namespace tideline::fleet
