// Applies planning/profile/shared_blocks.h to a fleet, whose variants are models of their own.
#pragma once

#include "planning/fleet/profiles.h"

namespace tideline::fleet {

// A profile that changes is replaced by a copy, so other holders of it are not affected.
void share_variant_times(const Fleet& fleet, FleetProfiles& profiles);

}  // namespace tideline::fleet
