// The admission test of one fleet, kept through the many small steps of a re-plan (docs/internals/admission.md).
//
// Between calls, the caller may change the placement, and the rates, models and tiles of the fleet's tasks. Only what has changed
// is evaluated again. Not thread-safe. Refers to the fleet and its profiles.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "planning/fleet/readmit.h"

namespace tideline::fleet {

class AdmissionState {
 public:
  struct Outcome {
    bool is_admitted = false;
    std::optional<TiledPlacement> tiled = {};  // It is not in the placement.
    std::vector<std::size_t> moved = {};
    std::vector<std::size_t> evicted = {};
    std::string why = {};  // of a refusal, unless the plan of the placement explains it
  };

  AdmissionState(const Fleet& fleet, const FleetProfiles& profiles, FleetPlanOptions options);
  ~AdmissionState();
  AdmissionState(const AdmissionState&) = delete;
  AdmissionState& operator=(const AdmissionState&) = delete;

  // Whether plan_as() has a plan for it.
  bool fits(const Placement& placement);
  // The search of readmit(), with its requirements and errors. After a refusal the placement is unchanged.
  Result<Outcome> admit(Placement& placement, std::size_t task, const ReadmitLimits& limits);
  // Adds the plan of the whole fleet to the outcome of admit().
  Result<Readmission> report(Placement placement, std::size_t task, Outcome outcome);

 private:
  struct Parts;

  // Returns whether all routes are valid. The tasks of the others do not run.
  bool follow(const Placement& placement);
  Result<Outcome> search(Placement& placement, std::size_t task, const ReadmitLimits& limits);
  bool admit_with_evictions(std::size_t task, std::uint32_t most);
  Outcome take_placement(Placement& placement, std::size_t task) const;

  const Fleet& fleet_;
  const FleetProfiles& profiles_;
  const FleetPlanOptions options_;
  std::unique_ptr<Parts> parts_;  // Null until the first call. New tiles replace it, since they rule out other tasks' cuts.
};

}  // namespace tideline::fleet
