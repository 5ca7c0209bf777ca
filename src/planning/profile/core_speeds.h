// A profile's times for a lone request and for a full node, from Profile::speeds (docs/internals/cores.md). Pure functions.
#pragma once

#include "planning/profile/profile.h"

namespace tideline {

// For another number of cores, by Amdahl's law. REQUIRES: cores >= 1.
CoreSpeeds on_cores(const CoreSpeeds& measured, int cores);
// Of two measurements of one node. Load only adds time, so a provisional one lowers no speed.
CoreSpeeds updated(const CoreSpeeds& stored, const CoreSpeeds& fresh);

// These two return a profile without speeds unchanged, and apply to its variants too.
// The times with all workers busy. The result's speeds are relative to these times.
Profile under_full_load(Profile profile);
// The times of a request that has the node to itself. The result has no speeds.
Profile for_lone_request(Profile profile);

}  // namespace tideline
