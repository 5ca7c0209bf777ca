// A profile has the errors of lossy codecs only at the cuts for which its time sufficed. They do not depend on the host, so a
// question with a tolerance measures the missing ones here, as far as its answer depends on them.
#pragma once

#include "planning/choose/plan_answer.h"

namespace tideline {

// Plans as if the unknown errors were 0, measures those that the best plan and the best split rely on, and repeats until they
// rely on none. Writes the errors into the profiles of `answer`. REQUIRES: `answer` is from prepare_plan() with this model.
Status measure_needed_errors(const LoadedModel& loaded, PlanAnswer& answer, const Control& control);

}  // namespace tideline
