// --device, for the commands that compute on one.
#pragma once

#include <string>

#include "command.h"

namespace tideline::app {

// Writes the canonical name to `device`, which must outlive `command`. A name that is no device is a usage error.
CLI::Option* add_device_option(CLI::App& command, std::string& device);

}  // namespace tideline::app
