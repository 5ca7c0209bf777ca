// Builds the lossy options of an image model, and judges each on a scene's held-out frames against the original.
#pragma once

#include <string>

#include "control/api/scene_sample.h"
#include "planning/choose/lossy_options.h"

namespace tideline {

// Writes the variants to `folder`. A method that does not apply becomes a note. kInvalidArgument if the original finds nothing in
// the frames. REQUIRES: `loaded` was made from `arguments`, and has a picture_tensor().
Result<LossyOptions> try_lossy_options(const ModelArguments& arguments, const LoadedModel& loaded, const SceneSample& scene,
                                       double max_loss, const std::string& folder, const Control& control);

// One of those variants, with the accuracy 1.
Result<LoadedVariant> load_built_variant(ModelArguments arguments, const std::string& folder, const std::string& name,
                                         const Control& control);

}  // namespace tideline
