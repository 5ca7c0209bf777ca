#include "control/launch/fleet_budgets.h"

#include <algorithm>
#include <filesystem>
#include <map>
#include <set>
#include <string>

#include <fmt/format.h>

#include "control/api/loss_budget.h"
#include "control/api/lossy_store.h"
#include "control/api/unfitted_options.h"
#include "control/tasks/fleet_models.h"
#include "core/base/hash.h"
#include "core/platform/files.h"
#include "models/load/configured.h"
#include "planning/fleet/power_budget.h"
#include "planning/fleet/task_budget.h"
#include "planning/fleet/task_check.h"
#include "planning/plan/image_cuts.h"
#include "runtime/gating/following.h"

namespace tideline::fleet {
namespace {

// Entries in use are fitted daily. The others must outlast a site that is switched off for some days.
constexpr std::chrono::hours kUnusedFitLife = 7 * kFitLife;

// Profile files have no times for a new variant.
bool can_profile_variants(const FleetModel& model) { return model.profile.empty() && model.profiles.empty(); }

Result<std::string> content_key(const FleetModel& model) {
  std::string key = can_profile_variants(model) ? "variants" : "codecs";
  for (const std::string& file : {model.file, model.config}) {
    if (file.empty()) continue;
    TIDELINE_TRY(const std::string bytes, read_file(file, limits::kModelFileBytesMax));
    key += sha256(bytes).hex();
  }
  return key;
}

// What read_scene() can open; empty: only requests bring its frames.
std::string scene_source(const Fleet& fleet, const FleetTask& task) {
  if (task.frames.kind == FrameOrigin::Kind::kModel) return fleet.models[task.model].input;
  return task.frames.kind == FrameOrigin::Kind::kAddress ? task.frames.text : "";
}

// The same from every working directory.
std::string scene_key(const Fleet& fleet, const FleetTask& task) {
  // Each node names its own cameras, and checks each task by itself.
  if (task.frames.is_on_node())
    return fmt::format("{} {} {}", fleet.cluster.nodes[task.sources.front().node].name, task.frames.text, task.name);
  const std::string source = scene_source(fleet, task);
  if (source.empty() || is_camera_address(source)) return task.frames.text;
  std::error_code ignored;
  return std::filesystem::proximate(source, fleet.folder.empty() ? "." : fleet.folder, ignored).string();
}

// What follows from the fleet file alone.
LossBudget budget_terms(const Fleet& fleet, const FleetTask& task, bool is_detector) {
  const Features features = features_of(fleet, task);
  const bool is_one_camera = !features.has(Feature::kMixedSources) && !features.has(Feature::kCrops);
  return {.arguments = arguments_of(fleet.models[task.model]),
          .max_loss = allowed_loss(fleet, task),
          .folder = task.lossy.folder,
          .tries_video = !features.has(Feature::kMixedSources),
          .tries_following = task.may_follow && is_one_camera,
          .kept_blocks = task.keep_on_source,
          .returns_results = fleet.cluster.result_to == ResultTo::kSource.place,
          .has_links = !fleet.cluster.links.empty(),
          .is_steerable = is_detector && is_one_camera,
          .is_in_fleet = true};
}

// As can_follow(), for a fleet that is planned without loading its models.
bool is_configured_detector(const FleetModel& model) {
  const auto config = configure(arguments_of(model));
  if (!config || !config->section || !config->output || config->output->steps.empty() || config->noise) return false;
  const OutputKind last = config->output->steps.back().kind;
  return last == OutputKind::kBoxes || last == OutputKind::kNms;
}

}  // namespace

Status load_lossy_options(Fleet& fleet) {
  std::map<std::size_t, std::string> contents;  // by model
  std::map<std::string, LossyOptions> stored;
  for (FleetTask& task : fleet.tasks) {
    if (!task.max_loss) continue;
    if (!contents.contains(task.model)) {
      TIDELINE_TRY(contents[task.model], content_key(fleet.models[task.model]));
    }
    std::string key = fmt::format("{} {} {}", contents[task.model], allowed_loss(fleet, task), scene_key(fleet, task));
    if (task.keep_on_source > 0) key.insert(0, fmt::format("kept {} ", task.keep_on_source));
    if (fleet.cluster.result_to != ResultTo::kSource.place) key.insert(0, "elsewhere ");
    if (features_of(fleet, task).has(Feature::kMixedSources)) key.insert(0, "mixed ");
    if (!task.may_follow) key.insert(0, "unfollowed ");
    if (fleet.cluster.links.empty()) key.insert(0, "alone ");
    const auto [lossy, is_new] = stored.try_emplace(key);
    if (is_new)
      lossy->second = read_lossy_options(lossy_folder(profiles_folder(fleet.cluster_file) + "/max-loss", key, kUnusedFitLife));
    give_lossy_options(fleet, task, lossy->second);
  }
  return {};
}

void add_steered_video(const TaskCaller& caller, const FleetProfiles& profiles, Fleet& fleet) {
  for (FleetTask& task : fleet.tasks) {
    if (!task.max_loss) continue;
    const LossBudget budget = budget_terms(fleet, task, is_configured_detector(fleet.models[task.model]));
    if (!budget.starts_unfitted() && task.lossy.options.empty() && task.lossy.outside.empty())
      caller.note(fmt::format("task '{}' is planned exactly until the running site has measured its `max_loss`", task.name));
    const std::vector<const Profile*>& own = profiles.of[task.model];
    const auto profile =
        std::ranges::find_if(own, [](const Profile* one) { return one != nullptr && one->cuts.size() > kResizedCut; });
    if (budget.steers_video() && profile != own.end()) use_steered_video((*profile)->cuts[kResizedCut].bytes, task.lossy);
  }
}

Result<std::vector<KeptBudget>> budgets_of(const Fleet& as_written, const std::shared_ptr<const LoadedFleet>& loaded,
                                           const TaskCaller& caller) {
  const Fleet& fleet = loaded->fleet;
  std::vector<KeptBudget> budgets;
  std::map<std::size_t, std::shared_ptr<Executor>> exact;  // by model
  std::set<std::string> folders;
  double rate_hz = 0;
  for (const FleetTask& task : fleet.tasks) rate_hz += task.rate_hz;
  for (const FleetTask& task : fleet.tasks) {
    if (!task.max_loss || !folders.insert(task.lossy.folder).second) continue;
    const std::string name = fmt::format("max_loss of task '{}'", task.name);
    LossBudget budget = budget_terms(fleet, task, can_follow(loaded->models[task.model].chain));
    budget.loaded = {loaded, &loaded->models[task.model]};
    budget.builds_variants = can_profile_variants(as_written.models[task.model]);
    budget.link_bytes = link_bytes_for(fleet.cluster, rate_hz);
    if (const Status applies = check_budget_applies(budget.arguments, *budget.loaded); !applies)
      return with_context(applies.error(), name);
    budget.lacks_memory =
        !task.frames.is_on_node() && lacks_memory_here(fleet.cluster.nodes[task.sources.front().node], *budget.loaded);
    const bool is_checked_here = !task.frames.is_on_node() && !budget.checks_on_server();
    budget.tries_video = budget.tries_video && picture_tensor(budget.loaded->chain);
    budget.tries_first_stage = is_checked_here && task.sources.size() == 1 &&
                               !has_power_budget(fleet, task.sources.front().node) &&
                               can_run_first_stage(fleet.cluster.nodes[task.sources.front().node], *budget.loaded);
    if (is_checked_here && !exact[task.model]) {
      TIDELINE_TRY(exact[task.model], LossCheck::open_exact(*budget.loaded, caller.control.cancel));
    }
    note_unused_margin(budget, caller);
    TIDELINE_TRY(auto check, make_loss_check(budget, is_checked_here ? exact[task.model] : nullptr));
    budgets.push_back({.budget = budget,
                       .name = name,
                       .check = std::move(check),
                       .first = {read_lossy_options(budget.folder)},
                       .source = scene_source(fleet, task),
                       .rate_hz = task.rate_hz,
                       .deadline = task.time_left()});
  }
  return budgets;
}

}  // namespace tideline::fleet
