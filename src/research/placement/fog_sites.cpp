#include "research/placement/fog_sites.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <queue>
#include <set>
#include <utility>

#include <fmt/format.h>

#include "research/placement/cbc.h"
#include "research/placement/problem.h"

namespace tideline::placement {
namespace {

std::vector<std::size_t> nodes_of_tier(const Cluster& cluster, Tier tier) {
  std::vector<std::size_t> nodes;
  for (std::size_t node = 0; node < cluster.nodes.size(); ++node)
    if (cluster.nodes[node].tier == tier) nodes.push_back(node);
  return nodes;
}

// Vectors are by node.
struct Coverage {
  std::vector<std::size_t> devices, sites;
  std::vector<std::vector<std::size_t>> in_reach;  // the devices of a site, and the sites of a device; the nearest first
  std::vector<double> cost;
  std::size_t capacity = 0;
};

Result<Coverage> coverage_of(const Cluster& topology, const Network& network, const FogQuestion& question) {
  Coverage coverage{nodes_of_tier(topology, Tier::kDevice), nodes_of_tier(topology, Tier::kEdge),
                    std::vector<std::vector<std::size_t>>(network.size()), std::vector<double>(network.size(), 1)};
  coverage.capacity = question.devices_max > 0 ? question.devices_max : coverage.devices.size();
  if (coverage.devices.empty() || coverage.sites.empty())
    return Error{ErrorCode::kInvalidArgument, "the topology needs nodes of the tier device, and sites of the tier edge"};
  const Node& first = topology.nodes[coverage.sites.front()];
  for (const std::size_t site : coverage.sites) {
    const Node& node = topology.nodes[site];
    if (node.price.has_value() != first.price.has_value())
      return Error{
          ErrorCode::kInvalidArgument,
          fmt::format("only one of the sites '{}' and '{}' has a price: give one to all or none", first.name, node.name)};
    if (node.price) coverage.cost[site] = *node.price * cores_of(node);
  }
  for (const std::size_t device : coverage.devices) {
    const auto delay = [&](std::size_t site) {
      return network.route(device, site).exists ? network.route(device, site).delay_ms : HUGE_VAL;
    };
    std::vector<std::size_t>& sites = coverage.in_reach[device] = coverage.sites;
    std::ranges::stable_sort(sites, {}, delay);
    const double nearest = delay(sites.front());
    std::erase_if(sites, [&](std::size_t site) { return delay(site) > question.delay.count() * (1 + kSlack); });
    if (sites.empty())
      return Error{
          ErrorCode::kInfeasible,
          fmt::format(
              "no site is within the delay of {} of '{}': {}", format_millis(question.delay), topology.nodes[device].name,
              std::isinf(nearest) ? "no links lead to one" : "the nearest is " + format_millis(Millis(nearest)) + " away")};
    for (const std::size_t site : sites) coverage.in_reach[site].push_back(device);
  }
  return coverage;
}

// A largest assignment of devices to the open sites, by augmenting paths.
class SiteMatching {
 public:
  explicit SiteMatching(const Coverage& coverage) : coverage_(&coverage), site_of_(coverage.cost.size(), kNoSite) {}

  // Returns how many more devices are served.
  std::size_t open(std::size_t site) {
    open_.insert(site);
    std::size_t gained = 0;
    for (std::vector<bool> seen; gained < coverage_->capacity; ++gained) {
      seen.assign(site_of_.size(), false);
      if (!take_device(site, seen)) break;
    }
    return gained;
  }

  std::optional<std::size_t> unserved() const {
    const auto found = std::ranges::find(coverage_->devices, kNoSite, [&](std::size_t device) { return site_of_[device]; });
    return found == coverage_->devices.end() ? std::nullopt : std::optional(*found);
  }

  // Moves devices to nearer sites that have room. REQUIRES: all are served.
  FogSites result() {
    std::vector<std::size_t> served(site_of_.size());
    for (const std::size_t device : coverage_->devices) ++served[site_of_[device]];
    FogSites fog;
    for (const std::size_t device : coverage_->devices) {
      --served[site_of_[device]];
      const std::size_t site = *std::ranges::find_if(coverage_->in_reach[device], [&](std::size_t each) {
        return open_.contains(each) && served[each] < coverage_->capacity;
      });
      ++served[fog.site_of[device] = site];
    }
    for (const std::size_t site : open_)
      if (served[site] > 0) {
        fog.sites.push_back(site);
        fog.cost += coverage_->cost[site];
      }
    return fog;
  }

 private:
  static constexpr std::size_t kNoSite = static_cast<std::size_t>(-1);

  // The site gains a device, and no other site loses one.
  bool take_device(std::size_t site, std::vector<bool>& seen) {
    seen[site] = true;
    const std::vector<std::size_t>& devices = coverage_->in_reach[site];
    auto found = std::ranges::find(devices, kNoSite, [&](std::size_t device) { return site_of_[device]; });
    if (found == devices.end())
      found = std::ranges::find_if(
          devices, [&](std::size_t device) { return !seen[site_of_[device]] && take_device(site_of_[device], seen); });
    if (found != devices.end()) site_of_[*found] = site;
    return found != devices.end();
  }

