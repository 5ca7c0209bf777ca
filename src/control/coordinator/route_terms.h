// The dispatcher's terms for the routes of a fleet's tasks (docs/internals/dispatch.md). Pure.
#pragma once

#include <string>

#include "net/client/client.h"
#include "planning/cost/cost.h"
#include "planning/fleet/fleet.h"
#include "planning/fleet/profiles.h"
#include "runtime/dispatch/contract.h"

namespace tideline::fleet {

// The lanes and times of a route that is predicted so, and begins to compute on `gateway`.
dispatch::RouteTerms terms_of(const Fleet& site, const FleetProfiles& profiles, const Estimate& alone, std::size_t gateway);

// Of one source, whose plan guarantees `rate_share` of the task's rate. Its source adds whether frames may be dropped.
dispatch::Contract contract_of(const Fleet& site, const FleetProfiles& profiles, const FleetTask& task, std::size_t source,
                               double rate_share);

// The dispatcher divides the uplink by what it delivers. A share would also hold it to the speed in the cluster file.
void release_uplink(NodeShares& shares, const std::string& gateway);

}  // namespace tideline::fleet
