// Builds the lossy options of an image model, and judges each on a scene's held-out frames against the original.
#pragma once

#include <memory>
#include <string>

#include "control/api/scene_sample.h"
#include "planning/choose/lossy_options.h"

namespace tideline {

// One model on one scene.
struct LossBudget {
  ModelArguments arguments;
  // Made from `arguments`, and has a picture_tensor(). It keeps their temporary files, or outlives the budget's users.
  std::shared_ptr<const LoadedModel> loaded;
  double max_loss = 0;
  std::string folder;           // lossy_folder()
  bool builds_variants = true;  // false: only codecs are tried
  bool tries_video = true;
  // On the source. With any, no option sends images or holds the mean scene.
  std::uint32_t kept_blocks = 0;
  bool returns_results = true;  // false: they go to another node (`result_to`), which must not get weak boxes

  // By which boxes are judged.
  std::optional<BoxThreshold> threshold() const {
    const std::optional<BoxThreshold> own = threshold_of(loaded->chain.output_steps);
    return own && !returns_results ? own->with_margin(0) : own;
  }
};

// Writes the variants to the budget's folder. A method that does not apply becomes a note. kInvalidArgument if the original finds
// too little in the frames.
Result<LossyOptions> try_lossy_options(const LossBudget& budget, SceneFrames frames, const Control& control);

}  // namespace tideline
