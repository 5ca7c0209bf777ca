// Short profiles (Profile::is_short): a few runs of the unsplit model, divided among its blocks by the engine's kernel times.
// They have no codecs and no costs of cuts, and serve until the full profile has been measured.
#pragma once

#include "core/base/units.h"

namespace tideline {

// A measurement with at most this much time gives a short profile.
inline constexpr Millis kShortProfileTime{1};

}  // namespace tideline
