// The lower qualities of video that a task may use, as the dispatcher takes them (docs/internals/dispatch.md#quality).
// Pure.
#pragma once

#include <map>
#include <string>

#include "planning/choose/lossy_options.h"
#include "runtime/dispatch/contract.h"

namespace tideline::fleet {

// By option_name(), for each option with a quantiser that has such levels and leaves a part of `max_loss` unused.
std::map<std::string, dispatch::VideoLevels> video_levels(const LossyOptions& lossy, double max_loss);

}  // namespace tideline::fleet
