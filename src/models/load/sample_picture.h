// A picture for a model whose pictures come from a camera: to load it, to measure it and to warm it up before the camera has sent
// anything. Made up, and the same every time.
#pragma once

#include <string>

#include "core/base/result.h"
#include "models/load/load.h"

namespace tideline {

// load_model(), with a made-up picture where the model takes one and `arguments` name none. kInvalidArgument as there when the
// sizes of the model follow the picture.
Result<LoadedModel> load_camera_model(ModelArguments arguments, const Control& control);

}  // namespace tideline
