#include "control/trial/lone_requests.h"

#include <algorithm>

#include <algorithm>

#include "core/base/quantile.h"
#include "planning/fleet/site.h"
#include "planning/fleet/task_variants.h"

namespace tideline::fleet {
namespace {

// The quantile of the time on links that stands for a free link.
constexpr double kLinksFree = 0.1;

Tier tier_of(const Fleet& fleet, const std::string& node) { return fleet.cluster.nodes[node_index(fleet.cluster, node)].tier; }

}  // namespace

LoneRequest lone_request(const Fleet& fleet, const Estimate& estimate) {
  LoneRequest expected{.rest = estimate.latency};
  for (const StageEstimate& stage : estimate.stages) {
    expected.engine(tier_of(fleet, stage.node)) += stage.compute;
    expected.rest -= stage.compute;
  }
  return expected;
}

Result<std::unique_ptr<LoneRequestMeter>> LoneRequestMeter::make(const Fleet& fleet, const FleetProfiles& profiles,
                                                                 const FleetPlan& plan) {
  std::unique_ptr<LoneRequestMeter> meter(new LoneRequestMeter(fleet));
  for (std::size_t j = 0; j < fleet.tasks.size(); ++j) {
    if (!plan.tasks[j].admitted || plan.tasks[j].tiled) continue;
    const FleetTask task = with_variant(fleet, fleet.tasks[j], plan.tasks[j].variant);
    for (const TaskRoute& route : plan.tasks[j].routes) {
      TIDELINE_TRY(const Estimate estimate, estimate_alone(fleet, profiles, task, route));
      const LoneRequest expected = lone_request(fleet, estimate);
      meter->of_task_[task.name].push_back(meter->sources_.size());
      meter->sources_.push_back({.expected = expected,
                                 .kind = {task.model, route.blocks, expected.total()},
                                 .first_node = fleet.cluster.nodes[task.sources[route.source].node].name,
                                 .last_node = fleet.cluster.nodes[route.server].name});
    }
  }
  return meter;
}

void LoneRequestMeter::add(const FleetTask& task, Millis latency, const RunAnswer& answer) {
  // A result that a filter or a cache gave says nothing of the engines.
  if (answer.stages.empty() || answer.origin.is_repeated) return;
  // Tasks in tiles are not simulated.
  const auto routes = of_task_.find(task.name);
  if (routes == of_task_.end()) return;
  // A request's first stage is on the node of its source, and replicas end at different nodes.
  const auto likeness = [&](std::size_t i) {
    const auto is_last = [&](const StageReport& stage) { return stage.node == sources_[i].last_node; };
    return std::tuple(sources_[i].first_node == answer.stages.front().node, is_last(answer.stages.back()),
                      std::ranges::any_of(answer.stages, is_last));
  };
  const std::size_t source = std::ranges::max(routes->second, {}, likeness);
  LoneRequest took{.rest = latency};
  Millis send{0};
  for (const StageReport& stage : answer.stages) {
    took.engine(tier_of(fleet_, stage.node)) += stage.compute;
    took.rest -= stage.queue + stage.compute + stage.send;
    send += stage.send;
  }
  const MutexLock lock(mutex_);
  Samples& samples = samples_[sources_[source].kind];
  samples.gateway_ms.push_back(took.gateway.count());
  samples.cloud_ms.push_back(took.cloud.count());
  samples.send_ms.push_back(send.count());
  samples.own_ms.push_back(took.rest.count());
}

std::vector<LoneRequest> LoneRequestMeter::measured() const {
  std::map<Kind, LoneRequest> of_kind;
  {
    const MutexLock lock(mutex_);
    for (const auto& [kind, samples] : samples_)
      of_kind[kind] = {.gateway = Millis(quantile(samples.gateway_ms, 0.5, QuantileRule::kNearestRank)),
                       .cloud = Millis(quantile(samples.cloud_ms, 0.5, QuantileRule::kNearestRank)),
                       .rest = Millis(quantile(samples.own_ms, 0.5, QuantileRule::kNearestRank) +
                                      quantile(samples.send_ms, kLinksFree, QuantileRule::kNearestRank))};
  }
  std::vector<LoneRequest> alone;
  for (const MeteredSource& source : sources_) {
    const auto found = of_kind.find(source.kind);
    alone.push_back(found == of_kind.end() ? source.expected : found->second);
  }
  return alone;
}

}  // namespace tideline::fleet
