#include "planning/fleet/site_use.h"

#include <algorithm>

#include <fmt/format.h>

namespace tideline::fleet {

SiteUse::SiteUse(const Fleet& fleet, const FleetProfiles& profiles, const Placement& placement)
    : fleet_(fleet), profiles_(profiles), ways_(site_paths_of(fleet.cluster)) {
  for (const FleetTask& task : fleet.tasks)
    if (task.tiled) add(task, task.tiled->resources);
  for (std::size_t j = 0; j < placement.size(); ++j)
    if (placement[j]) add(fleet.tasks[j], resources_of(fleet.tasks[j], placement[j]));
}

void SiteUse::add(const FleetTask& task, const std::vector<SiteResource>& resources) {
  for (const SiteResource& resource : resources) users_.try_emplace(resource, task.name);
}

std::string SiteUse::user_of(const SiteResource& resource) const {
  const std::string& from = fleet_.cluster.nodes[resource.from].name;
  const std::string& user = users_.at(resource);
  if (!resource.is_link()) return fmt::format("node '{}' is used by task '{}'", from, user);
  return fmt::format("link {} -> {} is used by task '{}'", from, fleet_.cluster.nodes[resource.to].name, user);
}

std::optional<SiteResource> SiteUse::conflict(const FleetTask& task, std::optional<std::uint32_t> blocks) const {
  for (const SiteResource& resource : resources_of(task, blocks))
    if (!is_free(resource)) return resource;
  return std::nullopt;
}

std::vector<SiteResource> SiteUse::resources_of(const FleetTask& task, std::optional<std::uint32_t> blocks) const {
  std::vector<SiteResource> resources;
  for (const std::size_t device : task.devices)
    resources.insert(resources.end(), {SiteResource::engine(device), {task.sources.front().node, device}});
  for (const FleetSource& source : task.sources) {
    if (task.frames.kind == FrameOrigin::Kind::kCamera) resources.push_back(SiteResource::engine(source.node));
    if (!blocks) continue;
    const SitePath& way = *ways_[source.node];
    if (way.access != SitePath::kNoLink) resources.push_back({source.node, way.gateway});
    if (*blocks > 0) resources.push_back(SiteResource::engine(way.gateway));
    if (*blocks < profiles_.of[task.model][way.gateway]->blocks.size())
      resources.insert(resources.end(), {SiteResource::engine(way.cloud), {way.gateway, way.cloud}});
  }
  return resources;
}

bool has_tiled_tasks(const Fleet& fleet) {
  return std::any_of(fleet.tasks.begin(), fleet.tasks.end(), [](const FleetTask& task) { return task.tiled.has_value(); });
}

}  // namespace tideline::fleet
