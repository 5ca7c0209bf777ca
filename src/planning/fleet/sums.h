// What the sums over times of this folder share.
#pragma once

#include <cstdint>

namespace tideline::fleet {

inline constexpr double kMsPerS = 1e3;
// Sums of the same numbers in another order differ by less.
inline constexpr double kRounding = 1e-9;
// The place of a model that is not there.
inline constexpr std::uint32_t kNoModel = 0xffffffff;

}  // namespace tideline::fleet
