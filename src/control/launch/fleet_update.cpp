#include "control/launch/fleet_update.h"

#include <algorithm>
#include <filesystem>
#include <map>
#include <set>
#include <utility>

#include <fmt/format.h>

#include "control/coordinator/planning/task_places.h"
#include "control/coordinator/tasks/task_uploads.h"
#include "control/lifecycle/kept_version.h"
#include "control/tasks/fleet_models.h"
#include "core/base/log.h"
#include "core/base/refusals.h"
#include "core/base/text.h"
#include "core/platform/thread_pool.h"
#include "models/load/config_lookup.h"
#include "planning/fleet/replan.h"
#include "planning/fleet/site.h"

namespace tideline::fleet {
namespace {

// The running version goes on for so long. A longer upload continues after the commit.
constexpr std::chrono::minutes kTrialUploadTime{2};
// Whatever the machines, a site admits this for a task whose rate it may lower.
constexpr double kLowestRateHz = 0.001;

using ModelNames = std::set<std::string>;

std::string kept_folder_of(const UpdateTrial& trial, const std::string& model) {
  return trial.folder.empty() ? "" : trial.folder + "/" + model;
}

// The others have files of their own kind, or belong to one of these.
bool has_own_version(const Fleet& fleet, std::size_t model) {
  const auto is_group = [&](const FleetTask& task) { return task.model == model && !task.devices.empty(); };
  return fleet.models[model].variant.empty() && !fleet.models[model].is_private && std::ranges::none_of(fleet.tasks, is_group);
}

Error of_model(Error error, const FleetModel& model) {
  return in_model_files(with_context(std::move(error), fmt::format("model '{}'", model.name)), model);
}

// The running task's routes with the new version. It has none if that has other blocks, or if their link is metered by the month.
Place place_with(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, const TaskView& running) {
  const Cluster& cluster = fleet.cluster;
  Place place{.ways = {}, .nodes = {}, .cluster = std::make_shared<const Cluster>(cluster)};
  TaskPlacement routes;
  for (const RouteView& named : running.routes) {
    const auto source = std::ranges::find(task.sources, node_index(cluster, named.source), &FleetSource::node);
    const TaskRoute route{.source = static_cast<std::size_t>(source - task.sources.begin()),
                          .gateway = node_index(cluster, named.gateway),
                          .server = node_index(cluster, named.server),
                          .blocks = named.blocks};
    if (source == task.sources.end() || std::max(route.gateway, route.server) == cluster.nodes.size() || !named.variant.empty())
      return place;
    const std::size_t link = link_between(cluster, route.gateway, route.server);
    if (link != SitePath::kNoLink && cluster.links[link].monthly_bytes > 0) return place;
    routes.push_back(route);
  }
  std::ranges::sort(routes);
  if (routes.empty() || !is_valid(fleet, profiles, task, routes)) return place;
  for (const TaskRoute& route : routes) {
    place.ways.push_back({.plan = plan_of(fleet, profiles, task, route), .shares = {}, .source = route.source});
    place.ways.back().terms.share = 1;
  }
  return place;
}

Status upload_new_version(const TaskCaller& caller, const FleetView& running, const Fleet& fleet, const FleetProfiles& profiles,
                          std::size_t model, const LoadedModel& loaded) {
  const auto transport = make_node_transport(caller.access);
  ClientPool clients(*transport);
  const CancelToken stop;
  const auto forwarding = caller.control.cancel.watch([stop] { stop.cancel(); });
  ThreadPool timer(1);
  (void)timer.post([stop] { stop.cancel(); }, deadline_in(kTrialUploadTime));
  std::vector<Plan> sent;
  for (const FleetTask& task : fleet.tasks) {
    const auto view = std::ranges::find(running.tasks, task.name, [](const TaskView& each) { return each.task.name; });
    if (task.model != model || view == running.tasks.end() || !view->runs() || view->model_hash == loaded.version.hash) continue;
    Place place = place_with(fleet, profiles, task, *view);
    std::erase_if(place.ways, [&](const auto& way) { return std::ranges::count(sent, way.plan) > 0; });
    for (const auto& way : place.ways) sent.push_back(way.plan);
    // Any other error is that of a node or a link, which the coordinator knows how to avoid.
    Status pushed = push_segments(task, loaded, {}, place, TaskUploads::Work::kUpload, clients, stop);
    if (!pushed && is_store_full(pushed.error())) return pushed;
  }
  return caller.control.check();
}

// By name, with the reason.
Result<std::map<std::string, std::string>> refused_tasks(const CoordinatorSetup& setup) {
  std::map<std::string, std::string> refused;
  // Admission decides once their nodes are back.
  if (setup.fleet.tasks.empty() || std::ranges::any_of(setup.pending_profiles, &PendingProfiles::has_waiting_tasks))
    return refused;
  Fleet fleet = setup.fleet;
  for (FleetTask& task : fleet.tasks)
    if (setup.is_site && can_lower_rate(fleet, task)) task.rate_hz = kLowestRateHz;
  const std::vector<TaskHistory> without_places(fleet.tasks.size());
  TIDELINE_TRY(const Replanned next, replan(std::move(fleet), setup.profiles, without_places, {}, {.cancel = setup.plan.cancel}));
  for (std::size_t i = 0; i < next.plan.tasks.size(); ++i)
    if (!next.plan.tasks[i].admitted) refused[next.fleet.tasks[i].name] = next.plan.tasks[i].why;
  return refused;
}

class Trials {
 public:
  Trials(const TaskCaller& caller, const UpdateTrial& trial, const LoadSetup& load)
      : caller_(caller), trial_(trial), load_(load) {}

