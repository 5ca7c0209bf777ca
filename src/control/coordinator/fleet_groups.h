// The groups of a fleet: tasks with `devices`, whose model is made for several devices (runtime/multiview/group_model.h). In the
// fleet such a model is what is behind the devices: that is planned, measured and run on a gateway and a cloud as any other. The
// devices' own parts are kept beside it.
//
//   TIDELINE_TRY(const FleetGroups groups, take_groups_apart(fleet, "site.yaml.profiles", control));
#pragma once

#include <map>
#include <memory>
#include <string>

#include "core/base/control.h"
#include "models/load/load.h"
#include "planning/fleet/fleet.h"
#include "runtime/multiview/group_model.h"

namespace tideline::fleet {

struct FleetGroup {
  std::shared_ptr<const GroupModel> model;
  std::string config;     // of the whole, as the fleet's file has it
  ModelArguments device;  // the part of the first device: all are alike in their work
};
using FleetGroups = std::map<std::size_t, FleetGroup>;  // by model of the fleet

// Of one model, which names from then on what is behind the devices.
Result<FleetGroup> take_group_apart(FleetModel& model, const std::string& folder, const Control& control);

// Puts the parts into files of `folder`, and names in `fleet` those that are behind the devices. kInvalidArgument for a task with
// another number of devices than its model has, and for a task of a multi-view model without devices.
Result<FleetGroups> take_groups_apart(Fleet& fleet, const std::string& folder, const Control& control);
// The refusal of the latter.
Error lacks_devices(const Fleet& fleet, const FleetTask& task);

}  // namespace tideline::fleet
