// The model files of a job.
#pragma once

#include "core/base/control.h"
#include "train/job/job.h"

namespace tideline::train {

// Replaces names of the model hub with their files (models/hub/resolve.h). Only for a job from the user's own file.
Status resolve_models(Job& job, const Control& control);

}  // namespace tideline::train
