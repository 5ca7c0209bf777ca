// Builds the lossy options of a model, and judges each on a scene's held-out frames against the original.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "control/api/scene_sample.h"
#include "planning/choose/lossy_options.h"

namespace tideline {

// One model on one scene.
struct LossBudget {
  ModelArguments arguments;
  // Made from `arguments`. It keeps their temporary files, or outlives the budget's users.
  std::shared_ptr<const LoadedModel> loaded;
  double max_loss = 0;
  std::string folder;           // lossy_folder()
  bool builds_variants = true;  // false: only codecs are tried
  bool tries_video = true;
  bool tries_following = true;
  // On the source. With any, no option sends images or holds the mean scene.
  std::uint32_t kept_blocks = 0;
  bool returns_results = true;  // false: they go to another node (`result_to`), which must not get weak boxes
  double link_bytes = 0;        // what the narrowest link carries for each frame at the wanted rates; 0: unknown
  bool has_links = true;        // false: all runs on one machine, so no bytes need saving
  bool is_steerable = false;    // a detector on a camera's frames, whose results are checked while it runs
  bool is_in_fleet = false;
  bool lacks_memory = false;  // This process is on a gateway that cannot hold the model.
  bool has_nodes = true;      // false: the model runs in this process, where only a first stage can be quicker
  bool tries_first_stage = false;
  std::string device = {};  // of this process; empty: the CPU

  // Whether it runs with unfitted_options.h, and is fitted only if it lacks capacity.
  bool starts_unfitted() const { return is_steerable && max_loss > 0 && (!has_links || (tries_video && kept_blocks == 0)); }
  bool steers_video() const { return starts_unfitted() && has_links; }
  // It then has no fit either.
  bool checks_on_server() const { return lacks_memory && steers_video() && returns_results; }
  // At the model's size. 0: it takes no images.
  Bytes image_bytes() const;
  // By which boxes are judged.
  std::optional<BoxThreshold> threshold() const {
    const std::optional<BoxThreshold> own = threshold_of(loaded->chain.output_steps);
    return own && !returns_results ? own->with_margin(0) : own;
  }
};

// A trial ends early from here on, once it is clearly outside the budget.
inline constexpr std::size_t kTrialFramesMin = 16;
// kInvalidArgument if the original's results, compared with themselves, have too little in them to show a loss.
Status check_evidence(const SceneAgreement& own, std::size_t frames);
// Sets LossyOptions::host and whole_ms.
void note_whole_time(const LoadedModel& loaded, Millis measured, LossyOptions& found);
// The option with the outcome of its trial.
LossyOption judged(LossyOption option, const SceneAgreement& agreement, const LossBudget& budget);

// Whether the two prepare their images and results alike.
bool has_config_of(const LoadedModel& model, const LoadedModel& original);

// One fit, in two stages that may run on different threads. It writes the variants to the budget's folder. A method that does not
// apply becomes a note. Not thread-safe.
class LossyFit {
 public:
  // Gets all that has been measured, whenever an option has passed. Its error ends the stage.
  using Offer = std::function<Status(const LossyOptions& so_far)>;

  // kInvalidArgument if the frames are too few.
  static Result<std::unique_ptr<LossyFit>> open(LossBudget budget, SceneFrames frames, Control control, Offer offer);
  virtual ~LossyFit() = default;

  // The options that take a few hundred inferences. kInvalidArgument if the original finds too little in the frames.
  virtual Status try_quick_options() = 0;
  // The others, which completes found(). REQUIRES: the first stage has succeeded.
  virtual Status try_slow_options() = 0;
  virtual const LossyOptions& found() const = 0;
};

// Both stages.
Result<LossyOptions> try_lossy_options(const LossBudget& budget, SceneFrames frames, const Control& control);

}  // namespace tideline
