// The options that a running detector has from its first frame. They need no fit, because its checks steer them
// (runtime/budget/accuracy_budget.h). Pure.
#pragma once

#include "core/base/units.h"
#include "planning/choose/lossy_options.h"

namespace tideline {

struct LossBudget;

// The quality from which the checks steer the video.
inline constexpr const char* kSteeredVideo = "h264:qp24";

// What plans assume for a frame of that video. `image_bytes`: of the resized image.
double estimated_video_bytes(Bytes image_bytes);
// Replaces the video that a fit has measured for the original model. The smallest that has passed still predicts the costs.
void use_steered_video(Bytes image_bytes, LossyOptions& lossy);
// What a task may use, given its last fit, which may be empty.
LossyOptions with_unfitted_options(const LossBudget& budget, LossyOptions fit);

}  // namespace tideline
