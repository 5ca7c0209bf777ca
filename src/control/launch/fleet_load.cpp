#include "control/launch/fleet_load.h"

#include <algorithm>
#include <map>
#include <utility>

#include <fmt/format.h>

#include "control/api/confirming_profiles.h"
#include "control/coordinator/observed/link_meter.h"
#include "control/coordinator/profile_refiner.h"
#include "control/launch/fleet_budgets.h"
#include "control/launch/fleet_devices.h"
#include "control/launch/fleet_private.h"
#include "control/tasks/camera_loads.h"
#include "control/tasks/fleet_models.h"
#include "control/tasks/frame_profiles.h"
#include "core/base/log.h"
#include "models/hub/resolve.h"
#include "models/load/config_lookup.h"
#include "models/load/inputs.h"
#include "models/load/raw_inputs.h"
#include "models/load/weight_bytes.h"
#include "models/model/subnormal_weights.h"
#include "models/model/weight_file.h"
#include "planning/choose/inherited_profile.h"
#include "planning/choose/named_profiles.h"
#include "planning/choose/profile_file.h"
#include "planning/fleet/all_cores.h"
#include "planning/fleet/fleet_loader.h"
#include "planning/fleet/task_check.h"
#include "planning/fleet/task_variants.h"
#include "planning/fleet/variant_times.h"
#include "planning/profile/network_blocks.h"

