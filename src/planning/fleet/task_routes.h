// The routes that a task's requests can take through a site. Pure functions; thread-safe.
//
// A request crosses at most two links: from its source to a gateway, which runs the first blocks, and from there to a server,
// which runs the rest. These are roles and not tiers. The source is its own gateway unless it is a device with a link to a node
// of a higher tier, and a neighbouring gateway can be the server.
#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "planning/fleet/fleet.h"
#include "planning/fleet/profiles.h"

namespace tideline::fleet {

// Beyond so many paths of one source, only those count that reach a further node: gateways times servers would be too many.
inline constexpr std::size_t kPathsMax = 12;

// It names nodes and no links, so it stays valid when other links of the cluster fail.
struct TaskRoute {
  std::size_t source = 0;    // position in FleetTask::sources
  std::size_t gateway = 0;   // node
  std::size_t server = 0;    // node; the gateway if that runs all blocks
  std::uint32_t blocks = 0;  // on the gateway
  std::uint32_t turns = 1;   // its requests in each round of the source's replicas
  std::string variant = {};  // only with `max_loss`, whose routes may run different files; empty: the task's model
  auto operator<=>(const TaskRoute&) const = default;
};
// Where a task runs: sorted, with at least one route for each source. Several routes of one source are replicas, which take its
// requests in turn.
using TaskPlacement = std::vector<TaskRoute>;
// By task of a fleet; nothing: it does not run, or it runs in tiles (FleetTask::tiled).
using Placement = std::vector<std::optional<TaskPlacement>>;

// The task on the model to which the route's blocks refer.
FleetTask on_route(const Fleet& fleet, const FleetTask& task, const TaskRoute& route);

// The link between two nodes, or SitePath::kNoLink. O(log links).
std::size_t link_between(const Cluster& cluster, std::size_t from, std::size_t to);

// The paths of one of the task's sources (a position in FleetTask::sources), wider links first. A path without
// an uplink is listed only for a gateway that has no server. For a pinned task, only those that end at its node. Empty if
// the links that it needs are down.
std::vector<SitePath> paths_of(const Fleet& fleet, const FleetTask& task, std::size_t source);
// Those whose nodes have a profile of the task's model and codec. A gateway without such a server is listed alone.
std::vector<SitePath> measured_paths_of(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task,
                                        std::size_t source);
// Of the task's model. REQUIRES: the path is measured.
std::uint32_t block_count(const FleetProfiles& profiles, const FleetTask& task, const SitePath& path);
// The blocks that stay at the task's source: its keep_on_source, and all up to its model's noise.
std::uint32_t kept_blocks(const FleetProfiles& profiles, const FleetTask& task);
// The route with so many of the model's `count` blocks on the path's gateway, or the nearest number that the path and the task
// allow; nothing if they allow none, or if `allowed_cuts` lacks that number.
std::optional<TaskRoute> route_on(const FleetProfiles& profiles, const FleetTask& task, std::size_t source, const SitePath& path,
                                  std::uint32_t blocks, std::uint32_t count);
// The links of a route; nothing if the cluster lacks one.
std::optional<SitePath> path_of(const Cluster& cluster, const FleetTask& task, const TaskRoute& route);

// So many blocks on the gateway of each source's site_path_of(): the only placement in the paper's model.
// Nothing if a source has no such path.
std::optional<TaskPlacement> default_placement(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task,
                                               std::uint32_t blocks);
// Whether the task may run there: links, profiles and the task's settings allow it. Memory and time are not checked.
bool is_valid(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, const TaskPlacement& placement);

// Why the task's requests cannot be spread over replicas; empty: they can.
std::string replicas_conflict(const FleetTask& task);
// The number of routes of that source.
std::size_t replicas_of(const TaskPlacement& placement, std::size_t source);
// The route takes one in so many requests of its source.
double spacing_of(const TaskPlacement& placement, const TaskRoute& route);
// Requests per second on one route of the placement.
double rate_on(const FleetTask& task, const TaskPlacement& placement, const TaskRoute& route);

enum class EqualIn : std::uint8_t {
  kDemand,    // An online policy's admission of one task holds for the other, given the same model.
  kSettings,  // A user would call them equal, given the same model and whatever has been measured of their cameras.
  kKind,      // They have the same routes, and take the same on them.
};
// The only definition of equal tasks: they have the same key. Its bytes are neither text nor a stored format.
std::string task_key(const FleetTask& task, EqualIn respect);
using TaskKind = std::string;
inline TaskKind kind_of(const FleetTask& task) { return task_key(task, EqualIn::kKind); }

}  // namespace tideline::fleet
