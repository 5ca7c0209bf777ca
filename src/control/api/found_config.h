// The model.yaml of a command that names none: NAME.yaml beside the model, or else one that is inferred as `tideline init` does.
// Arrays go to the ONNX file as it is, and get none. A caller that needs results is refused a guessed normalisation.
//
//   TIDELINE_TRY(const FoundConfig found, FoundConfig::find(caller, arguments.model));   // before the model is loaded
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "control/api/caller.h"
#include "core/platform/temp_folder.h"
#include "models/load/load.h"

namespace tideline {

// Sets an empty `arguments.config` to NAME.yaml, if that exists and the input is images, video, sound or readings. Returns
// ConfigLookup::noise of the outcome.
Status use_config_beside(const TaskCaller& caller, ModelArguments& arguments);

// An inferred file lives as long as this.
class FoundConfig {
 public:
  // Sets an empty `arguments.config` by `arguments.input`, and replaces a live source there with its first frame.
  static Result<FoundConfig> find(const TaskCaller& caller, ModelArguments& arguments);
  // For pictures that the caller reads; `photo`: one of them, or empty. `is_of_camera`: all have its shape.
  static Result<FoundConfig> for_pictures(const TaskCaller& caller, ModelArguments& arguments, const std::string& photo,
                                          bool is_of_camera = false);

 private:
  std::optional<TempFolder> folder_;
  std::shared_ptr<const void> first_frame_;
};

}  // namespace tideline
