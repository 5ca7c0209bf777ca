// The profiles of a model's variants, which the full model's profile holds (Profile::variants). Pure functions.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "planning/profile/profile.h"

namespace tideline {

// `profile` itself for its own name; null if that variant was not measured.
inline const Profile* variant_profile(const Profile& profile, std::string_view name) {
  if (name == profile.variant) return &profile;
  const auto found = std::ranges::find(profile.variants, name, &Profile::variant);
  return found == profile.variants.end() ? nullptr : &*found;
}

// For a plan that the cost model has accepted with this profile.
inline Profile variant_or_own(const Profile& profile, std::string_view name) {
  const Profile* const found = variant_profile(profile, name);
  return found != nullptr ? *found : profile;
}

// Adds or replaces one. The accuracy of a variant's exits is unknown, so plans never take them.
inline void set_variant_profile(Profile& full, const std::string& name, double accuracy, Profile measured) {
  measured.variant = name;
  measured.accuracy = accuracy;
  measured.exits.clear();
  measured.variants.clear();
  std::erase_if(full.variants, [&](const Profile& known) { return known.variant == name; });
  full.variants.push_back(std::move(measured));
}

}  // namespace tideline
