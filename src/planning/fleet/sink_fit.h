// Whether a task can have results that pass a sink's filter. Reads model.yaml files; thread-safe.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "planning/fleet/fleet.h"

namespace tideline::fleet {

// The labels and the names of values in the model's configuration. Empty if its classes are only numbers; nothing if that is not
// known, as of a model that is damaged or still on the hub.
std::optional<std::vector<std::string>> configured_classes(const FleetModel& model);

// Completes "the sink gets no results of the task, which ...". Empty if it may get some.
std::string why_sink_is_idle(const Fleet& fleet, const answers::AnswerSink& sink, const FleetTask& task);

}  // namespace tideline::fleet
