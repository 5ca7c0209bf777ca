#include "planning/fleet/private_admission.h"

#include <algorithm>
#include <set>

#include <fmt/format.h>

#include "core/platform/memory_ceiling.h"
#include "planning/fleet/power_budget.h"
#include "planning/fleet/second_task.h"
#include "planning/fleet/tile_admission.h"

namespace tideline::fleet {
namespace {

bool holds_privately(const FleetTask& task, const SiteResource& resource) {
  return task.parties && task.tiled && std::ranges::count(task.tiled->resources, resource) > 0;
}

// The crops of one frame come at once, so they count as one request at the rate of the frames.
double private_rate_hz(const Fleet& fleet, const FleetTask& task) {
  if (!has_private_crops(task)) return task.rate_hz;
  const auto first = std::ranges::find(fleet.tasks, task.frames.text, &FleetTask::name);
  return first == fleet.tasks.end() ? task.rate_hz : first->rate_hz;
}

Millis longest_private_request(const Fleet& fleet, const std::vector<FleetTask>& tasks, const FleetTask& task) {
  Millis sum{0};
  for (const FleetTask& other : tasks)
    if (std::ranges::any_of(task.tiled->resources, [&](const SiteResource& own) { return holds_privately(other, own); }))
      sum += crops_per_frame(other.rate_hz, private_rate_hz(fleet, other)) * other.tiled->predicted;
  return fleet.profile_margin * sum;
}

std::uint32_t last_block_in(const Profile& profile) { return static_cast<std::uint32_t>(profile.blocks.size() - 1); }

// What the profile lacks: that of a public file has only its input and output steps.
Millis private_latency(const PrivateParts& parts, const PrivateRoles& roles) {
  return predict_private(parts.model.device.circuit, roles, parts.computing).total() + roles.device.slowdown * parts.head_time;
}

// With one request of each task in flight.
Bytes private_memory_on(const Fleet& fleet, const FleetProfiles& profiles, const std::vector<FleetTask>& tasks,
                        std::size_t node) {
  const std::string& name = fleet.cluster.nodes[node].name;
  std::set<std::size_t> served;
  Bytes sum = 0;
  for (const FleetTask& task : tasks) {
    const bool is_source = task.sources.front().node == node;
    if (const Profile* const profile = profiles.of_task(task)[node]; is_source && profile != nullptr)
      sum += segment_memory_bytes(*profile, 0, last_block_in(*profile));
    if (has_private_crops(task)) continue;
    const PrivateParts& parts = *fleet.models[task.model].private_parts;
    if (is_source) {
      sum += parts.head_bytes + parts.request_bytes;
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
  if (profile == nullptr || (runs_two_party(task) && !parts)) return refusal("its model has not been timed");
  std::vector<std::size_t> nodes{source};
  TiledPlacement placed{.tiling = {.nodes = {roles->device.name}},
                        .predicted = roles->device.slowdown * segment_time(*profile, 0, last_block_in(*profile)),
                        .is_private = true};
  if (runs_two_party(task)) {
    nodes = {source, server, dealer};
    placed.tiling.nodes = {parties.server, parties.dealer};
    placed.resources = {{source, server}, {source, dealer}, {server, dealer}};
    placed.predicted += private_latency(*parts, *roles);
  }
  for (const std::size_t node : nodes) {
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
  for (const std::size_t node : nodes) {
    const Node& host = fleet.cluster.nodes[node];
    if (!host.memory_bytes) continue;
    if (const Bytes needed = private_memory_on(fleet, profiles, all, node); needed > usable_memory(*host.memory_bytes))
      return refusal(fmt::format("private inference would need {} on node '{}', whose `memory` is {}", format_bytes(needed),
                                 host.name, format_bytes(usable_memory(*host.memory_bytes))));
  }
  for (const FleetTask& each : all) {
    const Millis longest = longest_private_request(fleet, all, each);
    const double rate_hz = private_rate_hz(fleet, each);
    placed.bound = queueing_bound(longest, rate_hz, fleet.periodic);
    if (placed.bound > each.time_left())
      return refusal(
          fmt::format("a request of task '{}' could take {}, too long for {:g} requests per second, one at a time, within {}",
                      each.name, format_millis(longest), rate_hz, format_millis(each.time_left())));
  }
  return placed;
}

Millis private_bound(const Fleet& fleet, const FleetTask& task) {
  return queueing_bound(longest_private_request(fleet, fleet.tasks, task), private_rate_hz(fleet, task), fleet.periodic);
}

}  // namespace tideline::fleet
