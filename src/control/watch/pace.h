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
  // Whether a coordinator lowers the rates of these tasks by itself, so that a file may ask for more.
  bool is_elastic = false;
  bool operator==(const Pace&) const = default;
};

// The same for one task, unless it has to run in tiles.
bool is_elastic(const fleet::Fleet& site, const fleet::FleetTask& task);

// The highest rate up to `max_rate_hz` at which half as many frames again would still be admitted; the reserve is for decoding
// and for the error of a short profile. Unless it is fixed, the deadline is a whole number of seconds. kInfeasible says why no
// rate fits. REQUIRES: the fleet has at least one task.
Result<Pace> choose_pace(fleet::Fleet site, const fleet::FleetProfiles& profiles, double max_rate_hz,
                         std::optional<Millis> fixed_deadline = {});

// Sound has a fixed rate, which is above that of `pace`.
Error too_much_sound(double rate_hz, const Pace& pace);

// The crops that a second model is admitted for: `max_boxes` of each frame, or else four.
double crop_rate_hz(const CropRule& crops, double frame_rate_hz);

}  // namespace tideline::watch
