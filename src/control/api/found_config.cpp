#include "control/api/found_config.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/error_reason.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/tensor/npy.h"
#include "models/autoconfig/reading.h"
#include "models/load/config_lookup.h"
#include "models/load/configured.h"
#include "models/load/input_template.h"
#include "runtime/readings/reading_feeds.h"
#include "runtime/sound/sound_input.h"

namespace tideline {
namespace {

void take_config(const TaskCaller& caller, ModelArguments& arguments, const std::string& file) {
  arguments.config = file;
  if (!file.empty()) caller.note(fmt::format("using {}; --config selects another", printable(file, 400)));
}

// --shape comes first: a file for another size of image is left out.
std::string fitting_config(const ModelArguments& arguments) {
  std::string file = input_config_beside(arguments.model);
  if (file.empty() || arguments.shapes.size() != 1) return file;
  const auto given = configure({.shapes = arguments.shapes}), beside = configure({.config = file});
  if (!given || given->shapes.empty() || !beside || !beside->section || beside->noise) return file;
  const std::vector<std::int64_t>& shape = given->shapes.begin()->second;
  const bool is_other =
      shape.size() == 4 && std::ranges::count(shape, kUnknownDim) == 0 && !beside->section->follow &&
      std::ranges::search(shape, std::vector<std::int64_t>{beside->section->height, beside->section->width}).empty();
  return is_other ? "" : file;
}

bool is_folder_of_clips(const std::string& input) {
  const auto names = list_files(input);
  const auto has = [&](std::string_view end) {
    return std::ranges::any_of(*names, [&](const std::string& name) { return lower_case(name).ends_with(end); });
  };
  return names && has(".wav") && !has(".npy");
}

// Reads a file of readings as `run` does, and makes its first window the sample. A file that is too short leaves it synthetic.
Status take_first_window(const LiveInput& file, const TempFolder& folder, ModelArguments& arguments, const Control& control) {
  TIDELINE_TRY(const LoadedModel loaded, load_model(arguments, control));
  TIDELINE_TRY(const auto feed, file.start(loaded, {}));
  const std::optional<FedFrame> window = feed->wait(SteadyTime::max(), control.cancel);
  TIDELINE_CHECK_OK(control.check());
  if (!window) return feed->counts().why.empty() ? Status() : Error{ErrorCode::kInvalidArgument, feed->counts().why};
  TIDELINE_TRY(const std::string npy, write_npy(view(window->values[input_template(loaded).position])));
  arguments.input = folder.path() + "/window.npy";
  return write_file_atomic(arguments.input, npy);
}

}  // namespace

Status use_config_beside(const TaskCaller& caller, ModelArguments& arguments) {
  const std::string& input = arguments.input;
  const std::string file = arguments.config.empty() ? fitting_config(arguments) : "";
  const bool needs_it =
      !file.empty() && !input.empty() &&
      (is_live_input(input) || !first_image(input).empty() || is_folder_of_clips(input) || is_folder_of_recordings(input, file));
  if (!needs_it && !file.empty())
    caller.note(fmt::format("{} is not used for arrays or without --input; --config selects it", printable(file, 400)));
  if (!needs_it) return check_noise_is_used(arguments.model, arguments.config);
  take_config(caller, arguments, file);
  return find_config(arguments.model).noise;
}

Result<FoundConfig> FoundConfig::for_pictures(const TaskCaller& caller, ModelArguments& arguments, const std::string& photo,
                                              bool is_of_camera) {
  FoundConfig found;
  if (arguments.config.empty()) take_config(caller, arguments, fitting_config(arguments));
  if (!arguments.config.empty() || arguments.model == "-") return found;
  const std::string beside = std::filesystem::path(arguments.model).replace_extension(".yaml").string();
  if (std::error_code ignored; std::filesystem::exists(beside, ignored))
    caller.note(fmt::format("{} is not used: it has no `input` section{}", printable(beside, 400),
                            arguments.shapes.empty() ? "" : " for this --shape"));
  TIDELINE_TRY(const Configured given, configure(arguments));
  auto reading = read_a_model(arguments.model,
                              {.photo = photo,
                               .shapes = given.shapes,
                               .threads = arguments.threads,
                               .needs_fixed_size = photo.empty(),
                               .has_photo_shape = [&] { return is_of_camera; }},
                              caller.control.cancel);
  if (!reading && reading.error().reason == ErrorReason::kMissingFeature) return std::move(reading).error();
  if (!reading)
    return with_context(std::move(reading).error(), "image input needs a model.yaml (--config), and none could be generated");
  if (caller.needs_results) TIDELINE_CHECK_OK(check_normalisation_is_known(*reading, arguments.model));
  TIDELINE_TRY(found.folder_, TempFolder::make("tideline-model"));
  arguments.config = found.folder_->path() + "/model.yaml";
  TIDELINE_CHECK_OK(write_file_atomic(arguments.config, write_model_yaml(*reading)));
  caller.note(fmt::format("no model.yaml given: treating {} as {}; `tideline init` writes these settings to a file for review",
                          printable(reading->model, 200), printable(summary(*reading), 400)));
  if (!reading->config.output || reading->config.output->steps.empty())
    for (const std::string& note : reading->notes) caller.note(printable(note, 400));
  return found;
}

Result<FoundConfig> FoundConfig::find(const TaskCaller& caller, ModelArguments& arguments) {
  if (const Status used = use_config_beside(caller, arguments); !used) caller.note(used.error().message);
  std::shared_ptr<LiveInput> live;
  // A window's values change neither shapes nor times, so no sensor or microphone is waited for. A clip is a sample itself.
  if (std::string& input = arguments.input; is_live_input(input) && !lower_case(input).ends_with(".wav")) {
    const bool has_readings = series::names_readings(input), has_sound = !has_readings && reads_sound(input, arguments.config);
    const auto configured = arguments.config == "-" ? Result<Configured>(Error()) : configure(arguments);
    if (configured && configured->signal && !has_readings && !has_sound)
      return Error{ErrorCode::kInvalidArgument, "--input has images, and the model takes readings"};
    if ((has_readings || has_sound) && configured && !(configured->signal && configured->signal->is_sound() == has_sound))
      return Error{ErrorCode::kInvalidArgument,
                   "--input has readings or sound: give --config a model.yaml with such an input section"};
    TIDELINE_TRY(live, has_readings ? open_reading_input(input)
                       : has_sound  ? open_sound_input({.address = input}, caller.control)
                                    : LiveInput::open({.address = input}, caller.control));
    const bool is_table = has_readings && series::parse_reading_source(input)->kind == series::ReadingSource::Kind::kFile;
    input = live->first();
    if (is_table && configured && arguments.model != "-") {
      FoundConfig found;
      TIDELINE_TRY(found.folder_, TempFolder::make("tideline-window"));
      TIDELINE_CHECK_OK(take_first_window(*live, *found.folder_, arguments, caller.control));
      return found;
    }
  }
  const std::string photo = arguments.config.empty() ? first_image(arguments.input) : std::string();
  TIDELINE_TRY(FoundConfig found,
               photo.empty() ? Result<FoundConfig>(FoundConfig()) : for_pictures(caller, arguments, photo, live != nullptr));
  found.first_frame_ = std::move(live);
  return found;
}

}  // namespace tideline
