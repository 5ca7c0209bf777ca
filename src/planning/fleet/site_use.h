// SiteUse: which task uses each engine and link of a site. A task in tiles shares none of its own with another task.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "planning/fleet/fleet.h"
#include "planning/fleet/task_routes.h"

namespace tideline::fleet {

// Refers to the fleet.
class SiteUse {
 public:
  // Of the fleet's tasks in tiles, and of the cuts in `placement`, which may be empty.
  explicit SiteUse(const Fleet& fleet, const Placement& placement = {});

  void add(const FleetTask& task, const std::vector<SiteResource>& resources);
  bool is_free(const SiteResource& resource) const { return !users_.contains(resource); }
  // "node 'gw' is used by task 'door'". REQUIRES: it is not free.
  std::string user_of(const SiteResource& resource) const;
  // The first resource in use that the task needs on these routes, which may be none, or to read its cameras.
  std::optional<SiteResource> conflict(const FleetTask& task, const TaskPlacement& routes) const;

 private:
  static std::vector<SiteResource> resources_of(const FleetTask& task, const TaskPlacement& routes);

  const Fleet& fleet_;
  std::map<SiteResource, std::string> users_;  // the first of each
};

// Whether any task runs in tiles.
bool has_tiled_tasks(const Fleet& fleet);

}  // namespace tideline::fleet
