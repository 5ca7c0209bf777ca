// SiteUse: which task uses each engine and link of a site. A task in tiles shares none of its own with another task,
// unless both have `work_stealing`. Tiles also share their source with their own second task.
#pragma once

#include <map>
#include <optional>
#include <set>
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
  // Whether it is free, or only tasks with `work_stealing` use it.
  bool is_open_to_stealing(const SiteResource& resource) const { return is_free(resource) || shared_.contains(resource); }
  const std::vector<const FleetTask*>& stealing_tasks() const { return stealing_tasks_; }
  // "node 'gw' is used by task 'door'". REQUIRES: it is not free.
  std::string user_of(const SiteResource& resource) const;
  // The first resource in use that the task needs on these routes, which may be none, or to read its cameras.
  std::optional<SiteResource> conflict(const FleetTask& task, const TaskPlacement& routes) const;
  // The task in tiles, or with forced ones, whose crops this one gets; null for any other.
  const FleetTask* tiled_first_of(const FleetTask& second) const;
  // What the crops of one frame take of the source of such a task.
  Millis crop_time(const FleetProfiles& profiles, const FleetTask& first) const;

 private:
  std::vector<SiteResource> resources_of(const FleetTask& task, const TaskPlacement& routes) const;

  const Fleet& fleet_;
  std::map<SiteResource, std::string> users_;  // the first of each
  std::set<SiteResource> shared_;
  std::vector<const FleetTask*> stealing_tasks_;
  struct Cascade {
    const FleetTask* first = nullptr;
    const FleetTask* second = nullptr;
    std::uint32_t blocks = 0;  // of the second, on the source
  };
  std::map<std::string, Cascade> cascades_;  // by the first task
};

// Whether any task runs in tiles.
bool has_tiled_tasks(const Fleet& fleet);

}  // namespace tideline::fleet
