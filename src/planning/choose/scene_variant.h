// The name of a fitted variant in a fleet, where each scene has its own. Pure.
#pragma once

#include <string>

#include "planning/choose/lossy_options.h"

namespace tideline {

inline std::string scene_variant_name(const LossyOption& option) {
  constexpr std::size_t kSceneDigits = 8;
  return option.variant + kSceneSeparator + option.sha256.substr(0, kSceneDigits);
}

}  // namespace tideline