  // With the kept versions of `held_back`.
  Result<TriedSetup> try_all_but(const ModelNames& held_back) {
    TIDELINE_TRY(CoordinatorSetup setup, load_all_but(held_back));
    const std::vector<LoadedModel>& models = setup.models;
    std::vector<std::function<void()>> keepers;
    ModelNames updated;
    for (std::size_t m = 0; m < setup.fleet.models.size(); ++m) {
      const FleetModel& model = setup.fleet.models[m];
      if (!has_own_version(setup.fleet, m) || !found_.contains(model.name)) continue;
      const Found& found = found_.at(model.name);
      if (held_back.contains(model.name)) {
        TIDELINE_CHECK_OK(check_kept_version(*found.kept, models[m].version));
        // No file has this stamp, so the status shows it as edited.
        auto files = std::make_shared<SiteFiles>(setup.files ? *setup.files : SiteFiles());
        files->push_back({found.files.front(), "refused", ""});
        setup.files = std::move(files);
        continue;
      }
      if (stamp_of_files(found.files) != found.stamp)
        return of_model({ErrorCode::kOverloaded, "its files changed while they were loaded; try again"}, model);
      if (found.can_go_back() && found.kept->version.hash != models[m].version.hash) updated.insert(model.name);
      keepers.emplace_back([folder = kept_folder_of(trial_, model.name), files = found.files,
                            kept = KeptVersion{models[m].version, model.file, model.config, "", found.stamp}] {
        keep_version(folder, kept, files);
      });
    }
    TIDELINE_CHECK_OK(check_tasks_fit(setup, updated, held_back));
    TIDELINE_CHECK_OK(check_new_versions(caller_, trial_, setup.fleet, setup.profiles, models));
    keepers.emplace_back([folder = trial_.folder, names = names_of(setup.fleet)] { remove_others(folder, names); });
    return TriedSetup{std::move(setup), [keepers] {
                        for (const auto& keep : keepers) keep();
                      }};
  }

  // The models whose files have changed since a version was kept. REQUIRES: a trial has run.
  ModelNames changed() const {
    ModelNames names;
    for (const auto& [name, found] : found_)
      if (found.kept && found.kept->stamp != found.stamp && can_stand_in(*found.kept, found.config)) names.insert(name);
    return names;
  }

 private:
  // A model's own files before they were loaded.
  struct Found {
    std::string config;
    std::vector<std::string> files;
    std::string stamp;
    std::optional<KeptVersion> kept;
    bool can_go_back() const { return kept && !kept->model.empty(); }
  };

  static ModelNames names_of(const Fleet& fleet) {
    ModelNames names;
    for (const FleetModel& model : fleet.models) names.insert(model.name);
    return names;
  }

