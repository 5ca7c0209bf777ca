// --trust FOLDER and --open-to CIDR, of every command that talks to nodes.
#pragma once

#include <functional>

#include "command.h"

namespace tideline::app {

// The command then uses make_node_transport(context.access()).
void add_trust_option(CLI::App& command, Context& context);
// Only --open-to, for a command that has HTTP listeners and starts its own nodes.
void add_open_to_option(CLI::App& command, Context& context);

// Runs a command with context.credentials opened from context.trust_folder, if that is set.
Status with_trust(Context& context, const std::function<Status()>& body);

}  // namespace tideline::app
