// The only standby of a placement that the user has fixed. Pure.
#pragma once

#include <optional>

#include "planning/choose/plan_answer.h"

namespace tideline {

// The blocks of the chosen plan, all on the source. Nothing if that is the plan itself, or the source lacks the memory.
std::optional<Plan> source_standby(const PlanAnswer& chosen, const LoadedModel& loaded, const Cluster& cluster);

}  // namespace tideline
