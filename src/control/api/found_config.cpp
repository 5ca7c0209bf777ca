#include "control/api/found_config.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "models/autoconfig/reading.h"
#include "models/load/config_lookup.h"
#include "models/load/configured.h"
#include "runtime/sound/sound_input.h"

namespace tideline {
namespace {

void take_config(const TaskCaller& caller, ModelArguments& arguments, const std::string& file) {
  arguments.config = file;
  if (!file.empty()) caller.note(fmt::format("using {}; --config selects another", printable(file, 400)));
}

bool is_folder_of_clips(const std::string& input) {
  const auto names = list_files(input);
  const auto has = [&](std::string_view end) {
    return std::ranges::any_of(*names, [&](const std::string& name) { return lower_case(name).ends_with(end); });
  };
  return names && has(".wav") && !has(".npy");
}

}  // namespace

Status use_config_beside(const TaskCaller& caller, ModelArguments& arguments) {
  const std::string& input = arguments.input;
  const std::string file = arguments.config.empty() ? input_config_beside(arguments.model) : "";
  if (!file.empty() && input.empty() && arguments.values.empty())
    caller.note(fmt::format("{} is not used without --input; --config selects it", printable(file, 400)));
  const bool needs_it =
      !file.empty() && !input.empty() &&
      (is_live_input(input) || !first_image(input).empty() || is_folder_of_clips(input) || is_folder_of_recordings(input, file));
  if (!needs_it) return check_noise_is_used(arguments.model, arguments.config);
  take_config(caller, arguments, file);
  return find_config(arguments.model).noise;
}

Result<FoundConfig> FoundConfig::for_pictures(const TaskCaller& caller, ModelArguments& arguments, const std::string& photo) {
  FoundConfig found;
  if (arguments.config.empty()) take_config(caller, arguments, input_config_beside(arguments.model));
  if (!arguments.config.empty() || arguments.model == "-") return found;
  TIDELINE_TRY(const Configured given, configure(arguments));
  auto reading = read_a_model(
      arguments.model, {.photo = photo, .shapes = given.shapes, .threads = arguments.threads, .needs_fixed_size = photo.empty()},
      caller.control.cancel);
  if (!reading)
    return with_context(std::move(reading).error(), "image input needs a model.yaml (--config), and none could be generated");
  TIDELINE_TRY(found.folder_, TempFolder::make("tideline-model"));
  arguments.config = found.folder_->path() + "/model.yaml";
  TIDELINE_CHECK_OK(write_file_atomic(arguments.config, write_model_yaml(*reading)));
  caller.note(fmt::format("no model.yaml given: treating {} as {}; `tideline init` writes these settings to a file for review",
                          printable(reading->model, 200), printable(summary(*reading), 400)));
  return found;
}

Result<FoundConfig> FoundConfig::find(const TaskCaller& caller, ModelArguments& arguments) {
  if (const Status used = use_config_beside(caller, arguments); !used) caller.note(used.error().message);
  const std::string photo = arguments.config.empty() ? first_image(arguments.input) : std::string();
  return photo.empty() ? Result<FoundConfig>(FoundConfig()) : for_pictures(caller, arguments, photo);
}

}  // namespace tideline
