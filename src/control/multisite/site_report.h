// What a site's coordinator knows, as its report and as the facts of a trial. Pure.
#pragma once

#include <string>

#include "control/coordinator/fleet_view.h"
#include "control/multisite/membership.h"

namespace tideline::multisite {

// Without its run, its alarms and its order. `membership` says which model it is about.
Report report_of(const fleet::FleetView& view, const Membership& membership);
// Of the tasks of that model: with the counts of their last minutes, or with those since the start.
Service service_of(const fleet::FleetView& view, const std::string& entry, bool is_recent);
// Whether that entry of the running fleet has the version's file.
bool runs_version(const fleet::FleetView& view, const std::string& entry, const HeldVersion& version);

}  // namespace tideline::multisite
