// A schedule of a site told as the plan of its fleet: names, cuts, shares, predictions, and why the others were refused.
#pragma once

#include "planning/fleet/lacking.h"
#include "planning/fleet/plan_fleet.h"
#include "planning/fleet/site_schedule.h"

namespace tideline::fleet {

// What the queueing model says of tasks: what their requests keep busy and stay below, and what those lack that are refused. The
// schedule's slices are then not looked at.
struct InTimeReport {
  const Demands& demands;
  const InTime& now;
  Lacking& lacking;
};

// `schedule` is of `site`. `in_time`: null in the other models. Errors of alone().
Result<FleetPlan> plan_report(const Fleet& fleet, const FleetProfiles& profiles, const FleetPlanOptions& options,
                              const SiteInstance& site, const SiteSchedule& schedule, const InTimeReport* in_time);

}  // namespace tideline::fleet
