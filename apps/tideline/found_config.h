// The model.yaml of commands that are given pictures and none: read from the model, as `tideline init` does, and said in one
// line.
//
//   TIDELINE_TRY(const FoundConfig found, FoundConfig::find(context, arguments.model));   // before the model is loaded
#pragma once

#include <optional>
#include <string>

#include "command.h"
#include "core/platform/temp_folder.h"
#include "models/load/load.h"
#include "planning/fleet/fleet.h"

namespace tideline::app {

// The file lives as long as this.
class FoundConfig {
 public:
  // Sets `arguments.config` where there is none and the input is a picture or a folder of them. Arrays need no such file, and
  // nothing is read then.
  static Result<FoundConfig> find(const Context& context, ModelArguments& arguments);
  // The same of each model of a fleet whose frames are pictures.
  static Result<FoundConfig> find(const Context& context, fleet::Fleet& fleet);
  // For pictures that somebody else reads; `photo`: one of them, or empty.
  static Result<FoundConfig> for_pictures(const Context& context, ModelArguments& arguments, const std::string& photo);

 private:
  Status add(const Context& context, const ModelArguments& arguments, const std::string& photo, std::string& config);

  std::optional<TempFolder> folder_;
  std::size_t files_ = 0;
};

}  // namespace tideline::app
