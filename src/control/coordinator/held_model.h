// HeldModel: one model of a running fleet, with its inputs. Tasks share it, so it outlives a reload that replaces it for as long
// as their requests and streams need it.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "control/coordinator/fleet_groups.h"
#include "control/tasks/task_source.h"

namespace tideline::fleet {

struct HeldModel {
  std::shared_ptr<const void> owner;  // of inputs.loaded and `group`; first, so that it ends last
  std::string name;
  ModelInputs inputs;
  const FleetGroup* group = nullptr;  // null: it is not a model of several devices
  std::string key;                    // model_key()
  std::string fingerprint;            // of all that a running task uses: weights, configuration, labels and inputs
};
using HeldModels = std::vector<std::shared_ptr<HeldModel>>;  // by model of the fleet

struct HoldOptions {
  bool verify = false;      // as read_inputs() has it
  bool opens_stdin = true;  // false: a model that reads standard input gets no pipe
};
// Errors of read_inputs().
Result<HeldModels> hold_models(const Fleet& fleet, const std::vector<LoadedModel>& models, const FleetGroups& groups,
                               const std::shared_ptr<const void>& owner, const HoldOptions& options, const Control& control);
// For a variant that a fit adds to a running fleet.
std::shared_ptr<HeldModel> hold_fitted_variant(const Fleet& fleet, std::size_t model, std::shared_ptr<const LoadedModel> loaded);
std::vector<std::string> keys_of(const HeldModels& models);
// Returns the position of the model with the same name and content, or the number of models if there is none.
std::size_t equal_model(const HeldModels& models, const HeldModel& model);

// By name. Fits bring and remove such variants, so the full model that a running task holds may not have them.
using FittedVariants = std::map<std::string, std::shared_ptr<const LoadedModel>>;
FittedVariants fitted_variants_of(const Fleet& fleet, const HeldModels& models, std::size_t full_model);

}  // namespace tideline::fleet
