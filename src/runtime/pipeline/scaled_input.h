// Which scaled frames (runtime/camera/frame_scale.h) a model can use, and in which form a plan takes them. Pure.
#pragma once

#include <string>

#include "models/load/load.h"
#include "planning/cluster/cluster.h"
#include "planning/plan/plan.h"

namespace tideline {

// Empty if the model needs full-size frames: it takes batches, or a filter model with an input of its own looks at them.
std::string frame_scale(const LoadedModel& loaded);

// Whether the model takes an image, and accepts it as a PNG.
bool accepts_pixels(const LoadedModel& loaded);

// Whether the cluster's source decodes the frame, so that its pixels cross no link of the plan, and accepts a PNG.
bool takes_pixels_at_source(const LoadedModel& loaded, const Plan& plan, const Cluster& cluster);

// Whether scaled frames enter the plan as pixels, and not as JPEG files. With an accuracy budget they do so also across a link,
// because no check would see what the JPEG has lost.
bool takes_scaled_pixels(const LoadedModel& loaded, const Plan& plan, const Cluster& cluster, bool has_budget);

}  // namespace tideline
