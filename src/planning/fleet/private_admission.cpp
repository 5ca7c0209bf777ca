#include "planning/fleet/private_admission.h"

#include <algorithm>
#include <set>

#include <fmt/format.h>

#include "core/platform/memory_ceiling.h"
#include "planning/fleet/power_budget.h"
#include "planning/fleet/tile_admission.h"

namespace tideline::fleet {
namespace {

bool holds_privately(const FleetTask& task, const SiteResource& resource) {
  return task.parties && task.tiled && std::ranges::count(task.tiled->resources, resource) > 0;
}

Millis longest_private_request(const std::vector<FleetTask>& tasks, const FleetTask& task) {
  Millis sum{0};
  for (const FleetTask& other : tasks)
    if (std::ranges::any_of(task.tiled->resources, [&](const SiteResource& own) { return holds_privately(other, own); }))
      sum += other.tiled->predicted;
  return sum;
}

std::uint32_t last_block_in(const Profile& profile) { return static_cast<std::uint32_t>(profile.blocks.size() - 1); }

// The protocol, and the blocks on the device. The profile of a public file has only its input and output steps.
Millis private_latency(const PrivateParts& parts, const PrivateRoles& roles, const Profile& profile) {
  return predict_private(parts.model.device.circuit, roles, parts.computing).total() +
         roles.device.slowdown * (parts.head_time + segment_time(profile, 0, last_block_in(profile)));
}

// With one request of each task in flight.
Bytes private_memory_on(const Fleet& fleet, const FleetProfiles& profiles, const std::vector<FleetTask>& tasks,
                        std::size_t node) {
  const std::string& name = fleet.cluster.nodes[node].name;
  std::set<std::size_t> served;
  Bytes sum = 0;
  for (const FleetTask& task : tasks) {
    const PrivateParts& parts = *fleet.models[task.model].private_parts;
    if (task.sources.front().node == node) {
      sum += parts.head_bytes + parts.request_bytes;
      if (const Profile* const profile = profiles.of_task(task)[node])
        sum += segment_memory_bytes(*profile, 0, last_block_in(*profile));
    } else if (task.parties->dealer == name) {
      sum += parts.circuit_bytes + parts.request_bytes;
    } else if (task.parties->server == name) {
      // Tasks share a weights file, but each trial sends its own weights.
      const bool loads = served.insert(task.model).second || parts.model.server.has_value();
      sum += loads ? parts.weights_bytes + std::max(parts.weights_bytes, parts.request_bytes) : parts.request_bytes;
    }
  }
  return sum;
}

}  // namespace

Result<PrivateRoles> roles_of(Cluster cluster, const FleetTask& task) {
  cluster.source = static_cast<NodeId>(task.sources.front().node);
  return private_roles(cluster, task.parties->server, task.parties->dealer);
}

Result<TiledPlacement> place_private(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task,
                                     const SiteUse& use) {
  const auto refusal = [](std::string why) { return Error{ErrorCode::kInfeasible, std::move(why)}; };
  const PrivateParties& parties = *task.parties;
  const std::size_t source = task.sources.front().node, server = node_index(fleet.cluster, parties.server),
                    dealer = node_index(fleet.cluster, parties.dealer);
  const auto roles = roles_of(fleet.cluster, task);
  if (!roles) return refusal(fmt::format("its server '{}' or its dealer '{}' is unreachable", parties.server, parties.dealer));
  const auto& parts = fleet.models[task.model].private_parts;
  const Profile* const profile = profiles.of_task(task)[source];
  if (!parts || profile == nullptr) return refusal("its model has not been timed");
  TiledPlacement placed{.tiling = {.nodes = {parties.server, parties.dealer}},
                        .resources = {{source, server}, {source, dealer}, {server, dealer}},
                        .predicted = private_latency(*parts, *roles, *profile),
                        .is_private = true};
  for (const std::size_t node : {source, server, dealer}) {
    if (has_power_budget(fleet, node)) return refusal("`private` cannot use nodes with a `power_budget`");
    placed.resources.push_back(SiteResource::engine(node));
  }
  std::vector<FleetTask> all;
  for (const FleetTask& other : fleet.tasks)
    if (other.parties && other.tiled && other.name != task.name && !use.is_free(other.tiled->resources.front()))
      all.push_back(other);
  for (const SiteResource& resource : placed.resources)
    if (!use.is_free(resource) &&
        std::ranges::none_of(all, [&](const FleetTask& other) { return holds_privately(other, resource); }))
      return refusal("only tasks with `private` can share its nodes, and " + use.user_of(resource));
  all.emplace_back(task).tiled = placed;
  for (const std::size_t node : {source, server, dealer}) {
    const Node& host = fleet.cluster.nodes[node];
    if (!host.memory_bytes) continue;
    if (const Bytes needed = private_memory_on(fleet, profiles, all, node); needed > usable_memory(*host.memory_bytes))
      return refusal(fmt::format("private inference would need {} on node '{}', whose `memory` is {}", format_bytes(needed),
                                 host.name, format_bytes(usable_memory(*host.memory_bytes))));
  }
  for (const FleetTask& each : all) {
    const Millis longest = fleet.profile_margin * longest_private_request(all, each);
    placed.bound = queueing_bound(longest, each.rate_hz, fleet.periodic);
    if (placed.bound > each.time_left())
      return refusal(
          fmt::format("a request of task '{}' could take {}, too long for {:g} requests per second, one at a time, within {}",
                      each.name, format_millis(longest), each.rate_hz, format_millis(each.time_left())));
  }
  return placed;
}

Millis private_bound(const Fleet& fleet, const FleetTask& task) {
  return queueing_bound(fleet.profile_margin * longest_private_request(fleet.tasks, task), task.rate_hz, fleet.periodic);
}

}  // namespace tideline::fleet
