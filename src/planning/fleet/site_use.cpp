#include "planning/fleet/site_use.h"

#include <algorithm>

#include <fmt/format.h>

#include "planning/fleet/second_task.h"

namespace tideline::fleet {

SiteUse::SiteUse(const Fleet& fleet, const Placement& placement) : fleet_(fleet) {
  for (const FleetTask& task : fleet.tasks) {
    if (task.tiled) add(task, task.tiled->resources);
    if (task.then && !task.parties && (task.forced_tiling || task.tiled)) cascades_[task.name].first = &task;
  }
  for (std::size_t j = 0; j < placement.size(); ++j) {
    if (!placement[j]) continue;
    const FleetTask& task = fleet.tasks[j];
    add(task, resources_of(task, *placement[j]));
    if (tiled_first_of(task) == nullptr) continue;
    Cascade& cascade = cascades_.at(task.frames.text);
    cascade.second = &task;
    for (const TaskRoute& route : *placement[j])
      if (route.gateway == task.sources.front().node) cascade.blocks = std::max(cascade.blocks, route.blocks);
  }
}

const FleetTask* SiteUse::tiled_first_of(const FleetTask& second) const {
  const auto found = second.frames.kind == FrameOrigin::Kind::kCrops ? cascades_.find(second.frames.text) : cascades_.end();
  return found == cascades_.end() ? nullptr : found->second.first;
}

Millis SiteUse::crop_time(const FleetProfiles& profiles, const FleetTask& first) const {
  const auto found = cascades_.find(first.name);
  if (found == cascades_.end() || found->second.blocks == 0) return Millis(0);
  const FleetTask& second = *found->second.second;
  const std::size_t source = second.sources.front().node;
  const Profile* const profile = profiles.of_task(second)[source];
  if (profile == nullptr) return Millis(0);
  // The route may be that of a variant with more blocks.
  const std::uint32_t blocks = std::min(found->second.blocks, static_cast<std::uint32_t>(profile->blocks.size()));
  return crops_per_frame(second.rate_hz, first.rate_hz) * fleet_.cluster.nodes[source].slowdown *
         segment_time(*profile, 0, blocks - 1);
}

void SiteUse::add(const FleetTask& task, const std::vector<SiteResource>& resources) {
  for (const SiteResource& resource : resources) users_.try_emplace(resource, task.name);
  if (!task.stealing) return;
  shared_.insert(resources.begin(), resources.end());
  stealing_tasks_.push_back(&task);
}

std::string SiteUse::user_of(const SiteResource& resource) const {
  const std::string& from = fleet_.cluster.nodes[resource.from].name;
  const std::string& user = users_.at(resource);
  if (!resource.is_link()) return fmt::format("node '{}' is used by task '{}'", from, user);
  return fmt::format("link {} -> {} is used by task '{}'", from, fleet_.cluster.nodes[resource.to].name, user);
}

std::optional<SiteResource> SiteUse::conflict(const FleetTask& task, const TaskPlacement& routes) const {
  for (const SiteResource& resource : resources_of(task, routes))
    if (!is_free(resource)) return resource;
  return std::nullopt;
}

std::vector<SiteResource> SiteUse::resources_of(const FleetTask& task, const TaskPlacement& routes) const {
  std::vector<SiteResource> resources;
  for (const std::size_t device : task.devices)
    resources.insert(resources.end(), {SiteResource::engine(device), {task.sources.front().node, device}});
  if (task.frames.kind == FrameOrigin::Kind::kCamera)
    for (const FleetSource& source : task.sources) resources.push_back(SiteResource::engine(source.node));
  for (const TaskRoute& route : routes) {
    if (const std::size_t source = task.sources[route.source].node; source != route.gateway)
      resources.push_back({source, route.gateway});
    if (route.blocks > 0) resources.push_back(SiteResource::engine(route.gateway));
    if (route.server != route.gateway)
      resources.insert(resources.end(), {SiteResource::engine(route.server), {route.gateway, route.server}});
  }
  // It has work only while its first task holds that engine.
  if (tiled_first_of(task) != nullptr) std::erase(resources, SiteResource::engine(task.sources.front().node));
  return resources;
}

bool has_tiled_tasks(const Fleet& fleet) {
  return std::any_of(fleet.tasks.begin(), fleet.tasks.end(), [](const FleetTask& task) { return task.tiled.has_value(); });
}

}  // namespace tideline::fleet
