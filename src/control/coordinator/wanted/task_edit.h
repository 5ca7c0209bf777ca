// How an edit of the fleet affects the tasks that a coordinator runs. These functions change nothing.
#pragma once

#include <memory>
#include <vector>

#include "control/coordinator/wanted/wanted_fleet.h"

namespace tideline::fleet {

// An edited fleet that has been loaded.
struct FleetEdit {
  CoordinatorSetup setup;
  HeldModels models;
};

// A task of the edited fleet.
struct EditedTask {
  ListedTask listed;
  ManagedTask* present = nullptr;             // It has the same name, and may have been removed.
  bool continues = false;                     // It keeps its runner, its feed and its cameras.
  std::shared_ptr<FrameFeed> feed = nullptr;  // otherwise, its new feed

  bool is_wanted() const { return listed.unfit.empty() && !listed.is_removed; }
};

// Whether `task` can become `next` without a restart. `profiles` are the present ones.
bool can_continue(const WantedFleet& wanted, const FleetProfiles& profiles, const ManagedTask& task, const FleetTask& next,
                  const FleetEdit& edit);

SiteChanges changes_of(const WantedFleet& wanted, const FleetProfiles& profiles, const FleetEdit& edit,
                       const std::vector<EditedTask>& tasks);

}  // namespace tideline::fleet
