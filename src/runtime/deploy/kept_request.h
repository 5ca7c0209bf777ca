// A request that keeps its executor, for owners that replace executors while requests are in flight.
#pragma once

#include <memory>

#include "runtime/executors/executor.h"

namespace tideline::streams {

Result<std::unique_ptr<Executor::Pending>> start_keeping(std::shared_ptr<Executor> executor, const InferRequest& request);

// Starts every request with start_keeping().
std::shared_ptr<Executor> kept_by_requests(std::shared_ptr<Executor> executor);

}  // namespace tideline::streams
