#include "planning/fleet/mean_site.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <map>
#include <numeric>

#include "planning/fleet/plan_report.h"
#include "planning/fleet/site.h"
#include "planning/fleet/site_policies.h"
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
    for (const double each : all) out += (load += each) > demands.capacity(place) ? 1 : 0;
  }
  return out;
}

// The bound of any site. For prices p >= 0 of the places, no plan has more tasks than
//   sum of p + sum over tasks of max(0, 1 - the price of its cheapest cut),
// which is minimised by subgradient steps of Polyak's length.
class RouteBound {
 public:
  RouteBound(const Fleet& fleet, const Demands& demands) : demands_(demands), kinds_(demands.kinds()) {
    for (std::size_t j = 0; j < fleet.tasks.size(); ++j) kinds_[demands.kind(j)] = {j, kinds_[demands.kind(j)].count + 1};
  }

  // A bound that the plan has stays, with its prices, unless this one allows fewer tasks.
  void add_to(FleetPlan& plan, const CancelToken& cancel) const {
    const double admitted = plan.admitted();
    std::vector<double> prices(demands_.places()), best_prices = prices;
    double best = std::numeric_limits<double>::infinity(), damping = 1;
    for (int step = 0; step < kSteps; ++step) {
      std::vector<double> excess(prices.size(), -1);
      const double bound = value_at(prices, excess);
      if (bound < best)
        std::tie(best, best_prices) = std::pair(bound, prices);
      else
        damping *= kDamping;
      double squares = 0;
      for (std::size_t p = 0; p < prices.size(); ++p)
        if (prices[p] > 0 || excess[p] > 0) squares += excess[p] * excess[p];
      if (squares == 0 || best <= admitted || cancel.cancelled()) break;
      for (std::size_t p = 0; p < prices.size(); ++p)
        prices[p] = std::max(0.0, prices[p] + damping * (bound - admitted) / squares * excess[p]);
    }
    if (plan.upper_bound && std::floor(best + kBoundRounding) >= std::floor(*plan.upper_bound)) return;
    plan.upper_bound = best;
    for (FleetResource& resource : plan.resources)
      resource.price = best_prices[resource.is_link ? demands_.up(resource.index) : resource.index] / resource.capacity;
  }

 private:
  static constexpr double kBoundRounding = 1e-6;
  static constexpr int kSteps = 120;
  static constexpr double kDamping = 0.93;  // after a step that did not lower the bound
  struct Kind {
    std::size_t task = 0;
    double count = 0;
  };

  template <class Add>
  void each_load(const Cut& cut, const Add& add) const {
    for (const StreamDemand& stream : cut.streams)
      for (const Visit& visit : stream.visits) add(visit.place, demands_.load_of(visit));
  }

  // Adds the loads of the cheapest cuts to `excess`.
  double value_at(const std::vector<double>& prices, std::vector<double>& excess) const {
    double value = std::accumulate(prices.begin(), prices.end(), 0.0);
    for (const Kind& kind : kinds_) {
      const Cut* cheapest = nullptr;
      double least = 1;
      for (const Cut& cut : demands_.cuts(kind.task)) {
        double price = 0;
        each_load(cut, [&](std::uint32_t place, double load) { price += prices[place] * load; });
        if (price < least) std::tie(cheapest, least) = std::pair(&cut, price);
      }
      if (cheapest == nullptr) continue;
      value += kind.count * (1 - least);
      each_load(*cheapest, [&](std::uint32_t place, double load) { excess[place] += kind.count * load; });
    }
    return value;
  }

  const Demands& demands_;
  std::vector<Kind> kinds_;
};

// The exact dual takes time that is cubic in the gateways.
constexpr std::size_t kDualGatewaysMax = 500;

bool has_only_default_cuts(const Fleet& fleet, const Demands& demands) {
  std::vector<bool> is_checked(demands.kinds());
  for (std::size_t j = 0; j < fleet.tasks.size(); ++j) {
    if (is_checked[demands.kind(j)]) continue;
    is_checked[demands.kind(j)] = true;
    if (!std::ranges::all_of(demands.cuts(j), [&](const Cut& cut) { return demands.is_default(j, cut); })) return false;
  }
  return true;
}

}  // namespace

MeanSite mean_site(const Fleet& fleet, const Demands& demands, const SiteInstance& site) {
  MeanSite mean;
  mean.instance.bandwidth_share = site.instance.bandwidth_share;
  mean.instance.servers = site.instance.servers;
  for (std::size_t i = 0; i < site.gateways.size(); ++i)
    mean.instance.servers[i].capacity_gflop_s *= demands.capacity(static_cast<std::uint32_t>(site.gateways[i]));
  std::vector<std::uint32_t> model_of(demands.kinds(), kNoModel);
  for (std::size_t j = 0; j < fleet.tasks.size(); ++j) {
    const std::vector<Cut>& cuts = demands.cuts(j);
    if (std::ranges::none_of(cuts, [&](const Cut& cut) { return demands.is_default(j, cut); })) continue;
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
        if (!demands.is_default(j, cuts[c])) continue;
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

Status add_bound(const Fleet& fleet, const FleetProfiles& profiles, const Demands& demands, const FleetPlanOptions& options,
                 FleetPlan& plan) {
  const auto site = unchecked_site_instance(fleet, profiles);
  if (!site || site->gateways.size() > kDualGatewaysMax || !has_only_default_cuts(fleet, demands)) {
    RouteBound(fleet, demands).add_to(plan, options.cancel);
  } else {
    const MeanSite mean = mean_site(fleet, demands, *site);
    const schedule::Multipliers prices = schedule::solve_dual(mean.instance, schedule::CutTable(mean.instance),
                                                              {.threads = options.threads, .cancel = options.cancel})
                                             .multipliers;
    plan.upper_bound = schedule::bound_of(mean.instance, prices).upper_bound;
    set_prices(*site, prices, plan);
    // That instance has no servers, so it would put their price on the gateways.
    if (searches_freely(options.policy)) RouteBound(fleet, demands).add_to(plan, options.cancel);
    for (const bool of_clouds : {false, true})
      plan.upper_bound =
          std::min(*plan.upper_bound, static_cast<double>(mean.tasks.size() - without_room(fleet, demands, of_clouds)));
  }
  if (options.cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
  return {};
}

Result<std::vector<PolicyChoice>> policy_choices(const Fleet& fleet, const FleetProfiles& profiles, const Demands& demands,
                                                 const FleetPlanOptions& options) {
  TIDELINE_TRY(const SiteInstance site, unchecked_site_instance(fleet, profiles));
  const MeanSite mean = mean_site(fleet, demands, site);
  std::vector<PolicyChoice> choices;
  if (mean.tasks.empty()) return choices;
  std::vector<std::int64_t> priorities;
  priorities.reserve(mean.tasks.size());
  for (const std::size_t j : mean.tasks) priorities.push_back(fleet.tasks[j].priority);
  TIDELINE_TRY(const std::vector<std::uint32_t> layers, run_by_priority(mean.instance, priorities, options));
  for (std::size_t n = 0; n < layers.size(); ++n)
    if (layers[n] > 0) choices.push_back({.task = mean.tasks[n], .cut = mean.cuts[mean.instance.tasks[n].model][layers[n] - 1]});
  std::ranges::stable_sort(choices, std::greater<>(),
                           [&](const PolicyChoice& choice) { return fleet.tasks[choice.task].priority; });
  return choices;
}

}  // namespace tideline::fleet