  const Coverage* coverage_;
  std::vector<std::size_t> site_of_;
  std::set<std::size_t> open_;
};

Link link_along(const Network& network, std::size_t from, std::size_t to) {
  const RouteSums& route = network.route(from, to);
  const auto narrowest = [&](std::size_t start, std::size_t end) {
    double bytes_per_s = HUGE_VAL;
    network.for_each_arc(start, end,
                         [&](std::size_t arc) { bytes_per_s = std::min(bytes_per_s, network.arcs()[arc].bytes_per_s); });
    return bytes_per_s;
  };
  return {.bytes_per_s = narrowest(from, to),
          .back_bytes_per_s = narrowest(to, from),
          .rtt = Millis(route.delay_ms + network.route(to, from).delay_ms),
          .availability = std::exp(-route.risk),
          .price = route.price};
}

}  // namespace

Result<FogSites> greedy_fog_sites(const Cluster& topology, const Network& network, const FogQuestion& question) {
  TIDELINE_TRY(const Coverage coverage, coverage_of(topology, network, question));
  SiteMatching matching(coverage);
  // A site's gain only falls as others open, so its last cost per device is a lower bound.
  using Offer = std::pair<double, std::size_t>;
  std::priority_queue<Offer, std::vector<Offer>, std::greater<>> offers;
  for (const std::size_t site : coverage.sites) offers.emplace(0, site);
  while (!offers.empty() && matching.unserved()) {
    const std::size_t site = offers.top().second;
    offers.pop();
    SiteMatching trial = matching;
    const std::size_t gained = trial.open(site);
    if (gained == 0) continue;
    const Offer offer{coverage.cost[site] / static_cast<double>(gained), site};
    if (offers.empty() || offer <= offers.top())
      matching = std::move(trial);
    else
      offers.push(offer);
  }
  if (const auto device = matching.unserved())
    return Error{ErrorCode::kInfeasible,
                 fmt::format("with at most {} devices for each fog node, no site near '{}' has room for it", coverage.capacity,
                             topology.nodes[*device].name)};
  return matching.result();
}

Result<std::optional<FogSites>> optimal_fog_sites(const Cluster& topology, const Network& network, const FogQuestion& question,
                                                  double seconds, const CancelToken& cancel) {
  TIDELINE_TRY(const Coverage coverage, coverage_of(topology, network, question));
  const auto is_open = [](std::size_t site) { return fmt::format("open{}", site); };
  const auto serves = [](std::size_t site, std::size_t device) { return fmt::format("serves{}_{}", site, device); };
  // CBC's tolerances are absolute, so costs are shares of the greedy cost. A site that costs more than that is in no optimum.
  TIDELINE_TRY(const FogSites greedy, greedy_fog_sites(topology, network, question));
  const auto scaled = [&](double cost) {
    constexpr double kGreedyCost = 1e4;
    if (cost > greedy.cost) return 2 * kGreedyCost;
    return greedy.cost > 0 ? kGreedyCost * cost / greedy.cost : 1;
  };
  Programme programme;
  for (const std::size_t site : coverage.sites) {
    programme.add_binary(is_open(site));
    programme.add_cost(is_open(site), scaled(coverage.cost[site]));
    Programme::Terms load{{is_open(site), -static_cast<double>(coverage.capacity)}};
    for (const std::size_t device : coverage.in_reach[site]) load[serves(site, device)] = 1;
    programme.require(load, "<=", 0);
  }
  for (const std::size_t device : coverage.devices) {
    Programme::Terms once, covered;
    for (const std::size_t site : coverage.in_reach[device]) once[serves(site, device)] = covered[is_open(site)] = 1;
    // With whole sites, a fractional assignment implies a whole one.
    if (question.devices_max > 0) programme.require(once, "=", 1);
    programme.require(covered, ">=", 1);
  }
  TIDELINE_TRY(const CbcResult solved, solve_with_cbc(programme, seconds, cancel));
  SiteMatching matching(coverage);
  for (const std::size_t site : coverage.sites)
    if (solved.is_set(is_open(site))) matching.open(site);
  return solved.is_proven && !matching.unserved() ? std::optional(matching.result()) : std::nullopt;
}

Cluster fog_cluster(const Cluster& topology, const Network& network, const FogSites& fog) {
  Cluster cluster;
  std::map<std::size_t, NodeId> kept;
  const std::vector<std::size_t> clouds = nodes_of_tier(topology, Tier::kCloud);
  std::map<std::size_t, std::size_t> next = fog.site_of;
  for (const std::size_t site : fog.sites)
    for (const std::size_t cloud : clouds)
      if (network.route(site, cloud).exists &&
          (!next.contains(site) || network.route(site, cloud).delay_ms < network.route(site, next[site]).delay_ms))
        next[site] = cloud;
  for (const std::vector<std::size_t>& tier : {nodes_of_tier(topology, Tier::kDevice), fog.sites, clouds})
    for (const std::size_t node : tier) {
      kept[node] = static_cast<NodeId>(cluster.nodes.size());
      cluster.nodes.push_back(topology.nodes[node]);
    }
  for (const auto& [from, to] : next) {
    Link& link = cluster.links.emplace_back(link_along(network, from, to));
    link.from = kept[from];
    link.to = kept[to];
  }
  std::ranges::sort(cluster.links, {}, [](const Link& link) { return std::pair(link.from, link.to); });
  if (const auto source = kept.find(static_cast<std::size_t>(topology.source)); source != kept.end())
    cluster.source = source->second;
  if (topology.result_to == "nowhere" || node_index(cluster, topology.result_to) < cluster.nodes.size())
    cluster.result_to = topology.result_to;
  return cluster;
}

}  // namespace tideline::placement
