#include "control/launch/fleet_profiles.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "control/api/missing_profiles.h"
#include "control/api/profile_cache.h"
#include "control/coordinator/scaled_profiles.h"
#include "control/tasks/fleet_models.h"
#include "core/base/error_kinds.h"
#include "core/base/text.h"
#include "models/load/variants.h"
#include "models/load/weight_bytes.h"
#include "net/access/node_access.h"
#include "planning/fleet/task_variants.h"

namespace tideline::fleet {
namespace {

// A note at the first step explains the wait.
Control announced(const TaskCaller& caller, const std::string& model) {
  return {.cancel = caller.control.cancel, .on_progress = [&caller, model, is_announced = false](const Step& step) mutable {
            if (!std::exchange(is_announced, true)) caller.note(fmt::format("profiling model '{}'...", printable(model)));
            caller.control.report(step);
          }};
}

// Nodes without a profile of a model, and the codecs that its tasks send in.
ProfileNeeds missing_of(const Fleet& fleet, std::size_t model) {
  const Cluster& cluster = fleet.cluster;
  const auto has_profile = [&](std::size_t node) {
    const FleetModel& of = fleet.models[model];
    return !of.profile.empty() || of.profiles.contains(cluster.nodes[node].name);
  };
  ProfileNeeds missing;
  for (const FleetTask& task : fleet.tasks)
    if (may_run_model(fleet, task, model)) missing.add(fleet, task);
  std::erase_if(missing.others, [&](std::size_t node) { return missing.needed.contains(node) || has_profile(node); });
  std::erase_if(missing.needed, has_profile);
  return missing;
}

// Plans the tasks of the model without that node, where they can do without it. Returns whether none needs it any more.
bool avoid(Fleet& fleet, std::size_t model, std::size_t node) {
  for (FleetTask& task : fleet.tasks)
    if (may_run_model(fleet, task, model)) (void)avoid_node(fleet, task, node);
  return !missing_of(fleet, model).needed.contains(node);
}

// A node has given no profile. The tasks that can do without it start without it, and the others wait for it. That is an error
// only if nothing would run, or if nothing is measured later.
Status go_on_without(const TaskCaller& caller, Fleet& fleet, std::size_t node, const SiteProfile& found, bool is_start,
                     PendingProfiles& pending) {
  const Error& error = *found.error;
  const std::string &name = fleet.cluster.nodes[node].name, &model = fleet.models[pending.model].name;
  const bool is_needed = missing_of(fleet, pending.model).needed.contains(node);
  const bool is_unloadable = error.code == ErrorCode::kInvalidArgument;
  if (is_needed && !is_start && !is_unloadable) return error;
  const bool is_awaited = !avoid(fleet, pending.model, node);
  pending.has_waiting_tasks = pending.has_waiting_tasks || is_awaited;
  if (found.is_deferred) {
    caller.note(fmt::format("starting without node '{}', which gets {} in the background", name, model));
  } else if (is_start && is_offline(error)) {
    if (error.reason == ErrorReason::kOtherVersion) {
      pending.failures.emplace(node, error);
      caller.note(fmt::format("starting without node '{}': {}", name, printable(error.message, 800)));
    } else {
      caller.note(fmt::format("node '{}' is unreachable and has no profile of {}; starting without it", name, model));
    }
    if (is_awaited) pending.needed_nodes.push_back(node);
  } else {
    const auto can_do_without = [&](FleetTask task) {
      return std::ranges::count(task.avoided, node) > 0 || avoid_node(fleet, task, node);
    };
    const bool is_server = fleet.cluster.nodes[node].tier == Tier::kCloud;
    if (is_awaited && (!is_start || !is_server || std::ranges::none_of(fleet.tasks, can_do_without))) return error;
    pending.failures.emplace(node, error);
    const std::string cause = printable(error.message, 800);
    caller.note(is_needed ? fmt::format("planning {} without node '{}', which cannot {}: {}", model, name,
                                        is_unloadable ? "load it and may need an update" : "profile it", cause)
                          : cause + "; until then no task can move there");
  }
  return {};
}

// Nodes without an address are not asked.
Cluster without_optional_servers(Fleet fleet, std::size_t model, const std::vector<std::size_t>& nodes) {
  Cluster cluster = fleet.cluster;
  for (const std::size_t node : nodes)
    if (cluster.nodes[node].tier == Tier::kCloud && avoid(fleet, model, node)) cluster.nodes[node].host.clear();
  return cluster;
}

}  // namespace

Result<AddedProfiles> add_missing_profiles(const TaskCaller& caller, Fleet& fleet, Profiling profiling, double seconds) {
  const std::string folder = profiles_folder(fleet.cluster_file);
  const auto transport = make_node_transport(caller.access);
  // A node that a model has to do without for now is still asked for its variants.
  const Fleet asked = fleet;
  const bool is_start = profiling == Profiling::kToStart || profiling == Profiling::kToEdit;
  // Without the addresses of optional servers that have not responded, so that further models do not wait for them.
  Cluster responding = fleet.cluster;
  AddedProfiles added;
  added.models.resize(fleet.models.size());
  for (std::size_t m = 0; m < fleet.models.size(); ++m) {
    const FleetModel& model = fleet.models[m];
    const ProfileNeeds missing = missing_of(asked, m);
    const SiteProfileOptions options{.folder = folder,
                                     .time = Millis{seconds * 1e3},
                                     .codecs = {missing.codecs.begin(), missing.codecs.end()},
                                     .may_be_short = is_start && seconds > kWaitedSecondsMax && !model.is_private};
    const bool may_measure_later = is_start && !model.is_private;
    if (missing.needed.empty()) {
      if (may_measure_later) added.pending.push_back({.model = m, .options = options});
      continue;
    }
    TIDELINE_TRY(added.models[m], load_model_of(fleet, m, caller.control));
    const LoadedModel& loaded = *added.models[m];
    if (const auto& full = added.models[model.full_model]; !model.variant.empty() && full)
      TIDELINE_CHECK_OK(check_variant(*full, loaded));
    std::vector<std::size_t> nodes(missing.needed.begin(), missing.needed.end());
    nodes.insert(nodes.end(), missing.others.begin(), missing.others.end());
    SiteProfileOptions first = options;
    if (is_start) first.upload_time_max = upload_times_max(asked, m, weight_bytes_of(loaded));
    Cluster reached = profiling == Profiling::kToEdit ? without_optional_servers(asked, m, nodes) : responding;
    // An optional server with a profile is asked only in the background, whether that profile still holds.
    for (const auto& [node, time] : first.upload_time_max)
      if (may_measure_later && ProfileCache(folder, loaded, reached.nodes[node].name, options.codecs).find(""))
        reached.nodes[node].host.clear();
    PendingProfiles pending{.model = m, .options = options};
    // Every task can run without a fitted variant, so neither a start nor a reload waits for its measurement.
    if (may_measure_later && model.is_fitted) {
      pending.options.upload_time_max = first.upload_time_max;
      for (const std::size_t node : nodes) first.upload_time_max[node] = Millis(0);
    }
    TIDELINE_TRY(
        std::vector<SiteProfile> found,
        profiling == Profiling::kLocal || model.is_private
            ? local_profiles(fleet.cluster, nodes, loaded, options, announced(caller, model.name))
            : site_profiles(reached, nodes, arguments_of(model), loaded, *transport, first, announced(caller, model.name)));
    scale_deferred_profiles(fleet, m, loaded, nodes, found);
    for (std::size_t i = 0; i < nodes.size(); ++i) {
      const std::string& name = fleet.cluster.nodes[nodes[i]].name;
      const bool is_skipped = reached.nodes[nodes[i]].host != responding.nodes[nodes[i]].host;
      if (is_skipped) {
        found[i].is_deferred = found[i].error.has_value();
        found[i].note.clear();
      }
      if (profiling == Profiling::kToStart && found[i].is_silent && first.upload_time_max.contains(nodes[i]))
        responding.nodes[nodes[i]].host.clear();
      if (found[i].error) pending.missing_nodes.push_back(nodes[i]);
      if (!found[i].error) {
        fleet.models[m].profiles[name] = found[i].file;
        if (found[i].is_short || (is_skipped && !model.is_fitted)) pending.short_nodes.push_back(nodes[i]);
      } else if (model.is_fitted) {
        caller.note(fmt::format("planning without {} until node '{}' has profiled it", model.name, name));
      } else {
        TIDELINE_CHECK_OK(go_on_without(caller, fleet, nodes[i], found[i], is_start, pending));
      }
    }
    note_profiles(caller, found, folder, model.name, options.may_be_short);
    if (!model.exit.empty() && pending.short_nodes.size() + pending.missing_nodes.size() > 0)
      pending.whole = std::make_shared<LoadedModel>(*std::exchange(added.models[m], std::nullopt));
    if (may_measure_later) added.pending.push_back(std::move(pending));
  }
  return added;
}

}  // namespace tideline::fleet
