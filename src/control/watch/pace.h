// Pace: one rate and one deadline for all tasks of a fleet, chosen so that admission control accepts them all. Pure.
#pragma once

#include "core/base/result.h"
#include "core/base/units.h"
#include "planning/fleet/profiles.h"

namespace tideline::watch {

// The default fits any machine that can run the model at all.
struct Pace {
  double rate_hz = 0.001;
  Millis deadline{3'600'000};
  bool operator==(const Pace&) const = default;
};

// The highest rate up to `max_rate_hz` at which half as many frames again would still be admitted; the reserve is for decoding
// and for the error of a short profile. Unless it is fixed, the deadline is a whole number of seconds. kInfeasible says why no
// rate fits. REQUIRES: the fleet has at least one task.
Result<Pace> choose_pace(fleet::Fleet site, const fleet::FleetProfiles& profiles, double max_rate_hz,
                         std::optional<Millis> fixed_deadline = {});

// The crops that a second model is admitted for: `max_boxes` of each frame, or else four.
double crop_rate_hz(const CropRule& crops, double frame_rate_hz);

// The rate at which `tasks` share `total_hz` equally, with the same reserve. REQUIRES: both are above 0.
double equal_rate_hz(double total_hz, std::size_t tasks);

}  // namespace tideline::watch
