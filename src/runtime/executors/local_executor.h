// The executor of a whole model in this process: input steps, graph and output steps on the thread that waits for the response.
#pragma once

#include <memory>
#include <vector>

#include "models/engine/devices.h"
#include "models/load/load.h"
#include "runtime/executors/executor.h"

namespace tideline {

// InferResponse::details of a classifier under an accuracy budget.
struct ClassLogits {
  std::size_t classes = 0;
  std::vector<double> values;  // a row for each input of a batch
};

// `loaded` need not outlive the result. kUnsupported for an output that is not a numeric or boolean tensor.
Result<std::shared_ptr<Executor>> open_local_executor(const LoadedModel& loaded, const EngineChoice& engine,
                                                      const CancelToken& cancel);
// The same with what an accuracy budget judges by: a detector also returns its weak boxes (models/output/score_margin.h), and a
// model that picks_best_class() its ClassLogits.
Result<std::shared_ptr<Executor>> open_local_for_budget(const LoadedModel& loaded, const EngineChoice& engine,
                                                        const CancelToken& cancel);

}  // namespace tideline
