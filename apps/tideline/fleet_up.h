// The loop of `fleet up`, for a command that writes the fleet's files itself.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "command.h"
#include "control/watch/supervisor.h"
#include "fleet_page.h"
#include "fleet_print.h"

namespace tideline::app {

using watch::FleetStep;

// Called about ten times a second once the fleet has started. An error ends the fleet.
using FleetOwner = std::function<Result<FleetStep>(const fleet::FleetView& view)>;

// Runs until `owner` stops it, `fleet down` or a signal, and then prints the counters of tasks and sinks. Queued events
// count as lost, which is kDisconnected if `owner` stopped it. Unlike `fleet up` it prints nothing on standard output, and SIGHUP
// always ends it.
Status run_owned_fleet(Context& context, const std::string& file, const PageArguments& page, const FleetPlanArguments& plan,
                       const FleetOwner& owner);

}  // namespace tideline::app
