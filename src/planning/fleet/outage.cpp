#include "planning/fleet/outage.h"

#include <fmt/format.h>

#include "planning/fleet/task_routes.h"
#include "planning/fleet/task_variants.h"
#include "planning/fleet/tile_admission.h"

namespace tideline::fleet {
namespace {

std::string unreachable_text(const Cluster& cluster, std::size_t node) {
  return fmt::format("node '{}' cannot be reached", cluster.nodes[node].name);
}

// Of the hops from a source through `via` to `node`, of which any two may be the same.
std::string loss_along(const Cluster& cluster, const Outage& outage, std::size_t source, std::size_t via, std::size_t node) {
  for (const SiteResource& hop : {SiteResource{source, via}, SiteResource{via, node}}) {
    if (!hop.is_link()) continue;
    if (outage.nodes.contains(hop.to)) return unreachable_text(cluster, hop.to);
    if (outage.links.contains(hop))
      return fmt::format("{} from '{}'", unreachable_text(cluster, hop.to), cluster.nodes[hop.from].name);
  }
  return "";
}

std::string loss_of_tiles(const Fleet& whole, const FleetProfiles& profiles, const Outage& outage, const FleetTask& task) {
  if (!may_tile(whole, profiles, task)) return "";
  for (const TileRoute& route : tile_routes(whole, profiles, task))
    if (std::string loss = loss_along(whole.cluster, outage, task.sources.front().node, route.via, route.node); !loss.empty())
      return loss;
  return "";
}

std::string loss_of_parties(const Cluster& cluster, const Outage& outage, const FleetTask& task) {
  const std::size_t source = task.sources.front().node, dealer = node_index(cluster, task.parties->dealer);
  const std::string loss = loss_along(cluster, outage, source, node_index(cluster, task.parties->server), dealer);
  return loss.empty() ? loss_along(cluster, outage, source, source, dealer) : loss;
}

std::string down_on_paths(const Fleet& whole, const Outage& outage, const FleetTask& task) {
  // A source that responds again may still count as down, and then has no links.
  for (const FleetSource& source : task.sources)
    if (outage.sources.contains(source.node) || outage.nodes.contains(source.node))
      return unreachable_text(whole.cluster, source.node);
  if (outage.nodes.empty() && outage.links.empty()) return "";
  if (task.parties) return loss_of_parties(whole.cluster, outage, task);
  for (std::size_t i = 0; i < task.sources.size(); ++i)
    for (const SitePath& path : paths_of(whole, task, i))
      if (std::string loss = loss_along(whole.cluster, outage, task.sources[i].node, path.gateway, path.cloud); !loss.empty())
        return loss;
  return "";
}

// Names all that is slow on the first path that has any of it: the largest factor need not cost the most.
std::string slow_on_paths(const Fleet& whole, const Outage& outage, const FleetTask& task) {
  for (std::size_t i = 0; i < task.sources.size() && !outage.slow.empty(); ++i)
    for (const SitePath& path : paths_of(whole, task, i)) {
      std::string text;
      for (const SiteResource& resource :
           std::set{SiteResource::engine(path.gateway), SiteResource::engine(path.cloud), SiteResource{path.gateway, path.cloud},
                    SiteResource{task.sources[i].node, path.gateway}})
        if (const auto slow = outage.slow.find(resource); slow != outage.slow.end())
          text += (text.empty() ? "" : "; ") + slowness_text(whole.cluster, resource, slow->second);
      if (!text.empty()) return text;
    }
  return "";
}

}  // namespace

SiteResource ends_of(const Link& link) { return {static_cast<std::size_t>(link.from), static_cast<std::size_t>(link.to)}; }

Fleet without(const Fleet& whole, const Outage& outage) {
  Fleet site = whole;
  site.tasks.clear();
  for (const std::size_t source : outage.sources) site.down.push_back(SiteResource::engine(source));
  site.cluster.links.clear();
  for (const Link& link : whole.cluster.links) {
    const SiteResource ends = ends_of(link);
    if (outage.nodes.contains(ends.from) || outage.nodes.contains(ends.to) || outage.links.contains(ends) ||
        outage.is_unmeasurable(ends))
      site.down.push_back(ends);
    else
      site.cluster.links.push_back(link);
  }
  for (const auto& [resource, slowness] : outage.slow) {
    if (!resource.is_link()) site.cluster.nodes[resource.to].slowdown *= slowness.factor;
    const std::size_t index = link_between(site.cluster, resource.from, resource.to);
    if (index == SitePath::kNoLink) continue;
    Link& link = site.cluster.links[index];
    link.bytes_per_s /= slowness.factor;
    link.back_bytes_per_s /= slowness.factor;
    link.rtt += slowness.delay;
  }
  return site;
}

std::string slowness_text(const Cluster& cluster, const SiteResource& resource, const Slowness& slowness) {
  if (!resource.is_link())
    return fmt::format("node '{}' is {:.1f} times slower than its profile", cluster.nodes[resource.to].name, slowness.factor);
  if (slowness.factor >= kSlowdownMax)
    return fmt::format("the link {} -> {} is too slow to be measured", cluster.nodes[resource.from].name,
                       cluster.nodes[resource.to].name);
  const Link& link = cluster.links[link_between(cluster, resource.from, resource.to)];
  return fmt::format("the link {} -> {} has only {} with a round trip of {}", cluster.nodes[resource.from].name,
                     cluster.nodes[resource.to].name, format_bandwidth(link.bytes_per_s / slowness.factor),
                     format_millis(link.rtt + slowness.delay));
}

std::string loss_of(const Fleet& whole, const Outage& outage, const FleetTask& task) {
  const std::string down = down_on_paths(whole, outage, task);
  return down.empty() ? slow_on_paths(whole, outage, task) : down;
}

std::string loss_and(const Fleet& whole, const Outage& outage, const FleetTask& task, const std::string& why) {
  const std::string down = down_on_paths(whole, outage, task);
  if (!down.empty()) return fmt::format("{}, and without it: {}", down, why);
  return fmt::format("{}, and at that speed: {}", slow_on_paths(whole, outage, task), why);
}

std::optional<Stop> what_stops(const Fleet& whole, const Fleet& site, const FleetProfiles& profiles, const Outage& outage,
                               const FleetTask& task) {
  const Status possible = check_any_model(site, profiles, task);
  if (possible) return std::nullopt;
  std::string loss = loss_of(whole, outage, task);
  // A node that has been offline since the start has no profile, so the whole site cannot be judged yet.
  const bool is_unmeasured = !loss.empty() && !check_profiles(whole, profiles, task);
  if (const Status ever = check_any_model(whole, profiles, task); !ever && !is_unmeasured)
    return Stop{.is_outage = false, .error = ever.error()};
  for (std::size_t i = 0; i < task.sources.size(); ++i)
    if (paths_of(site, task, i).empty()) return Stop{.is_outage = true, .error = {ErrorCode::kInfeasible, loss}};
  if (!loss.empty())
    return Stop{.is_outage = true, .error = {ErrorCode::kInfeasible, loss_and(whole, outage, task, possible.error().message)}};
  loss = loss_of_tiles(whole, profiles, outage, task);
  if (loss.empty()) return Stop{.is_outage = true, .error = possible.error()};
  return Stop{.is_outage = true,
              .error = {ErrorCode::kInfeasible, fmt::format("{}, and without it: {}", loss, possible.error().message)}};
}

}  // namespace tideline::fleet
