#include "fleet_load.h"

#include <utility>

#include "control/tasks/fleet_models.h"
#include "fleet_devices.h"
#include "missing_profiles.h"

namespace tideline::app {

Result<LoadedFleet> load_fleet_to_run(const Context& context, fleet::Fleet fleet, bool is_local, double profile_seconds) {
  TIDELINE_TRY(fleet::FleetGroups groups, take_groups(context, fleet, is_local, profile_seconds));
  TIDELINE_TRY(FoundConfig found, FoundConfig::find(context, fleet));
  TIDELINE_CHECK_OK(add_missing_profiles(context, fleet, is_local, profile_seconds));
  TIDELINE_TRY(fleet::FleetProfiles profiles, fleet::load_profiles(fleet));
  TIDELINE_TRY(std::vector<LoadedModel> models, fleet::load_models(fleet, profiles, StepBar(context).control()));
  return LoadedFleet{std::move(fleet), std::move(groups), std::move(found), std::move(profiles), std::move(models)};
}

}  // namespace tideline::app
