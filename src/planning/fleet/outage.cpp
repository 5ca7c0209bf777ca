#include "planning/fleet/outage.h"

#include <fmt/format.h>

#include "planning/fleet/alone.h"
#include "planning/fleet/task_routes.h"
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

}  // namespace

Fleet without(const Fleet& whole, const Outage& outage) {
  Fleet site = whole;
  site.tasks.clear();
  for (const std::size_t source : outage.sources) site.down.push_back(SiteResource::engine(source));
  site.cluster.links.clear();
  for (const Link& link : whole.cluster.links) {
    const SiteResource ends{static_cast<std::size_t>(link.from), static_cast<std::size_t>(link.to)};
    if (outage.nodes.contains(ends.from) || outage.nodes.contains(ends.to) || outage.links.contains(ends))
      site.down.push_back(ends);
    else
      site.cluster.links.push_back(link);
  }
  return site;
}

std::string loss_of(const Fleet& whole, const Outage& outage, const FleetTask& task) {
  for (const FleetSource& source : task.sources)
    if (outage.sources.contains(source.node)) return unreachable_text(whole.cluster, source.node);
  if (outage.nodes.empty() && outage.links.empty()) return "";
  for (std::size_t i = 0; i < task.sources.size(); ++i)
    for (const SitePath& path : paths_of(whole, task, i))
      if (std::string loss = loss_along(whole.cluster, outage, task.sources[i].node, path.gateway, path.cloud); !loss.empty())
        return loss;
  return "";
}

std::optional<Stop> what_stops(const Fleet& whole, const Fleet& site, const FleetProfiles& profiles, const Outage& outage,
                               const FleetTask& task) {
  const Status possible = check_alone(site, profiles, task);
  if (possible) return std::nullopt;
  if (const Status ever = check_alone(whole, profiles, task); !ever) return Stop{.is_outage = false, .error = ever.error()};
  std::string loss = loss_of(whole, outage, task);
  for (std::size_t i = 0; i < task.sources.size(); ++i)
    if (paths_of(site, task, i).empty()) return Stop{.is_outage = true, .error = {ErrorCode::kInfeasible, loss}};
  if (loss.empty()) loss = loss_of_tiles(whole, profiles, outage, task);
  return Stop{.is_outage = true,
              .error = {ErrorCode::kInfeasible, fmt::format("{}, and without it: {}", loss, possible.error().message)}};
}

}  // namespace tideline::fleet
