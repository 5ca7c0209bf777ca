// What results of the extended and the queueing model have in common: the keys from "admitted" to "checked". Pure functions.
#pragma once

#include <string>
#include <vector>

#include "core/base/json.h"
#include "planning/schedule/extended/extended.h"

namespace tideline::schedule {

// `names`: as write_result().
std::string write_grants(const GrantSchedule& schedule, const std::vector<std::string>& names);
// Everything but the policy and the model's own keys, which have been asked for before: others are errors. `document` is what
// `map` reads.
Status read_grants(JsonMap& map, const nlohmann::json& document, GrantSchedule& schedule);

}  // namespace tideline::schedule
