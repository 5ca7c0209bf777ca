// Cameras of nodes (docs/formats/cameras.md) for a fleet whose nodes are daemons of this machine.
#pragma once

#include <string>

#include "planning/fleet/fleet.h"

namespace tideline::app {

// Gives tasks of {camera: NAME} the address that NAME has in `file`: this process then reads it as any other. kInvalidArgument
// names a camera that is not there.
Status read_cameras_here(fleet::Fleet& fleet, const std::string& file);

}  // namespace tideline::app
