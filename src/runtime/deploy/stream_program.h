// StreamProgram: a task as a node hosts it: what TaskHost takes from a loaded model, read from START_STREAM instead. A value.
#pragma once

#include <memory>
#include <string_view>

#include "core/platform/thread_pool.h"
#include "models/load/input_template.h"
#include "net/wire/stream_messages.h"
#include "runtime/cascade/crop_feed.h"
#include "runtime/deploy/stream_routes.h"
#include "runtime/events/task_program.h"
#include "runtime/executors/stateful_executor.h"
#include "runtime/gating/source_gates.h"

namespace tideline::streams {

class StreamBudget;

struct StreamProgram {
  TaskProgram task = {};
  InputTemplate inputs = {};

  // Errors of parse_task_program(). REQUIRES: the payload fits the request.
  static Result<StreamProgram> read(const wire::StartStream& request, std::string_view payload);

  // Null if there are none. Installs the plans of its filter models, which end with the gates.
  Result<std::shared_ptr<SourceGates>> make_gates(const wire::StartStream& request, const StreamCaller& caller,
                                                  const CancelToken& cancel) const;
  // `present`, which may be null, if it can serve. Otherwise it installs the exact plan of a new one.
  Result<std::shared_ptr<StreamBudget>> keep_budget(std::shared_ptr<StreamBudget> present, const HostedBudget& budget,
                                                    const wire::StartStream& request, const StreamCaller& caller,
                                                    const CancelToken& cancel) const;
  // Installs the task's tiles or private inference. Empty if it has neither.
  StreamRoutes::Open opener(const wire::StartStream& request, const StreamCaller& caller) const;
  // stream_over() for these routes. `crops`, `period`: of a task with a second model, whose crops `pool` runs.
  std::shared_ptr<Executor> open_stream(std::shared_ptr<Executor> routes, ThreadPool& pool,
                                        const std::shared_ptr<CropFeed>& crops, Millis period,
                                        std::shared_ptr<RecurrentStates> states = nullptr) const;
};

// The part of the payload that read() takes the inputs from.
std::string_view inputs_part(const wire::StartStream& request, std::string_view payload);

}  // namespace tideline::streams
