#include "control/coordinator/profile_refiner.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "control/coordinator/scaled_profiles.h"
#include "control/tasks/fleet_models.h"
#include "core/base/backoff.h"
#include "core/base/guard.h"
#include "core/base/limits.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "net/client/uploads.h"
#include "planning/choose/profile_file.h"
#include "planning/fleet/task_routes.h"
#include "planning/fleet/task_variants.h"

namespace tideline::fleet {
namespace {

constexpr std::chrono::milliseconds kProfileRetryMin{250};
// Tasks wait for a missing profile, and not for a full one.
constexpr std::chrono::seconds kMissingRetryMax{2};
constexpr std::chrono::seconds kFullRetryMax{60};
// Measuring adds to the load of a node that is busy already.
constexpr std::chrono::minutes kBusyNodeRetry{10};
// A link may be slower than its cluster file says.
constexpr Millis kUploadWaitMax{3000};

// The node is offline, or has restarted and lost the measurement.
bool is_worth_retrying(const Error& error) {
  return is_offline(error) || error.reason == ErrorReason::kLostOnNode || error.code == ErrorCode::kCancelled;
}

Result<Profile> profile_in(const SiteProfile& found) {
  if (found.error) return *found.error;
  return read_profile_file(found.file);
}

// The contents of the profile that the fleet has started with, or nothing.
std::string initial_profile(const FleetModel& model, const Node& node) {
  const auto file = model.profiles.find(node.name);
  if (file == model.profiles.end()) return {};
  const Result<Profile> profile = read_profile_file(file->second);
  return profile ? write_profile(*profile) : std::string();
}

}  // namespace

void ProfileNeeds::add(const Fleet& fleet, const FleetTask& task) {
  codecs.insert(task.codec);
  if (const auto& stealing = task.stealing) {
    needed.insert(task.sources.front().node);
    if (!stealing->gateway.empty()) needed.insert(node_index(fleet.cluster, stealing->gateway));
    for (const std::string& node : stealing->nodes) others.insert(node_index(fleet.cluster, node));
  }
  for (std::size_t i = 0; i < task.sources.size(); ++i) {
    // The first path is needed, and the others are optional.
    auto* nodes = &needed;
    for (const SitePath& way : paths_of(fleet, task, i)) {
      nodes->insert({way.gateway_computes ? way.gateway : way.cloud, way.cloud});
      nodes = &others;
    }
  }
}

bool is_on_a_path(const Fleet& site, const FleetTask& task, std::size_t node) {
  const auto uses_it = [&](const SitePath& path) { return path.gateway == node || path.cloud == node; };
  for (std::size_t source = 0; source < task.sources.size(); ++source)
    if (std::ranges::any_of(paths_of(site, task, source), uses_it)) return true;
  return false;
}

bool avoid_node(const Fleet& fleet, FleetTask& task, std::size_t node) {
  if (task.stealing || task.parties || std::ranges::count(task.avoided, node) > 0 ||
      std::ranges::count(task.sources, node, &FleetSource::node) > 0)
    return false;
  task.avoided.push_back(node);
  if (!is_on_a_path(fleet, task, node)) return true;
  task.avoided.pop_back();
  return false;
}

std::map<std::size_t, Millis> upload_times_max(const Fleet& fleet, std::size_t model, Bytes bytes) {
  const Cluster& cluster = fleet.cluster;
  std::map<std::size_t, Millis> times;
  std::set<std::size_t> required;
  for (const FleetTask& task : fleet.tasks)
    for (std::size_t i = 0; i < task.sources.size() && may_run_model(fleet, task, model); ++i)
      for (const SitePath& path : paths_of(fleet, task, i)) {
        required.insert(path.gateway);
        if (task.node || task.stealing || !path.gateway_computes ||
            cluster.nodes[path.gateway].host == cluster.nodes[path.cloud].host)
          required.insert(path.cloud);
        else
          times[path.cloud] = is_slow_upload(cluster, cluster.links[path.uplink], bytes) ? Millis(0) : kUploadWaitMax;
      }
  for (const std::size_t node : required) times.erase(node);
  return times;
}

ProfileRefiner::ProfileRefiner(const Fleet& fleet, const HeldModels& models, std::vector<PendingProfiles> pending,
                               Transport& transport, OnProfile on_profile)
    : fleet_(fleet), models_(models), transport_(transport), on_profile_(std::move(on_profile)), pending_(std::move(pending)) {
  for (const PendingProfiles& model : pending_)
    for (const auto& [node, error] : model.failures) failures_.emplace(std::pair(model.model, node), error);
}

bool ProfileRefiner::start() {
  for (; threads_ < 2; ++threads_) {
    const Stage stage = threads_ == 0 ? Stage::kMissing : Stage::kShort;
    if (has_work(stage) && !pool_.post([this, stage] { work(stage); })) return false;
  }
  return true;
}

void ProfileRefiner::hold(std::optional<std::size_t> node) {
  const std::lock_guard lock(mutex_);
  held_ = node;
}

bool ProfileRefiner::has_work(Stage stage) const {
  const std::lock_guard lock(mutex_);
  return std::ranges::any_of(pending_, [&](const PendingProfiles& pending) {
    return !pending.missing_nodes.empty() || (stage == Stage::kShort && !pending.short_nodes.empty());
  });
}

void ProfileRefiner::work(Stage stage) {
  Backoff backoff(kProfileRetryMin, stage == Stage::kMissing ? kMissingRetryMax : kFullRetryMax);
  Pauses pauses;
  do {
    for (PendingProfiles& pending : pending_) guarded("profiling a node", [&] { measure(pending, stage, pauses); });
  } while (has_work(stage) && !stop_.wait_for(backoff.next()));
}

std::optional<Error> ProfileRefiner::failure_of(std::size_t model, std::size_t node) const {
  const std::lock_guard lock(mutex_);
  const auto found = failures_.find({model, node});
  return found == failures_.end() ? std::nullopt : std::optional(found->second);
}

Result<std::vector<SiteProfile>> ProfileRefiner::ask(PendingProfiles& pending, const std::vector<std::size_t>& nodes,
                                                     Stage stage) {
  const FleetModel& model = fleet_.models[pending.model];
  std::unique_lock lock(mutex_);
  std::shared_ptr<const LoadedModel> whole = pending.whole;
  lock.unlock();
  // Models are profiled whole.
  if (!whole && !model.exit.empty()) {
    TIDELINE_TRY(LoadedModel loaded, load_model_of(fleet_, pending.model, {.cancel = stop_}));
    whole = std::make_shared<LoadedModel>(std::move(loaded));
    const std::lock_guard keeping(mutex_);
    pending.whole = whole;
  }
  SiteProfileOptions options = pending.options;
  options.may_be_short = options.may_be_short && stage == Stage::kMissing;
  const LoadedModel& loaded = whole ? *whole : *models_[pending.model]->inputs.loaded;
  const auto measure_on_nodes = [&] {
    return site_profiles(fleet_.cluster, nodes, arguments_of(model), loaded, transport_, options, {.cancel = stop_});
  };
  if (stage == Stage::kMissing && !options.upload_time_max.empty()) {
    TIDELINE_TRY(std::vector<SiteProfile> found, measure_on_nodes());
    scale_deferred_profiles(fleet_, pending.model, loaded, nodes, found);
    if (std::ranges::none_of(found,
                             [](const SiteProfile& one) { return one.is_deferred || (one.error && is_offline(*one.error)); }))
      return found;
  }
  options.upload_time_max.clear();
  return measure_on_nodes();
}

void ProfileRefiner::measure(PendingProfiles& pending, Stage stage, Pauses& pauses) {
  std::vector<std::size_t>& waiting = stage == Stage::kMissing ? pending.missing_nodes : pending.short_nodes;
  std::unique_lock lock(mutex_);
  std::vector<std::size_t> nodes = waiting;
  if (held_ && failures_.contains({pending.model, *held_})) std::erase(nodes, *held_);
  lock.unlock();
  std::erase_if(nodes, [&](std::size_t node) { return std::chrono::steady_clock::now() < pauses[{pending.model, node}].until; });
  if (nodes.empty()) return;
  const FleetModel& model = fleet_.models[pending.model];
  std::map<std::size_t, std::string> initial;
  for (const std::size_t node : nodes) initial[node] = initial_profile(model, fleet_.cluster.nodes[node]);
  const auto found = ask(pending, nodes, stage);
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    Result<Profile> profile = found ? profile_in((*found)[i]) : found.error();
    const bool is_confirmed = stage == Stage::kShort && profile && write_profile(*profile) == initial[nodes[i]];
    if (profile && !model.exit.empty()) profile = at_exit(*profile, model.exit);
    lock.lock();
    failures_.erase({pending.model, nodes[i]});
    if (stage == Stage::kMissing && !profile && !is_worth_retrying(profile.error()))
      failures_.emplace(std::pair(pending.model, nodes[i]), profile.error());
    lock.unlock();
    Pause& pause = pauses[{pending.model, nodes[i]}];
    if (stage == Stage::kShort && found && (*found)[i].is_distorted) {
      log(LogLevel::kInfo, fmt::format("{}; measuring again in {} minutes", (*found)[i].note, kBusyNodeRetry.count()));
      pause.until = std::chrono::steady_clock::now() + kBusyNodeRetry;
    }
    // An offline or busy node has only its cached profile to give.
    if (profile ? (profile->is_short || (*found)[i].is_silent) && stage == Stage::kShort : is_worth_retrying(profile.error()))
      continue;
    if (!profile) {
      log(LogLevel::kWarning, fmt::format("model '{}' was not profiled on node '{}', which will be retried: {}", model.name,
                                          fleet_.cluster.nodes[nodes[i]].name, printable(profile.error().message, 800)));
      pause.until = std::chrono::steady_clock::now() + pause.backoff.next();
      continue;
    }
    const bool is_short = profile->is_short;
    if (const SiteProfile& one = (*found)[i]; !one.is_new && !one.is_silent && !one.note.empty())
      log(LogLevel::kWarning, one.note);
    // First, so that the full profile cannot overtake the short one.
    if (!is_confirmed) on_profile_(pending.model, nodes[i], std::move(*profile));
    lock.lock();
    std::erase(waiting, nodes[i]);
    if (is_short) pending.short_nodes.push_back(nodes[i]);
    lock.unlock();
  }
}

}  // namespace tideline::fleet
