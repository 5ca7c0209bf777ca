// Whether other work on the host has distorted a profile. Pure functions.
#pragma once

#include "core/base/device.h"
#include "planning/profile/profile.h"

namespace tideline {

// Only a run on one CPU thread is timed by processor time, which other work does not inflate.
inline bool is_timed_by_wall_clock(const Profile& profile) {
  return profile.threads > 1 || device_of_engine(profile.engine) != "cpu";
}

// Whether the host was so busy that single layers may have wrong times. Without processor times, only the spread shows it.
inline bool is_from_busy_host(const Profile& profile) {
  constexpr double kWallRatioMax = 1.5, kSpreadShareMax = 0.1;
  constexpr Millis kNoise{1};
  if (profile.prediction) return false;
  return is_timed_by_wall_clock(profile) ? profile.whole_spread > profile.whole * kSpreadShareMax + kNoise
                                         : profile.whole_wall > profile.whole * kWallRatioMax + kNoise;
}

// `brief`: the short profile of the same model and node. Load only adds time, so a full profile that is much slower has waited
// for the processor or the accelerator.
inline bool is_distorted_by_load(const Profile& full, const Profile& brief) {
  constexpr double kRatioMax = 1.25;
  constexpr Millis kNoise{1};
  return is_timed_by_wall_clock(full) && full.whole > brief.whole * kRatioMax + kNoise;
}

}  // namespace tideline
