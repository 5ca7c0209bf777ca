// The results of a retired stream: those that a node still holds after the task's model, source or sinks have changed. They are
// published to the task's present sinks, with the labels and the geometry of the model that computed them.
#pragma once

#include <memory>
#include <string>

#include "control/coordinator/site_streams.h"
#include "control/tasks/fleet_events.h"
#include "control/tasks/task_source.h"
#include "planning/fleet/fleet.h"

namespace tideline::fleet {

// `node`: the name of stream.node. `publisher` may be null. With stream.is_format_assumed, events have no labels and the
// coordinates of the model's input.
Result<std::shared_ptr<SiteStreams::Listener>> retired_results(const SiteStreams::Retired& stream, const FleetTask& task,
                                                               std::string node, std::shared_ptr<EventPublisher> publisher,
                                                               RequestSink sink);

// Whether the model's files have not changed since the state file was created; false if the file system cannot tell. For streams
// that are stored without a result format, this is the evidence that they ran this model.
bool is_older_than_state(const FleetModel& model, const std::string& state_file);

}  // namespace tideline::fleet
