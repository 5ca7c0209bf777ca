// Profiles for the frames of a fleet's cameras (FleetProfiles::for_frames), scaled from those of the models' samples.
#pragma once

#include <cstddef>

#include "core/base/result.h"
#include "core/endpoints/camera_load.h"
#include "models/load/load.h"
#include "planning/fleet/profiles.h"

namespace tideline::fleet {

// Does nothing if they exist, or if the model's sizes follow its image. Takes a few decodings of such a frame. Errors of
// decoding, such as for a model that takes only PNG.
Status add_frame_profiles(FleetProfiles& profiles, std::size_t model, const LoadedModel& loaded,
                          const camera::FrameFormat& format);

}  // namespace tideline::fleet
