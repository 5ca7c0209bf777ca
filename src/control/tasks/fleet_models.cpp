#include "control/tasks/fleet_models.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>

#include "control/api/private_task.h"
#include "core/base/error_reason.h"
#include "core/base/text.h"
#include "models/load/measured_weights.h"
#include "models/load/real_inputs.h"
#include "models/load/sample_picture.h"
#include "models/load/variants.h"
#include "planning/choose/leakage_limit.h"
#include "planning/fleet/fleet_loader.h"
#include "planning/fleet/task_variants.h"
#include "planning/task/options.h"
#include "runtime/events/model_signature.h"

namespace tideline::fleet {

Error in_model_files(Error error, const FleetModel& model) {
  const auto is_missing = [](const std::string& path) {
    std::error_code unknown;
    return !path.empty() && !std::filesystem::exists(path, unknown);
  };
  if (!error.place)
    error.place = FilePlace{is_missing(model.config) ? model.config : is_missing(model.input) ? model.input : model.file};
  return error;
}

Result<LoadedModel> load_model_of(const Fleet& fleet, std::size_t number, const Control& control,
                                  std::span<const Profile* const> profiles) {
  const FleetModel& model = fleet.models[number];
  // A typical picture of a folder says what the others are like. A model whose pictures come from cameras needs none.
  ModelArguments arguments = arguments_of(model);
  if (model.is_private) {
    TIDELINE_TRY(LoadedPrivateModel split, load_private_model({.control = control}, arguments, {}));
    return std::move(split.loaded);
  }
  // Cut as it was when it was measured.
  for (const Profile* profile : profiles)
    if (profile != nullptr)
      arguments.known_chains.insert(arguments.known_chains.end(), {profile->chain_sha256, profile->structure_sha256});
  if (!arguments.known_chains.empty()) arguments.cut_width.reset();
  const bool has_cameras = std::any_of(fleet.tasks.begin(), fleet.tasks.end(), [&](const FleetTask& task) {
    return task.model == full_model_of(fleet, number) && task.frames.kind != FrameOrigin::Kind::kModel && task.devices.empty();
  });
  const bool is_spare = std::ranges::count(fleet.tasks, full_model_of(fleet, number), &FleetTask::model) == 0;
  auto read = has_cameras || is_spare ? load_camera_model(arguments, control) : load_model(arguments, control);
  if (!read) {
    Error error = std::move(read).error();
    if (error.reason == ErrorReason::kSampleMissing)
      error = {error.code, fmt::format("model '{}' needs a sample image: name one as its `input`", model.name)};
    else if (!model.variant.empty())
      error = with_context(std::move(error),
                           fmt::format("variant '{}' ({}) must load with the inputs, outputs and `config` of model '{}'",
                                       model.variant, model.file, fleet.models[model.full_model].name));
    error.reason = ErrorReason::kModelUnusable;
    return in_model_files(std::move(error), model);
  }
  LoadedModel loaded = std::move(read).value();
  loaded.variant = model.variant;
  for (const FleetTask& task : fleet.tasks)
    if (const auto chain = chain_to(loaded, task.model == number ? task.exit : ""); !chain)
      return with_context(chain.error(), fmt::format("task '{}'", task.name));
  // The profile's sample may have had another number of boxes, which a chain's identity counts; plans carry the profile's.
  for (const Profile* profile : profiles)
    if (profile != nullptr && profile->model_sha256 == loaded.model.sha256() &&
        profile->structure_sha256 == loaded.chain.structure_sha256)
      loaded.chain.sha256 = profile->chain_sha256;
  return loaded;
}

Result<std::vector<LoadedModel>> load_models(const Fleet& fleet, const FleetProfiles& profiles, const Control& control,
                                             std::vector<std::optional<LoadedModel>> loaded) {
  loaded.resize(fleet.models.size());
  std::vector<LoadedModel> models;
  for (std::size_t m = 0; m < fleet.models.size(); ++m) {
    const auto is_other_chain = [&](const Profile* profile) {
      return profile != nullptr && profile->chain_sha256 != loaded[m]->chain.sha256;
    };
    if (!loaded[m] || std::ranges::any_of(profiles.of[m], is_other_chain)) {
      loaded[m].reset();
      TIDELINE_TRY(loaded[m], load_model_of(fleet, m, control, profiles.of[m]));
    }
    if (std::ranges::any_of(profiles.of[m], is_other_chain))
      return Error{ErrorCode::kInvalidArgument, fmt::format("a profile of model '{}' was measured with a different "
                                                            "file, configuration or cuts than {}: run `tideline profile` again",
                                                            fleet.models[m].name, fleet.models[m].file)};
    models.push_back(std::move(*loaded[m]));
  }
  for (std::size_t m = 0; m < models.size(); ++m) {
    if (fleet.models[m].variant.empty()) continue;
    const FleetModel& of_full = fleet.models[fleet.models[m].full_model];
    LoadedModel& full = models[fleet.models[m].full_model];
    if (Status fits = check_variant(full, models[m]); !fits)
      return with_context(std::move(fits).error(), fmt::format("model '{}'", of_full.name));
    if (const FleetModel& own = fleet.models[m]; own.is_fitted) full.variants.push_back({own.variant, own.file, own.accuracy});
    for (LoadedVariant& variant : full.variants)
      if (variant.name == models[m].variant) variant.loaded = {std::shared_ptr<void>(), &models[m]};
  }
  return models;
}

Status check_task_inputs(const Fleet& fleet, const FleetTask& task, const LoadedModel& loaded) {
  const FleetModel& model = fleet.models[task.model];
  if (loaded.chain.noise || (task.min_accuracy && !task.max_loss))
    TIDELINE_CHECK_OK(
        check_measured_weights(model.config, loaded.chain.noise ? "noise" : "accuracy", loaded.chain.model_sha256, model.file));
  for (const std::string& name : task.classes)
    if (!is_digits(name) && std::ranges::count(loaded.labels, name) == 0)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("task '{}': its model has no class '{}'", task.name, printable(name))};
  if (class_names(signature_of(loaded)).empty()) TIDELINE_CHECK_OK(check_unnamed_classes(fleet, task, loaded.chain.output_steps));
  const bool has_data = task.frames.kind != FrameOrigin::Kind::kModel || !model.input.empty() || model.is_live;
  const Status checked = has_data && task.devices.empty() ? check_real_inputs(loaded) : Status();
  return checked ? checked : with_context(checked.error(), fmt::format("task '{}'", task.name));
}

Status check_leakage_file(const Fleet& fleet, const FleetTask& task, const LoadedModel& loaded) {
  const Chain& chain = loaded.chain;
  if (const LeakageSubject subject{chain.model_sha256, chain.sha256, chain.structure_sha256, chain.cuts.size()}; task.max_leakage)
    if (const auto measured = read_leakage_of(&subject, arguments_of(fleet.models[task.model]), task.leakage_file); !measured)
      return with_context(respelled(measured.error(), kAtFleet), fmt::format("task '{}'", task.name));
  return {};
}

}  // namespace tideline::fleet
