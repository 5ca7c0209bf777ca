#include "planning/fleet/mean_site.h"

#include <algorithm>
#include <limits>
#include <map>

#include "planning/fleet/sums.h"
#include "planning/schedule/certify.h"
#include "planning/schedule/dual.h"

namespace tideline::fleet {
namespace {

// Least part of a place's time that a task keeps it busy, whatever its cut; 0: it may do without.
double least_load(const std::vector<Cut>& cuts, std::uint32_t place) {
  double least = std::numeric_limits<double>::infinity();
  for (const Cut& cut : cuts) {
    double load = 0;
    for (const StreamDemand& stream : cut.streams)
      for (const Visit& visit : stream.visits)
        if (visit.place == place) load += visit.busy_s * visit.rate_hz;
    least = std::min(least, load);
  }
  return least;
}

// How many tasks cannot run because places that most of them need are full, taken over places that no two tasks share.
std::size_t without_room(const Fleet& fleet, const Demands& demands, bool of_clouds) {
  std::map<std::uint32_t, std::vector<double>> loads;
  for (std::size_t j = 0; j < fleet.tasks.size(); ++j) {
    const std::vector<Cut>& cuts = demands.cuts(j);
    if (cuts.empty() || fleet.tasks[j].sources.size() > 1) continue;
    for (const Visit& visit : cuts.front().streams.front().visits) {
      const bool is_cloud = demands.is_engine(visit.place) && fleet.cluster.nodes[visit.place].tier == Tier::kCloud;
      const bool is_access =
          !demands.is_engine(visit.place) && visit.place < demands.up(fleet.cluster.links.size()) &&
          fleet.cluster.nodes[static_cast<std::size_t>(fleet.cluster.links[demands.link_of(visit.place)].from)].tier ==
              Tier::kDevice;
      if (!(of_clouds ? is_cloud : is_access)) continue;
      if (const double least = least_load(cuts, visit.place); least > 0) loads[visit.place].push_back(least);
    }
  }
  std::size_t out = 0;
  for (auto& [place, all] : loads) {
    std::sort(all.begin(), all.end());
    double load = 0;
    for (const double each : all) out += (load += each) > 1 ? 1 : 0;
  }
  return out;
}

}  // namespace

MeanSite mean_site(const Fleet& fleet, const Demands& demands, const SiteInstance& site) {
  MeanSite mean;
  mean.instance.bandwidth_share = site.instance.bandwidth_share;
  mean.instance.servers = site.instance.servers;
  std::vector<std::uint32_t> model_of(demands.kinds(), kNoModel);
  for (std::size_t j = 0; j < fleet.tasks.size(); ++j) {
    const std::vector<Cut>& cuts = demands.cuts(j);
    if (cuts.empty()) continue;
    schedule::Task task = site.instance.tasks[j];
    const auto touches = site.instance.touches_of(task);
    const double input_mb = touches.front().data_mb_s / fleet.tasks[j].rate_hz;
    std::uint32_t& model = model_of[demands.kind(j)];
    if (model == kNoModel) {
      model = static_cast<std::uint32_t>(mean.instance.models.size());
      struct CutLayer {
        schedule::Layer layer;
        std::uint32_t cut;
      };
      std::vector<CutLayer> ways;
      for (std::uint32_t c = 0; c < cuts.size(); ++c) {
        // A task has one number for all its gateways: the least of them promises no task too few.
        double compute_ms = std::numeric_limits<double>::infinity(), sent_mb = compute_ms;
        for (const StreamDemand& stream : cuts[c].streams) {
          double own_ms = 0, own_mb = 0;
          for (const Visit& visit : stream.visits) {
            if (demands.is_engine(visit.place)) {
              if (fleet.cluster.nodes[visit.place].tier == Tier::kEdge) own_ms += kMsPerSecond * visit.busy_s;
              continue;
            }
            const Link& link = fleet.cluster.links[demands.link_of(visit.place)];
            if (visit.place == demands.up(demands.link_of(visit.place)) &&
                fleet.cluster.nodes[static_cast<std::size_t>(link.from)].tier == Tier::kEdge)
              own_mb += visit.busy_s * link.bytes_per_s / 1e6;
          }
          compute_ms = std::min(compute_ms, own_ms);
          sent_mb = std::min(sent_mb, own_mb);
        }
        ways.push_back({{.ratio = sent_mb / input_mb, .gflop_per_mb = compute_ms / input_mb}, c});
      }
      std::stable_sort(ways.begin(), ways.end(), [](const CutLayer& a, const CutLayer& b) {
        return std::tie(a.layer.gflop_per_mb, a.layer.ratio) < std::tie(b.layer.gflop_per_mb, b.layer.ratio);
      });
      schedule::TaskModel& layers = mean.instance.models.emplace_back();
      std::vector<std::uint32_t>& chosen = mean.cuts.emplace_back();
      for (const CutLayer& way : ways) {
        if (!layers.layers.empty() && way.layer.ratio >= layers.layers.back().ratio) continue;
        layers.layers.push_back(way.layer);
        chosen.push_back(way.cut);
      }
    }
    task.model = model;
    task.latency_s = 1;  // what is sent in a second takes a second of its part of the link
    task.first_touch = mean.instance.touches.size();
    mean.instance.touches.insert(mean.instance.touches.end(), touches.begin(), touches.end());
    mean.instance.tasks.push_back(task);
    mean.tasks.push_back(j);
  }
  return mean;
}

MeanBound bound_of(const Fleet& fleet, const Demands& demands, const MeanSite& mean, const FleetPlanOptions& options) {
  MeanBound bound;
  bound.prices = schedule::solve_dual(mean.instance, schedule::CutTable(mean.instance),
                                      {.threads = options.threads, .cancel = options.cancel})
                     .multipliers;
  bound.tasks_most =
      std::min(schedule::bound_of(mean.instance, bound.prices).upper_bound, static_cast<double>(mean.tasks.size()));
  for (const bool of_clouds : {false, true})
    bound.tasks_most =
        std::min(bound.tasks_most, static_cast<double>(mean.tasks.size() - without_room(fleet, demands, of_clouds)));
  return bound;
}

}  // namespace tideline::fleet
