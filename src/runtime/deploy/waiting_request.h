// A request that waits out an outage of its plan. This is for the frames of a recording, which all count but have no queue to
// return to: the file pauses while they are in flight.
#pragma once

#include <functional>
#include <memory>

#include "runtime/executors/executor.h"

namespace tideline::streams {

// Gets the error of the last attempt, and returns the plan for the next one, or null if none is installed.
using PlanForRetry = std::function<std::shared_ptr<Executor>(const Error& error)>;

// For one request, which starts on `plan`. While a node is offline, overloaded or without its segments, wait() repeats it with a
// back-off and a new timeout, until `stop`. No plan is kept between attempts.
std::shared_ptr<Executor> waiting_out_outages(std::shared_ptr<Executor> plan, PlanForRetry next_plan, CancelToken stop);

}  // namespace tideline::streams
