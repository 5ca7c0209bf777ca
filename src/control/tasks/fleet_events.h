// The sinks and routes of a fleet file, for an EventPublisher.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "planning/fleet/fleet.h"
#include "runtime/events/event_publisher.h"

namespace tideline::fleet {

using answers::SinkStatus;

// With the sinks of the fleet and of all its tasks. `store`: see Outlet::open(). It sets `is_site`, `folder` and
// `routes` of the options.
Result<std::shared_ptr<EventPublisher>> open_publisher(const Fleet& fleet, const std::string& store,
                                                       std::shared_ptr<EventWatcher> watcher = nullptr,
                                                       answers::OutletOptions options = {});

// The error that opening its sinks would give. Those of `before` may be in use.
Status check_sinks(const Fleet& fleet, const Fleet& before);
// Gives an open publisher the sinks of an edited fleet. `tasks`: the fleet's and the submitted ones.
Status reconfigure_publisher(EventPublisher& publisher, const Fleet& fleet, const std::vector<FleetTask>& tasks);
// Of the task's source at the node of that name.
EventSource event_source_of(const FleetTask& task, std::string node, ModelSignature signature, bool has_whole_frames = true);

}  // namespace tideline::fleet
