// SiteUse: which task uses each engine and link of a site. A task in tiles shares none of its own with another task.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "planning/fleet/fleet.h"
#include "planning/fleet/plan_fleet.h"
#include "planning/fleet/profiles.h"

namespace tideline::fleet {

// Refers to the fleet and its profiles.
class SiteUse {
 public:
  // Of the fleet's tasks in tiles, and of the cuts in `placement`, which may be empty.
  SiteUse(const Fleet& fleet, const FleetProfiles& profiles, const Placement& placement = {});

  void add(const FleetTask& task, const std::vector<SiteResource>& resources);
  bool is_free(const SiteResource& resource) const { return !users_.contains(resource); }
  // "node 'gw' is used by task 'door'". REQUIRES: it is not free.
  std::string user_of(const SiteResource& resource) const;
  // The first resource in use that the task needs with so many blocks on its gateway or, without `blocks`, to read its cameras.
  std::optional<SiteResource> conflict(const FleetTask& task, std::optional<std::uint32_t> blocks) const;

 private:
  std::vector<SiteResource> resources_of(const FleetTask& task, std::optional<std::uint32_t> blocks) const;

  const Fleet& fleet_;
  const FleetProfiles& profiles_;
  const std::vector<std::optional<SitePath>> ways_;  // by node
  std::map<SiteResource, std::string> users_;        // the first of each
};

// Whether any task runs in tiles.
bool has_tiled_tasks(const Fleet& fleet);

}  // namespace tideline::fleet
