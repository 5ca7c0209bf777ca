#include "planning/fleet/readmit.h"

#include <utility>

#include "planning/fleet/admission_state.h"

namespace tideline::fleet {

Result<Readmission> readmit(const Fleet& fleet, const FleetProfiles& profiles, const Placement& placement, std::size_t task,
                            const ReadmitLimits& limits, const FleetPlanOptions& options) {
  AdmissionState state(fleet, profiles, options);
  Placement next = placement;
  TIDELINE_TRY(AdmissionState::Outcome outcome, state.admit(next, task, limits));
  return state.report(std::move(next), task, std::move(outcome));
}

}  // namespace tideline::fleet
