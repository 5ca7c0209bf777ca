// The loop of `fleet up`, for a command that writes the fleet's files itself.
#pragma once

#include <functional>
#include <string>

#include "command.h"
#include "control/coordinator/fleet_view.h"
#include "fleet_page.h"
#include "fleet_print.h"

namespace tideline::app {

// Called about ten times a second once the fleet has started. Returns whether the fleet has done its work. An error ends it too.
using FleetOwner = std::function<Result<bool>(const fleet::FleetView& view)>;

struct OwnedFleet {
  std::string file;
  PageArguments page;
  FleetPlanArguments plan;
  bool is_temporary = true;       // its spools end with the command, so queued events count as lost
  std::string history_file = {};  // empty: beside its state
};

// Runs until `owner` stops it, `fleet down` or a signal, and then prints the counters of tasks and sinks. Lost events of a
// temporary fleet are kDisconnected if `owner` stopped it. Unlike `fleet up` it prints nothing on standard output, and SIGHUP
// always ends it.
Status run_owned_fleet(Context& context, const OwnedFleet& fleet, const FleetOwner& owner);

}  // namespace tideline::app
