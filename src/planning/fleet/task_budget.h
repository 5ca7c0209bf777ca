// How the lossy options of a task with `max_loss` enter admission. Their files become variants (task_variants.h), and their
// codecs replace the crossing at their cuts. Pure functions.
#pragma once

#include <string>

#include "planning/fleet/task_routes.h"

namespace tideline::fleet {

// Its `max_loss`, or less if its `min_accuracy` demands that. REQUIRES: it has one.
double allowed_loss(const Fleet& fleet, const FleetTask& task);

// Whether its frames cross a link as pixels unless they travel as video or through an option (count_input_as_pixels()).
inline bool sends_pixels(const FleetTask& task) { return task.max_loss && task.camera.format.is_scaled; }

// Gives the task the options within its budget, and appends their variants to the fleet's models. Once for a task.
void give_lossy_options(Fleet& fleet, FleetTask& task, LossyOptions lossy);

// The task's option that sends the fewest bytes after so many blocks of that variant; null: none.
const LossyOption* option_at(const FleetTask& task, const std::string& variant, std::uint32_t blocks);
// The factor on its bytes for a route of that rate: frames of video that are further apart have less in common. It
// includes a reserve for a busier scene.
double sparse_factor(const FleetTask& task, const TaskRoute& route, double rate_hz);

// Equal for tasks of one fleet that have the same codecs, with the same sizes.
std::string codec_key(const FleetTask& task);

}  // namespace tideline::fleet
