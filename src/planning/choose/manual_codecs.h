// Applies `--codec` to a plan. Pure functions.
#pragma once

#include <string>
#include <vector>

#include "planning/plan/plan.h"
#include "planning/profile/profile.h"

namespace tideline {

// `names`: none, one for all hops up to the last block, or one for each hop.
Status put_codecs(const std::vector<std::string>& names, Plan& plan);
// The same for a planner's plan, whose first cut may move to suit the codec.
Status put_codecs(const std::vector<std::string>& names, const Profile& profile, Plan& plan);

}  // namespace tideline
