#include "research/sim/fleet/simulate_run.h"

#include <algorithm>

#include "control/tasks/task_source.h"
#include "core/base/quantile.h"
#include "planning/cost/cost.h"
#include "planning/fleet/site.h"
#include "planning/fleet/stealing_admission.h"
#include "planning/fleet/task_variants.h"
#include "research/sim/site_queues.h"

namespace tideline::fleet {
namespace {

// The steps of one request: computing and calls on the way up, the answers on the way back. With `measured`, what it took alone,
// engines take what they took, and what the rest took over what the cost model says comes on top.
Result<std::vector<sim::SiteStep>> steps_of(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task,
                                            const TaskRoute& route, const LoneRequest* measured) {
  TIDELINE_TRY(const Estimate alone, estimate_alone(fleet, profiles, task, route));
  const std::size_t links = fleet.cluster.links.size();
  std::vector<sim::SiteStep> steps;
  LoneRequest expected = lone_request(fleet, alone);
  LoneRequest takes = measured == nullptr ? expected : *measured;
  for (const StageEstimate& stage : alone.stages) {
    const std::size_t node = node_index(fleet.cluster, stage.node);
    if (stage.has_segment) {
      // Two nodes of one tier divide its time as the cost model does.
      const Tier tier = fleet.cluster.nodes[node].tier;
      const double part = stage.compute < expected.engine(tier) ? stage.compute / expected.engine(tier) : 1;
      steps.push_back({.where = node, .amount = part * takes.engine(tier).count() / 1e3});
    }
    for (const HopEstimate& hop : alone.hops)
      if (hop.at == stage.at)
        steps.push_back({.is_link = true,
                         .where = hop.link,
                         .amount = static_cast<double>(hop.bytes),
                         .then_s = hop.rtt.count() / 2e3 + hop.coding.count() / 1e3});
  }
  for (auto hop = alone.hops.rbegin(); hop != alone.hops.rend(); ++hop)
    steps.push_back({.is_link = true,
                     .where = links + hop->link,
                     .amount = static_cast<double>(hop->result_bytes),
                     .then_s = hop->rtt.count() / 2e3});
  steps.back().then_s += std::max(0.0, (takes.rest - expected.rest).count() / 1e3);
  return steps;
}

sim::SiteDrop drop_of(const FleetTask& task) {
  return task.drop == "oldest" ? sim::SiteDrop::kOldest : task.drop == "newest" ? sim::SiteDrop::kNewest : sim::SiteDrop::kNone;
}

void add_latencies(const FleetTask& task, const std::vector<double>& latencies_ms, TaskFigures& figures) {
  figures.late =
      static_cast<std::uint64_t>(std::ranges::count_if(latencies_ms, [&](double ms) { return ms > task.deadline.count(); }));
  figures.requests = latencies_ms.size() + figures.dropped;
  figures.median_ms = quantile(latencies_ms, 0.5, QuantileRule::kNearestRank);
  figures.p95_ms = quantile(latencies_ms, 0.95, QuantileRule::kNearestRank);
  figures.p99_ms = quantile(latencies_ms, 0.99, QuantileRule::kNearestRank);
}

// These tasks share nothing with the others.
void simulate_stealing(const Fleet& fleet, const FleetProfiles& profiles, const FleetPlan& plan, const TrialSettings& settings,
                       std::vector<TaskFigures>& figures) {
  std::vector<std::size_t> tasks;
  std::vector<TileLoad> loads;
  std::vector<std::vector<Millis>> arrivals;
  for (std::size_t j = 0, number = 0; j < fleet.tasks.size(); number += fleet.tasks[j++].sources.size()) {
    const FleetTask& task = fleet.tasks[j];
    auto load =
        task.stealing && plan.tasks[j].tiled ? tile_load_of(fleet, profiles, task, plan.tasks[j].tiled->tiling) : std::nullopt;
    if (!load) continue;
    tasks.push_back(j);
    loads.push_back(std::move(*load));
    const SourcePace pace = pace_of(task, 0, settings.timing(fleet, profiles, task, number));
    std::vector<Millis>& times = arrivals.emplace_back();
    for (Millis at = pace.late_start; at < settings.duration; at += pace.gap ? pace.gap() : Millis(1e3 / pace.rate_hz))
      times.push_back(at);
  }
  const auto frames = simulate_tiles(loads, arrivals);
  for (std::size_t s = 0; s < tasks.size(); ++s) {
    std::vector<double> latencies_ms;
    for (std::size_t n = 0; n < frames[s].size(); ++n) latencies_ms.push_back((frames[s][n].finished - arrivals[s][n]).count());
    add_latencies(fleet.tasks[tasks[s]], latencies_ms, figures[tasks[s]]);
  }
}

}  // namespace

Result<std::vector<TaskFigures>> simulate_run(const Fleet& fleet, const FleetProfiles& profiles, const FleetPlan& plan,
                                              const TrialSettings& settings, const std::vector<LoneRequest>& alone,
                                              const CancelToken& cancel) {
  sim::SiteQueues site{.engines = fleet.cluster.nodes.size(),
                       .link_bytes_per_s = {},
                       .streams = {},
                       .duration_s = settings.duration.count() / 1e3,
                       .cancel = cancel};
  for (std::size_t node = 0; node < site.engines; ++node) site.workers.push_back(workers_of(fleet, profiles, node));
  for (const Link& link : fleet.cluster.links) site.link_bytes_per_s.push_back(link.bytes_per_s);
  for (const Link& link : fleet.cluster.links) site.link_bytes_per_s.push_back(link.back_bytes_per_s);
  std::vector<std::size_t> task_of;
  for (std::size_t j = 0, number = 0; j < fleet.tasks.size(); number += fleet.tasks[j++].sources.size()) {
    if (!plan.tasks[j].admitted || plan.tasks[j].tiled) continue;
    const FleetTask task = with_variant(fleet, fleet.tasks[j], plan.tasks[j].variant);
    const TaskPlacement& routes = plan.tasks[j].routes;
    for (std::size_t r = 0; r < routes.size(); ++r) {
      const std::size_t i = routes[r].source, replicas = replicas_of(routes, i);
      SourcePace pace = pace_of(task, i, settings.timing(fleet, profiles, task, number + i));
      // A replica takes every n-th request of its source; only a task with one source has several.
      for (std::size_t turn = 0; turn < r % replicas; ++turn)
        pace.late_start += pace.gap ? pace.gap() : Millis(1e3 / pace.rate_hz);
      sim::SiteStream stream{.first_s = pace.late_start.count() / 1e3,
                             .gap_s = static_cast<double>(replicas) / pace.rate_hz,
                             .gap = {},
                             .deadline_s = task.deadline.count() / 1e3,
                             .in_flight = pace.in_flight,
                             .drop = drop_of(task)};
      if (pace.gap)
        stream.gap = [gap = pace.gap, replicas]() {
          Millis sum{0};
          for (std::size_t turn = 0; turn < replicas; ++turn) sum += gap();
          return sum.count() / 1e3;
        };
      TIDELINE_TRY(stream.steps, steps_of(fleet, profiles, task, routes[r], alone.empty() ? nullptr : &alone[task_of.size()]));
      site.streams.push_back(std::move(stream));
      task_of.push_back(j);
    }
  }
  TIDELINE_TRY(const auto seen, sim::simulate_site(site));
  std::vector<TaskFigures> figures(fleet.tasks.size());
  for (std::size_t j = 0; j < fleet.tasks.size(); ++j) {
    TaskFigures& own = figures[j];
    std::vector<double> latencies_ms;
    for (std::size_t s = 0; s < seen.size(); ++s) {
      if (task_of[s] != j) continue;
      for (const double latency_s : seen[s].latency_s) latencies_ms.push_back(1e3 * latency_s);
      own.dropped += seen[s].dropped;
    }
    add_latencies(fleet.tasks[j], latencies_ms, own);
  }
  simulate_stealing(fleet, profiles, plan, settings, figures);
  return figures;
}

}  // namespace tideline::fleet
