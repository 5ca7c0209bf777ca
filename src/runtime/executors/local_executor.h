// The executor of a whole model in this process: input steps, graph and output steps on the thread that waits for the response.
#pragma once

#include <memory>

#include "models/engine/engine.h"
#include "models/load/load.h"
#include "runtime/executors/executor.h"

namespace tideline {

// `loaded` need not outlive the result. kUnsupported for an output that is not a numeric or boolean tensor.
Result<std::shared_ptr<Executor>> open_local_executor(const LoadedModel& loaded, const EngineOptions& options,
                                                      const CancelToken& cancel);
// The same, but a detector also returns its weak boxes (models/output/score_margin.h).
Result<std::shared_ptr<Executor>> open_local_with_weak_boxes(const LoadedModel& loaded, const EngineOptions& options,
                                                             const CancelToken& cancel);

}  // namespace tideline
