// Reads a profile that may be in the cache beside a cluster file, which several processes share.
#pragma once

#include <string>

#include "core/base/result.h"
#include "planning/profile/profile.h"

namespace tideline {

// The cache deletes NAME.short.profile.json once it has NAME.profile.json, perhaps after a caller has chosen the short one. The
// full profile is then read in its place.
Result<Profile> read_profile_file(const std::string& file);

}  // namespace tideline
