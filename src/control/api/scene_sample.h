// SceneSample: consecutive frames of a source as temporary files: the earlier ones to fit to, the later ones to judge on.
#pragma once

#include <string>

#include "core/platform/temp_folder.h"
#include "models/load/load.h"

namespace tideline {

struct SceneSample {
  TempFolder fitted;
  TempFolder held_out;
};

// `source`: a camera, a video or a folder of images. kInvalidArgument if it has too few frames.
Result<SceneSample> sample_scene(const std::string& source, double rate_hz, const LoadedModel& loaded, const Control& control);

}  // namespace tideline
