// `then:` of a task in fleet.yaml. The reader expands it to a task of its own, whose frames are the crops of the first task's
// boxes, so that planning and the coordinator treat it like any other. Pure functions.
#pragma once

#include <string>
#include <string_view>

#include "core/base/result.h"
#include "core/base/yaml.h"
#include "planning/fleet/fleet.h"

namespace tideline::fleet {

// "door" -> "door.then".
std::string second_task_name(std::string_view first);

// Rounded up.
double crops_per_frame(double crop_rate_hz, double frame_rate_hz);

// Refuses a first task whose crops would leave its source unasked. `yaml`, `map`: its `then`.
Status check_first_task(const YamlNode& yaml, YamlMap& map, const FleetTask& first);

}  // namespace tideline::fleet