  static void remove_others(const std::string& folder, const ModelNames& names) {
    std::error_code error, ignored;
    for (std::filesystem::directory_iterator each(folder, error), end; !error && each != end; each.increment(error))
      if (!names.contains(each->path().filename())) std::filesystem::remove_all(*each, ignored);
  }

  Result<CoordinatorSetup> load_all_but(const ModelNames& held_back) {
    return load_([&](FleetModel& model) {
      if (held_back.contains(model.name)) {
        model.file = found_.at(model.name).kept->model;
        model.config = found_.at(model.name).kept->config;
      } else if (!trial_.folder.empty() && !found_.contains(model.name)) {
        const std::string config = model.config.empty() ? find_config(model.file).file : model.config;
        const std::vector<std::string> files = files_of_model(model.file, config);
        // A lookup that would lose the noise of another file must fail.
        if (model.config.empty() && !find_config(model.file).noise) return;
        found_[model.name] = {config, files, stamp_of_files(files), read_kept_version(kept_folder_of(trial_, model.name))};
      }
    });
  }

  // The same planner judges both versions, so what it refuses for other reasons does not count.
  Status check_tasks_fit(const CoordinatorSetup& setup, ModelNames updated, const ModelNames& held_back) {
    if (updated.empty()) return {};
    const auto refused = refused_tasks(setup);
    if (!refused || refused->empty()) return caller_.control.check();
    const std::string first = *updated.begin();
    updated.insert(held_back.begin(), held_back.end());
    const auto before = load_all_but(updated);
    const auto refused_before = before ? refused_tasks(*before) : before.error();
    if (!refused_before || refused_before->size() >= refused->size()) return caller_.control.check();
    for (const auto& [task, why] : *refused)
      if (!refused_before->contains(task))
        return of_model({ErrorCode::kInfeasible, fmt::format("with its new version, task '{}' no longer fits: {}", task, why)},
                        *std::ranges::find(setup.fleet.models, first, &FleetModel::name));
    return {};
  }

  const TaskCaller& caller_;
  const UpdateTrial& trial_;
  const LoadSetup& load_;
  std::map<std::string, Found> found_;
};

}  // namespace

Status check_new_versions(const TaskCaller& caller, const UpdateTrial& trial, const Fleet& fleet, const FleetProfiles& profiles,
                          std::span<const LoadedModel> models) {
  for (std::size_t m = 0; m < fleet.models.size(); ++m) {
    const auto kept = has_own_version(fleet, m) ? read_kept_version(kept_folder_of(trial, fleet.models[m].name)) : std::nullopt;
    if (const Status fits = kept ? check_successor(kept->version, models[m].version) : Status(); !fits)
      return of_model(fits.error(), fleet.models[m]);
  }
  for (std::size_t m = 0; m < fleet.models.size() && trial.running != nullptr; ++m) {
    if (!has_own_version(fleet, m)) continue;
    if (const Status stored = upload_new_version(caller, *trial.running, fleet, profiles, m, models[m]); !stored)
      return of_model(stored.error(), fleet.models[m]);
  }
  return {};
}

Result<TriedSetup> load_and_try(const TaskCaller& caller, const UpdateTrial& trial, const LoadSetup& load) {
  Trials trials(caller, trial, load);
  Result<TriedSetup> all_new = trials.try_all_but({});
  ModelNames held_back = trials.changed();
  if (all_new || trial.running != nullptr || held_back.empty() || caller.control.cancel.cancelled()) return all_new;
  Result<TriedSetup> best = trials.try_all_but(held_back);
  if (!best) return all_new;
  for (const std::string& name : trials.changed()) {
    ModelNames others = held_back;
    others.erase(name);
    Result<TriedSetup> tried = others.empty() ? all_new.error() : trials.try_all_but(others);
    if (!tried) {
      log(LogLevel::kWarning,
          fmt::format("model '{}' runs in its previous version: {}", name, printable(tried.error().message, 1000)));
      continue;
    }
    best = std::move(tried);
    held_back = std::move(others);
  }
  return best;
}

}  // namespace tideline::fleet
