// Which blocks of a profile are the network, as far as their names and weights tell. Pure functions.
#pragma once

#include <cstdint>

#include "planning/profile/profile.h"

namespace tideline {

struct BlockSpan {
  std::uint32_t first = 0;
  std::uint32_t last = 0;
};

// The blocks between the steps of the input section and those of the output section. REQUIRES: the profile has blocks.
BlockSpan model_blocks(const Profile& profile);
// From the first to the last of those with learned weights; all of them if none has any.
BlockSpan network_blocks(const Profile& profile);

}  // namespace tideline
