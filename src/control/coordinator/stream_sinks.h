// Tells a node to which of its own sinks a task publishes.
#pragma once

#include <string>

#include "net/wire/stream_messages.h"
#include "planning/fleet/fleet.h"
#include "runtime/events/model_signature.h"

namespace tideline::fleet {

// Adds the task's node sinks to `stream`, and returns the format with which its payload must end; empty without such sinks.
std::string add_node_sinks(const FleetTask& task, const ModelSignature& signature, wire::StartStream& stream);

}  // namespace tideline::fleet
