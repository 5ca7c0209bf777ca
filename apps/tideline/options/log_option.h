// The option --log-level, which all long-running commands share.
#pragma once

#include "command.h"

namespace tideline::app {

// The level takes effect when the command line is parsed, and takes precedence over --quiet (core/base/log_level.h).
void add_log_level_option(CLI::App& command);

}  // namespace tideline::app
