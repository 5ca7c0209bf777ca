// Tells a node to which of its own sinks a task publishes.
#pragma once

#include <string>

#include "net/client/peer.h"
#include "net/wire/stream_messages.h"
#include "planning/fleet/fleet.h"
#include "runtime/events/model_signature.h"

namespace tideline::fleet {

// Adds the task's node sinks to `stream`, and returns the format with which its payload must end; empty without such sinks.
// kInvalidArgument if `peer`, the node of that name, is too old for them.
Result<std::string> add_node_sinks(const FleetTask& task, const ModelSignature& signature, const Peer& peer,
                                   const std::string& node, wire::StartStream& stream);

}  // namespace tideline::fleet
