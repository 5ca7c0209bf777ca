// The executor of a whole model in this process: input steps, graph and output steps on the thread that waits for the response.
#pragma once

#include <memory>

#include "models/engine/devices.h"
#include "models/load/class_scores.h"
#include "models/load/load.h"
#include "runtime/executors/executor.h"

namespace tideline {

// `loaded` need not outlive the result. kUnsupported for an output that is not a numeric or boolean tensor.
Result<std::shared_ptr<Executor>> open_local_executor(const LoadedModel& loaded, const EngineChoice& engine,
                                                      const CancelToken& cancel);
// The same with what an accuracy budget judges by: a detector also returns its weak boxes (models/output/score_margin.h), and a
// model that picks_best_class() its ClassLogits, as InferResponse::details.
Result<std::shared_ptr<Executor>> open_local_for_budget(const LoadedModel& loaded, const EngineChoice& engine,
                                                        const CancelToken& cancel);

}  // namespace tideline
