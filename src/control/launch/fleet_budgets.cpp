#include "control/launch/fleet_budgets.h"

#include <filesystem>
#include <map>
#include <set>
#include <string>

#include <fmt/format.h>

#include "control/api/loss_budget.h"
#include "control/api/lossy_store.h"
#include "control/tasks/fleet_models.h"
#include "core/base/hash.h"
#include "core/platform/files.h"
#include "planning/fleet/task_budget.h"
#include "planning/fleet/task_check.h"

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

}  // namespace

Status load_lossy_options(const TaskCaller& caller, Fleet& fleet) {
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
    if (!task.may_follow) key.insert(0, "unfollowed ");
    if (fleet.cluster.links.empty()) key.insert(0, "alone ");
    const auto [lossy, is_new] = stored.try_emplace(key);
    if (is_new)
      lossy->second = read_lossy_options(lossy_folder(profiles_folder(fleet.cluster_file) + "/max-loss", key, kUnusedFitLife));
    if (is_new && lossy->second.options.empty())
      caller.note(fmt::format("task '{}' is planned exactly until the running site has measured its `max_loss`", task.name));
    give_lossy_options(fleet, task, lossy->second);
  }
  return {};
}

Result<std::vector<KeptBudget>> budgets_of(const Fleet& as_written, const std::shared_ptr<const LoadedFleet>& loaded,
                                           const CancelToken& cancel) {
  const Fleet& fleet = loaded->fleet;
  std::vector<KeptBudget> budgets;
  std::map<std::size_t, std::shared_ptr<Executor>> exact;  // by model
  std::set<std::string> folders;
  double rate_hz = 0;
  for (const FleetTask& task : fleet.tasks) rate_hz += task.rate_hz;
  for (const FleetTask& task : fleet.tasks) {
    if (!task.max_loss || !folders.insert(task.lossy.folder).second) continue;
    const std::string name = fmt::format("max_loss of task '{}'", task.name);
    const Features features = features_of(fleet, task);
    const LossBudget budget{
        .arguments = arguments_of(fleet.models[task.model]),
        .loaded = {loaded, &loaded->models[task.model]},
        .max_loss = allowed_loss(fleet, task),
        .folder = task.lossy.folder,
        .builds_variants = can_profile_variants(as_written.models[task.model]),
        .tries_following = task.may_follow && !features.has(Feature::kMixedSources) && !features.has(Feature::kCrops),
        .kept_blocks = task.keep_on_source,
        .returns_results = fleet.cluster.result_to == ResultTo::kSource.place,
        .link_bytes = link_bytes_for(fleet.cluster, rate_hz),
        .has_links = !fleet.cluster.links.empty()};
    if (const Status applies = check_budget_applies(budget.arguments, *budget.loaded); !applies)
      return with_context(applies.error(), name);
    const bool is_checked_here = !task.frames.is_on_node();
    if (is_checked_here && !exact[task.model]) {
      TIDELINE_TRY(exact[task.model], LossCheck::open_exact(*budget.loaded, cancel));
    }
    budgets.push_back({.budget = budget,
                       .name = name,
                       .check = std::make_shared<LossCheck>(check_rules_of(*budget.loaded, budget.max_loss, budget.threshold()),
                                                            is_checked_here ? exact[task.model] : nullptr),
                       .source = scene_source(fleet, task),
                       .rate_hz = task.rate_hz});
    budgets.back().check->set_options(task.lossy);
  }
  return budgets;
}

}  // namespace tideline::fleet
