// Whether other work on the host has distorted a profile. Pure functions.
#pragma once

#include "core/base/device.h"
#include "planning/profile/profile.h"

namespace tideline {

// Only a run on one CPU thread is timed by processor time, which other work does not inflate.
inline bool is_timed_by_wall_clock(const Profile& profile) {
  return profile.threads > 1 || device_of_engine(profile.engine) != "cpu";
}

// `brief`: the short profile of the same model and node. Load only adds time, so a full profile that is much slower has waited
// for the processor or the accelerator.
inline bool is_distorted_by_load(const Profile& full, const Profile& brief) {
  constexpr double kRatioMax = 1.25;
  constexpr Millis kNoise{1};
  return is_timed_by_wall_clock(full) && full.whole > brief.whole * kRatioMax + kNoise;
}

}  // namespace tideline
