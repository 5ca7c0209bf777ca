#include "found_config.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>

#include "core/base/text.h"
#include "core/platform/files.h"
#include "model_options.h"
#include "models/autoconfig/reading.h"
#include "models/input/picture_files.h"
#include "models/load/config_lookup.h"
#include "models/load/configured.h"
#include "models/load/inputs.h"

namespace tideline::app {
namespace {

namespace fs = std::filesystem;

// The picture, or the first one of a folder of pictures; empty for anything else. A folder with arrays in it is one of arrays.
std::string picture_in(const std::string& input) {
  std::error_code error;
  const bool is_folder = fs::is_directory(input, error);
  if (!is_folder && !fs::is_regular_file(input, error)) return {};  // a pipe is read once
  const fs::path path(input);
  const std::string folder = is_folder ? input : path.has_parent_path() ? path.parent_path().string() : ".";
  std::vector<std::string> names{path.filename().string()};
  if (is_folder) {
    const auto listed = list_files(input);
    if (!listed) return {};
    names = *listed;
  }
  if (std::any_of(names.begin(), names.end(), [](const std::string& name) { return name.ends_with(".npy"); })) return {};
  const PictureFiles found = pick_pictures(folder, names);
  return found.pictures.empty() ? std::string() : (fs::path(folder) / found.pictures.front()).string();
}

}  // namespace

Status FoundConfig::add(const Context& context, const ModelArguments& arguments, const std::string& photo, std::string& config) {
  TIDELINE_TRY(const Configured given, configure(arguments));
  auto reading = read_a_model(
      arguments.model, {.photo = photo, .shapes = given.shapes, .threads = arguments.threads, .needs_fixed_size = photo.empty()},
      context.interrupted);
  if (!reading)
    return with_context(std::move(reading).error(), "image input needs a model.yaml (--config), and none could be generated");
  if (!folder_) {
    TIDELINE_TRY(folder_, TempFolder::make("tideline-model"));
  }
  const std::string path = fmt::format("{}/{}.yaml", folder_->path(), ++files_);
  TIDELINE_CHECK_OK(write_file_atomic(path, write_model_yaml(*reading)));
  config = path;
  print_note(context,
             fmt::format("no model.yaml given: treating {} as {}; `tideline init` writes these settings to a file for review",
                         printable(reading->model, 200), printable(summary(*reading), 400)));
  return {};
}

Result<FoundConfig> FoundConfig::for_pictures(const Context& context, ModelArguments& arguments, const std::string& photo) {
  FoundConfig found;
  if (!arguments.config.empty() || arguments.model == "-") return found;
  TIDELINE_CHECK_OK(found.add(context, arguments, photo, arguments.config));
  return found;
}

Result<FoundConfig> FoundConfig::find(const Context& context, ModelArguments& arguments) {
  if (const Status used = check_noise_is_used(arguments.model, arguments.config); !used)
    print_note(context, used.error().message);
  const std::string photo = arguments.config.empty() ? picture_in(arguments.input) : std::string();
  return photo.empty() ? Result<FoundConfig>(FoundConfig()) : for_pictures(context, arguments, photo);
}

Result<FoundConfig> FoundConfig::find(const Context& context, fleet::Fleet& fleet) {
  FoundConfig found;
  for (std::size_t m = 0; m < fleet.models.size(); ++m) {
    fleet::FleetModel& model = fleet.models[m];
    if (!model.config.empty()) continue;
    if (const Status used = check_noise_is_used(model.file, model.config); !used)
      return with_context(used.error(), fmt::format("model '{}'", model.name));
    const std::string photo = picture_in(model.input);
    const bool has_cameras = std::any_of(fleet.tasks.begin(), fleet.tasks.end(), [&](const fleet::FleetTask& task) {
      return task.model == m && task.frames.kind != fleet::FrameOrigin::Kind::kModel &&
             task.frames.kind != fleet::FrameOrigin::Kind::kReadings;
    });
    // A model with an array as its sample takes arrays, which need no model.yaml.
    if (photo.empty() && (!has_cameras || (!model.input.empty() && is_array_file(model.input)))) continue;
    TIDELINE_CHECK_OK(found.add(context, {.model = model.file}, photo, model.config));
  }
  return found;
}

}  // namespace tideline::app
