// The models of a fleet, loaded as its tasks and profiles need them.
#pragma once

#include <optional>
#include <span>
#include <vector>

#include "core/base/control.h"
#include "core/base/result.h"
#include "models/load/load.h"
#include "planning/fleet/fleet.h"
#include "planning/fleet/profiles.h"

namespace tideline::fleet {

// An error of loading that has no place yet gets the model's file, or its missing `config` or `input`. The message stays.
Error in_model_files(Error error, const FleetModel& model);

// What a model of the fleet is loaded from.
inline ModelArguments arguments_of(const FleetModel& model) {
  return {.model = model.file,
          .config = model.config,
          .input = model.input,
          .variant = model.is_fitted ? "" : model.variant,
          .original = model.original};
}
// The model of that number, with a made-up picture where cameras give the real ones.
// `profiles`: of its nodes, where there are some; a null one is none.
Result<LoadedModel> load_model_of(const Fleet& fleet, std::size_t number, const Control& control,
                                  std::span<const Profile* const> profiles = {});

// The models of a fleet, loaded and cut as their profiles are. kInvalidArgument names a model whose profiles are of another file,
// configuration or cut. `loaded`: by model, those that load_model_of() has returned already.
// LoadedModel::variants of an element refers to other elements, so the vector may be moved, but must keep them all.
Result<std::vector<LoadedModel>> load_models(const Fleet& fleet, const FleetProfiles& profiles, const Control& control,
                                             std::vector<std::optional<LoadedModel>> loaded = {});

// kInvalidArgument if the task limits leakage, and its measurement is not of the loaded model.
Status check_leakage_file(const Fleet& fleet, const FleetTask& task, const LoadedModel& loaded);

// kInvalidArgument if the task's real data would be combined with synthetic values (models/load/real_inputs.h), or if it
// relies on figures of model.yaml that are for other weights (models/load/measured_weights.h).
Status check_task_inputs(const Fleet& fleet, const FleetTask& task, const LoadedModel& loaded);

}  // namespace tideline::fleet
