// The events of a task that has no fleet file (docs/formats/events.md).
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "control/api/task.h"
#include "runtime/events/event_publisher.h"

namespace tideline {

// "det.v2.onnx" is the task "det.v2"; what no name may have is '_'.
std::string task_name_of(const std::string& model);

// Of the task of that model. Null without sinks.
Result<std::unique_ptr<EventPublisher>> open_task_publisher(std::vector<answers::AnswerSink> sinks, const std::string& model);

// Refuses zones and visits of a model without boxes, and unknown zones. `publisher` may be null.
Result<EventSource> event_source_of(const Task& task, const EventPublisher* publisher);

}  // namespace tideline
