// Admission with variants (docs/internals/variants.md): a task runs its full model if that fits, and otherwise the most accurate
// variant within its `min_accuracy` that does. Every step is a readmit(), so every result holds in the queueing model. The
// functions set FleetTask::model in `site` to the models that the placement refers to. Thread-safe.
#pragma once

#include <cstddef>

#include "planning/fleet/admission_state.h"

namespace tideline::fleet {

// readmit() on each of the task's models in turn. If none fits, neighbours of no higher priority change to a faster variant to
// make room; they are listed as moved. So is a task that was evicted, and fits on a variant. Tiles come last. After a refusal
// `site` is unchanged, and the reason is the full model's. REQUIRES: as readmit(), and the task is on its full model.
Result<Readmission> readmit_with_variants(Fleet& site, const FleetProfiles& profiles, const Placement& placement,
                                          std::size_t task, const ReadmitLimits& limits, const FleetPlanOptions& options);
// The same without a report. REQUIRES here and below: `state` is that of `site`.
Result<AdmissionState::Outcome> admit_with_variants(Fleet& site, const FleetProfiles& profiles, AdmissionState& state,
                                                    Placement& placement, std::size_t task, const ReadmitLimits& limits);

// By falling priority, each task that runs a variant gets the most accurate model that fits beside the others as they are.
void upgrade_variants(Fleet& site, const FleetProfiles& profiles, AdmissionState& state, Placement& placement);

}  // namespace tideline::fleet
