// SceneSample: consecutive frames of a source as temporary files: the earlier ones to fit to, the later ones to judge on.
#pragma once

#include <string>

#include "core/platform/temp_folder.h"
#include "models/load/load.h"
#include "runtime/deploy/loss_check.h"

namespace tideline {

struct SceneSample {
  TempFolder fitted;
  TempFolder held_out;
  TempFolder few_held_out;  // some of those, evenly spread
  double rate_hz = 0;
};

// The same in memory, as the tensors of cut 0.
struct RequestSample {
  std::vector<SharedInputs> fitted;
  std::vector<SharedInputs> held_out;
};

// `source`: a camera, a video or a folder of inputs.
Result<SceneFrames> read_scene(const std::string& source, double rate_hz, const LoadedModel& loaded, const Control& control);
// kInvalidArgument if they are too few. The first REQUIRES images.
Result<SceneSample> sample_scene(SceneFrames frames);
Result<RequestSample> sample_requests(SceneFrames frames, const LoadedModel& loaded);
Result<RequestSample> sample_requests(const SceneSample& scene, const LoadedModel& loaded);

}  // namespace tideline
