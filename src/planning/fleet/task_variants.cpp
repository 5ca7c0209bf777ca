#include "planning/fleet/task_variants.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "planning/fleet/alone.h"
#include "planning/planner/question.h"

namespace tideline::fleet {

void add_variant(Fleet& fleet, std::size_t model, const std::string& name, std::string file, double accuracy) {
  FleetModel variant = fleet.models[model];
  // No model of the file can have this name.
  variant.name += "/" + name;
  variant.original = std::exchange(variant.file, std::move(file));
  // Its tasks read their frames through the full model.
  variant.is_live = false;
  variant.accuracy = accuracy;
  variant.variant = name;
  variant.full_model = model;
  fleet.models.push_back(std::move(variant));
}

std::size_t full_model_of(const Fleet& fleet, std::size_t model) {
  return fleet.models[model].variant.empty() ? model : fleet.models[model].full_model;
}

bool may_run_model(const Fleet& fleet, const FleetTask& task, std::size_t model) {
  if (full_model_of(fleet, model) != full_model_of(fleet, task.model)) return false;
  const FleetModel& asked = fleet.models[model];
  const bool is_own =
      asked.is_fitted ? std::ranges::count(task.lossy.options, asked.variant, &LossyOption::variant) > 0 : !task.max_loss;
  return asked.variant.empty() ||
         (is_own && task.min_accuracy && keeps(Objective::kAccuracy, asked.accuracy, *task.min_accuracy));
}

std::vector<std::size_t> models_of(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task) {
  std::vector<std::size_t> models{full_model_of(fleet, task.model)};
  if (!task.min_accuracy) return models;
  FleetTask tried = task;
  for (tried.model = models.front() + 1; tried.model < fleet.models.size(); ++tried.model)
    if (may_run_model(fleet, task, tried.model) && check_profiles(fleet, profiles, tried)) models.push_back(tried.model);
  return models;
}

std::vector<std::size_t> task_models_of(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task) {
  return task.max_loss ? std::vector{task.model} : models_of(fleet, profiles, task);
}

std::vector<std::size_t> route_models_of(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task) {
  return task.max_loss ? models_of(fleet, profiles, task) : std::vector{task.model};
}

FleetTask with_variant(const Fleet& fleet, FleetTask task, const std::string& variant) {
  const std::size_t full = task.model = full_model_of(fleet, task.model);
  for (std::size_t m = full + 1; m < fleet.models.size() && !variant.empty(); ++m)
    if (fleet.models[m].variant == variant && fleet.models[m].full_model == full) task.model = m;
  return task;
}

Fleet with_variants(Fleet fleet, const FleetPlan& plan) {
  for (std::size_t j = 0; j < fleet.tasks.size(); ++j)
    fleet.tasks[j] = with_variant(fleet, std::move(fleet.tasks[j]), plan.tasks[j].variant);
  return fleet;
}

std::string min_accuracy_conflict(const Fleet& fleet, const FleetTask& task) {
  if (!task.min_accuracy) return "";
  const FleetModel& model = fleet.models[task.model];
  if (!keeps(Objective::kAccuracy, model.accuracy, *task.min_accuracy))
    return fmt::format("`min_accuracy` is {}, and model '{}' itself has an accuracy of {}", *task.min_accuracy, model.name,
                       model.accuracy);
  const auto is_its_variant = [&](const FleetModel& other) {
    return !other.variant.empty() && !other.is_fitted && other.full_model == task.model;
  };
  if (!task.max_loss && std::ranges::none_of(fleet.models, is_its_variant))
    return fmt::format("`min_accuracy` selects among variants, but model '{}' has no readable `config` that lists any",
                       model.name);
  return "";
}

Status check_any_model(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task) {
  FleetTask tried = with_variant(fleet, task, "");
  Status full = check_alone(fleet, profiles, tried);
  // Admission needs the full model's profiles in any case.
  if (full || full.error().code != ErrorCode::kInfeasible || !check_profiles(fleet, profiles, tried)) return full;
  const std::vector<std::size_t> models = task_models_of(fleet, profiles, task);
  for (std::size_t i = 1; i < models.size(); ++i) {
    tried.model = models[i];
    if (check_alone(fleet, profiles, tried)) return {};
  }
  if (!changes_model(task)) return full;
  return Error{full.error().code, fmt::format("{}; no variant with an accuracy of at least {} can run it either",
                                              full.error().message, *task.min_accuracy)};
}

}  // namespace tideline::fleet
