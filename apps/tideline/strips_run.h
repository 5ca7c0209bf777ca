// `tideline tiles --strips`: every layer on several nodes at once.
#pragma once

#include "command.h"
#include "picture_runs.h"
#include "runtime/executors/strip_model.h"

namespace tideline::app {

Status run_strips(Context& context, const LoadedModel& loaded, const Cluster& cluster, const StripChoice& choice,
                  const PictureRuns& runs);

}  // namespace tideline::app
