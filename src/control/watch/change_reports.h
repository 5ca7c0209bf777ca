// What `watch --changes` means for a site's files: a motion filter in its models of images, and fewer events for Home
// Assistant. sink_edits.h has the other sinks. Pure.
#pragma once

#include <string>

#include "control/watch/sink_edits.h"
#include "planning/fleet/fleet.h"

namespace tideline::watch {

// A model.yaml with or without a motion filter. One that it has already keeps its settings. `name` is for errors.
Result<std::string> with_motion_filter(const std::string& config, const std::string& name, bool has_filter);

// Visits need a model with boxes. There is no picture if a task keeps its input on the source.
HomeAssistantEvents home_assistant_events(const fleet::Fleet& fleet, bool reports_changes);

}  // namespace tideline::watch