namespace tideline::fleet {
namespace {

Status fetch_fleet_models(const TaskCaller& caller, Fleet& fleet) {
  for (FleetModel& model : fleet.models)
    if (const Status fetched = hub::resolve_in_place(model.file, caller.control); !fetched)
      return in_model_files(fetched.error(), model);
  return {};
}

Result<std::vector<FoundConfig>> infer_configs(const TaskCaller& caller, Fleet& fleet) {
  std::vector<FoundConfig> found;
  for (std::size_t m = 0; m < fleet.models.size(); ++m) {
    auto config = infer_config(caller, fleet, m);
    if (!config) return in_model_files(config.error(), fleet.models[m]);
    found.push_back(std::move(*config));
  }
  return found;
}

// Whether the model and its variants load, and fit the profiles that the file names.
Status try_model(const TaskCaller& caller, const Fleet& fleet, std::size_t model) {
  Fleet alone;
  alone.cluster = fleet.cluster;
  for (std::size_t m = model; m < fleet.models.size(); ++m)
    if (full_model_of(fleet, m) == model) alone.models.emplace_back(fleet.models[m]).full_model = 0;
  TIDELINE_CHECK_OK(fetch_fleet_models(caller, alone));
  TIDELINE_TRY(const FleetProfiles profiles, load_profiles(alone));
  TIDELINE_CHECK_OK(load_models(alone, profiles, caller.control, {}));
  return {};
}

// A model without tasks is there for submitted ones. A file that the fleet neither names nor needs must not stop it.
void configure_spare_models(const TaskCaller& caller, Fleet& fleet) {
  for (std::size_t m = 0; m < fleet.models.size(); ++m) {
    std::optional<Fleet> configured = with_spare_config(fleet, m);
    if (!configured) continue;
    if (const Status fits = try_model(caller, *configured, m); fits)
      fleet = std::move(*configured);
    else
      caller.note(fmt::format("model '{}' does not use {}: {}", fleet.models[m].name, configured->models[m].config,
                              fits.error().message));
  }
}

bool is_of_other_weights(const Profile* profile, const Chain& chain) {
  return profile != nullptr && profile->model_sha256 != chain.model_sha256 && has_same_structure(*profile, chain);
}

// Checks the named profiles of other weights, and replaces those whose times no longer hold.
Status confirm_named_profiles(const TaskCaller& caller, const Fleet& fleet, std::size_t model, const LoadedModel& loaded,
                              Millis time, FleetProfiles& profiles) {
  const FleetModel& listed = fleet.models[model];
  if (listed.is_private || !listed.variant.empty()) return {};
  std::map<std::string, std::vector<std::size_t>> users;
  for (std::size_t node = 0; node < fleet.cluster.nodes.size(); ++node) {
    if (!is_of_other_weights(profiles.of[model][node], loaded.chain)) continue;
    const auto own = listed.profiles.find(fleet.cluster.nodes[node].name);
    users[own == listed.profiles.end() ? listed.profile : own->second].push_back(node);
  }
  const auto profile_nodes = [&](const std::vector<std::size_t>& nodes, Millis duration) {
    ProfileNeeds needs;
    for (const FleetTask& task : fleet.tasks)
      if (may_run_model(fleet, task, model)) needs.add(fleet, task);
    return confirming_profiles(caller, fleet.cluster, nodes, arguments_of(listed), loaded,
                               {.folder = profiles_folder(fleet.cluster_file),
                                .time = duration,
                                .codecs = {needs.codecs.begin(), needs.codecs.end()},
                                .upload_time_max = upload_times_max(fleet, model, weight_bytes_of(loaded))});
  };
  for (const auto& [file, nodes] : users) {
    TIDELINE_TRY(const Profile named, read_profile_file(file));
    TIDELINE_TRY(const NamedProfileCheck check, check_named_profile(named, nodes, time, profile_nodes));
    caller.note(check.note);
    if (!check.replacement) continue;
    for (const std::size_t node : nodes)
      profiles.of[model][node] =
          profiles.owned.emplace_back(std::make_shared<Profile>(as_planned(fleet, node, *check.replacement))).get();
  }
  return {};
}

// Profiles that the file names also serve for new weights, except under a tolerance, which needs the errors of codecs.
Status inherit_named_profiles(const TaskCaller& caller, const Fleet& fleet, std::size_t model, Profiling profiling, Millis time,
                              std::optional<LoadedModel>& loaded, FleetProfiles& profiles) {
  const auto has_tolerance = [&](const FleetTask& task) {
    return task.model == full_model_of(fleet, model) && task.tolerance > 0;
  };
  if (loaded || std::ranges::any_of(fleet.tasks, has_tolerance)) return {};
  TIDELINE_TRY(loaded, load_model_of(fleet, model, caller.control, profiles.of[model]));
  if (profiling != Profiling::kLocal) TIDELINE_CHECK_OK(confirm_named_profiles(caller, fleet, model, *loaded, time, profiles));
  for (const Profile*& profile : profiles.of[model]) {
    if (!is_of_other_weights(profile, loaded->chain)) continue;
    auto inherited = std::make_shared<Profile>(*profile);
    inherit_profile(*loaded, *inherited);
    profile = profiles.owned.emplace_back(std::move(inherited)).get();
  }
  return {};
}

// Models are profiled whole. From here on, one with an `exit` ends there. `models`: empty if none are loaded.
Status take_exits(const Fleet& fleet, FleetProfiles& profiles, std::span<LoadedModel> models) {
  for (std::size_t m = 0; m < fleet.models.size(); ++m) {
    const std::string& exit = fleet.models[m].exit;
    if (exit.empty()) continue;
    if (!models.empty()) TIDELINE_CHECK_OK(leave_by(models[m], exit));
    for (const Profile*& profile : profiles.of[m]) {
      if (profile == nullptr) continue;
      TIDELINE_TRY(Profile shorter, at_exit(*profile, exit));
      // As in load_model_of().
      if (!models.empty() && shorter.structure_sha256 == models[m].chain.structure_sha256)
        models[m].chain.sha256 = shorter.chain_sha256;
      profile = profiles.owned.emplace_back(std::make_shared<Profile>(std::move(shorter))).get();
    }
  }
  return {};
}

// `models`: empty if none are loaded; the profiles then name the blocks.
Status name_fleet_blocks(Fleet& fleet, const FleetProfiles& profiles, std::span<const LoadedModel> models) {
  for (std::size_t m = 0; m < fleet.models.size(); ++m) {
    std::vector<std::string> names;
    if (!models.empty())
      for (const auto& block : models[m].chain.blocks) names.push_back(block.name);
    for (const Profile* profile : profiles.of[m])
      if (profile != nullptr && names.empty())
        for (const auto& block : profile->blocks) names.push_back(block.name);
    fleet.models[m].block_names = SharedList(std::move(names));
  }
  for (FleetTask& task : fleet.tasks)
    if (const Status named = resolve_layer_names(fleet.models[task.model], task); !named)
      return with_context(named.error(), fmt::format("task '{}'", task.name));
  return {};
}

// Tasks that are submitted later take the cut from their model.
void set_feature_cut(Fleet& fleet, std::size_t model, std::uint32_t cut) {
  fleet.models[model].feature_cut = cut;
  for (FleetTask& task : fleet.tasks)
    if (task.model == model) task.keep_through(cut);
}

Status keep_raw_inputs(Fleet& fleet, std::size_t model, const LoadedModel& loaded) {
  const FleetModel& listed = fleet.models[model];
  if (listed.is_private) return {};
  TIDELINE_TRY(const Chain* chain, chain_to(loaded, listed.exit));
  TIDELINE_TRY(const std::uint32_t cut, first_feature_cut(loaded.model, *chain, arguments_of(listed)));
  set_feature_cut(fleet, model, cut);
  return {};
}

// A fleet can be planned from its profiles alone, so a model that does not load is no error.
Status keep_raw_inputs_in_plan(const TaskCaller& caller, Fleet& fleet, const FleetProfiles& profiles, std::size_t model,
                               std::optional<LoadedModel>& loaded) {
  const auto keeps = [&](const FleetTask& task) { return task.model == model && task.keeps_raw_input(); };
  const auto measured = std::ranges::find_if(profiles.of[model], [](const Profile* profile) { return profile != nullptr; });
  if (std::ranges::none_of(fleet.tasks, keeps) || measured == profiles.of[model].end()) return {};
  if (!loaded)
    if (auto read = load_model_of(fleet, model, caller.control, profiles.of[model])) loaded = std::move(*read);
  TIDELINE_CHECK_OK(caller.control.check());
  if (loaded && loaded->chain.blocks.size() == (*measured)->blocks.size()) return keep_raw_inputs(fleet, model, *loaded);
  set_feature_cut(fleet, model, network_blocks(**measured).first + 1);
  return {};
}

// One note for the fleet, if a task keeps its input but may send features without noise or a leakage limit.
void note_invertible_cuts(const TaskCaller& caller, const Fleet& fleet, const FleetProfiles& profiles) {
  const auto exposed = std::ranges::find_if(fleet.tasks, [&](const FleetTask& task) {
    const auto sends_features = [&](const Profile* profile) {
      return profile != nullptr && profile->noise_cut == 0 && task.keep_on_source < profile->blocks.size();
    };
    return task.keeps_raw_input() && !task.max_leakage && !task.parties &&
           std::ranges::any_of(profiles.of[task.model], sends_features);
  });
  if (exposed == fleet.tasks.end()) return;
  caller.note(
      fmt::format("task '{}' has keep_on_source, but an early cut can be inverted to recover the input; `limit: leakage=X` "
                  "(--limit leakage) chooses the cut by what `tideline privacy` recovers",
                  exposed->name));
}

}  // namespace

Result<FoundConfig> infer_config(const TaskCaller& caller, Fleet& fleet, std::size_t number) {
  FleetModel& model = fleet.models[number];
  if (!model.config.empty() || model.is_private) return FoundConfig();
  if (const Status used = check_noise_is_used(model.file, model.config); !used)
    return with_context(used.error(), fmt::format("model '{}'", model.name));
  const std::string photo = first_image(model.input);
  const bool has_cameras = std::ranges::any_of(fleet.tasks, [&](const FleetTask& task) {
    return task.model == number && task.frames.kind != FrameOrigin::Kind::kModel && !task.frames.has_readings();
  });
  // A model with an array as its sample takes arrays, which need no model.yaml.
  if (photo.empty() && (!has_cameras || (!model.input.empty() && is_array_file(model.input)))) return FoundConfig();
  ModelArguments named{.model = model.file};
  TIDELINE_TRY(FoundConfig found, FoundConfig::for_pictures(caller, named, photo));
  model.config = named.config;
  return found;
}

Result<LoadedFleet> load_fleet_to_run(const TaskCaller& caller, Fleet fleet, Profiling profiling, double profile_seconds) {
  TIDELINE_CHECK_OK(fetch_fleet_models(caller, fleet));
  TIDELINE_TRY(FleetGroups groups, take_groups(caller, fleet, profiling == Profiling::kLocal, profile_seconds));
  TIDELINE_TRY(auto found, infer_configs(caller, fleet));
  TIDELINE_CHECK_OK(check_sink_classes(fleet, nullptr, true));
  TIDELINE_CHECK_OK(load_private_parts(caller, fleet, profiling == Profiling::kLocal));
  TIDELINE_CHECK_OK(load_lossy_options(fleet));
  TIDELINE_TRY(AddedProfiles added, add_missing_profiles(caller, fleet, profiling, profile_seconds));
  // Tasks that wait for a node's profile are checked by the coordinator.
  Fleet measured = fleet;
  for (const PendingProfiles& pending : added.pending)
    if (pending.has_waiting_tasks)
      std::erase_if(measured.tasks, [&](const FleetTask& task) { return task.model == pending.model; });
  TIDELINE_TRY(FleetProfiles profiles, load_profiles(measured));
  for (std::size_t m = 0; m < fleet.models.size(); ++m)
    TIDELINE_CHECK_OK(
        inherit_named_profiles(caller, fleet, m, profiling, Millis{profile_seconds * 1e3}, added.models[m], profiles));
  TIDELINE_TRY(std::vector<LoadedModel> models, load_models(fleet, profiles, caller.control, std::move(added.models)));
  for (std::size_t m = 0; m < models.size(); ++m) TIDELINE_CHECK_OK(keep_raw_inputs(fleet, m, models[m]));
  for (const LoadedModel& loaded : models)
    if (const auto warning = subnormal_warning(loaded.model)) caller.note(*warning);
  note_invertible_cuts(caller, fleet, profiles);
  share_variant_times(fleet, profiles);
  TIDELINE_CHECK_OK(take_exits(fleet, profiles, models));
  TIDELINE_CHECK_OK(name_fleet_blocks(fleet, profiles, models));
  add_steered_video(caller, profiles, fleet);
  return LoadedFleet{std::move(fleet),    std::move(groups), std::move(found),
                     std::move(profiles), std::move(models), std::move(added.pending)};
}

Result<CoordinatorSetup> load_coordinator_setup(const TaskCaller& caller, Fleet fleet, const FleetPlanOptions& plan,
                                                double profile_seconds, const std::string& weights_folder, Profiling profiling) {
  // It comes first, because profiling uploads the models.
  TIDELINE_TRY(std::shared_ptr<LinkMeter> meter, LinkMeter::start(fleet.cluster));
  configure_spare_models(caller, fleet);
  TIDELINE_TRY(LoadedFleet read, load_fleet_to_run(caller, fleet, profiling, profile_seconds));
  const auto loaded = std::make_shared<LoadedFleet>(std::move(read));
  // A coordinator needs weights only while it pushes segments. The folder for temporary files may be in memory itself.
  for (LoadedModel& model : loaded->models)
    if (const Status moved = move_weights_to_file(model.model, weights_folder); !moved)
      log(LogLevel::kWarning, fmt::format("{}; they stay in memory or in the model's files", moved.error().message));
  TIDELINE_TRY(std::vector<KeptBudget> budgets, budgets_of(fleet, loaded, caller));
  CoordinatorSetup setup{.fleet = std::move(loaded->fleet),
                         .profiles = std::move(loaded->profiles),
                         .models = loaded->models,
                         .groups = loaded->groups,
                         .plan = plan,
                         .pending_profiles = loaded->pending,
                         .owner = loaded,
                         .credentials = shown_credentials(caller.access),
                         .meter = std::move(meter)};
  if (!budgets.empty()) setup.budgets = std::make_shared<const std::vector<KeptBudget>>(std::move(budgets));
  return setup;
}

Result<FleetProfiles> load_fleet_to_plan(const TaskCaller& caller, Fleet& fleet, double profile_seconds) {
  TIDELINE_CHECK_OK(fetch_fleet_models(caller, fleet));
  TIDELINE_CHECK_OK(take_groups(caller, fleet, false, profile_seconds));
  TIDELINE_TRY(const auto found, infer_configs(caller, fleet));
  TIDELINE_CHECK_OK(load_private_parts(caller, fleet, false));
  TIDELINE_CHECK_OK(load_lossy_options(fleet));
  TIDELINE_TRY(AddedProfiles added,
               add_missing_profiles(caller, fleet, fleet.is_local ? Profiling::kLocal : Profiling::kOnNodes, profile_seconds));
  TIDELINE_TRY(FleetProfiles profiles, load_profiles(fleet));
  for (std::size_t m = 0; m < fleet.models.size(); ++m)
    TIDELINE_CHECK_OK(keep_raw_inputs_in_plan(caller, fleet, profiles, m, added.models[m]));
  note_invertible_cuts(caller, fleet, profiles);
  TIDELINE_CHECK_OK(take_exits(fleet, profiles, {}));
  TIDELINE_CHECK_OK(name_fleet_blocks(fleet, profiles, {}));
  add_steered_video(caller, profiles, fleet);
  std::vector<FleetTask*> tasks;
  tasks.reserve(fleet.tasks.size());
  for (FleetTask& task : fleet.tasks) tasks.push_back(&task);
  CameraLoads::read(profiles_folder(fleet.cluster_file), fleet).apply(fleet, tasks);
  std::size_t unknown = 0;
  for (const FleetTask& task : fleet.tasks) {
    if (task.camera.format.width == 0) {
      unknown += has_camera_load(task) ? 1 : 0;
      continue;
    }
    for (const std::size_t model : models_of(fleet, profiles, task)) {
      std::optional<LoadedModel>& loaded = added.models[model];
      if (!loaded) {
        TIDELINE_TRY(loaded, load_model_of(fleet, model, caller.control, profiles.of[model]));
      }
      TIDELINE_CHECK_OK(add_frame_profiles(profiles, model, *loaded, task.camera.format));
    }
  }
  share_variant_times(fleet, profiles);
  if (unknown > 0)
    caller.note(
        fmt::format("`fleet up` has not yet measured the camera of {} task{}: planning with the model's `input`, "
                    "or 640 x 360, and without decoding",
                    unknown, unknown == 1 ? "" : "s"));
  return profiles;
}

}  // namespace tideline::fleet
