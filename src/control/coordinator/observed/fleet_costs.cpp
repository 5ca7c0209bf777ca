#include "control/coordinator/observed/fleet_costs.h"

#include <algorithm>
#include <utility>

#include "planning/fleet/task_variants.h"

namespace tideline::fleet {
namespace {

constexpr std::chrono::milliseconds kCameraPeriod{500};
// A camera that is opened again may report its earlier load for this long.
constexpr std::chrono::seconds kRemeasureTime{5};
// A task that has run for this long resets its back-off.
constexpr std::chrono::seconds kRemeasureResetTime{300};

bool has_same_nodes(const std::vector<const Profile*>& before, const std::vector<const Profile*>& after) {
  return std::ranges::equal(before, after, [](const Profile* a, const Profile* b) { return (a == nullptr) == (b == nullptr); });
}

// Returns whether the task has lost its measurement.
bool expire_camera_load(ManagedTask& task, SteadyTime now) {
  CameraRemeasurement& timer = task.remeasurement;
  const Nanos running_for = task.run.runner ? now - task.run.life.deployed_at : Nanos(0);
  if (running_for > kRemeasureTime) timer.is_active = false;
  if (running_for > kRemeasureResetTime) timer.backoff.reset();
  const bool does_not_fit =
      !task.is_removed && !task.assigned.place && (task.state() == TaskState::kRefused || task.assigned.lacks_capacity);
  if (!does_not_fit || task.task.camera.format.width == 0) {
    timer.at.reset();
    return false;
  }
  if (!timer.at) timer.at = now + timer.backoff.next();
  if (now < *timer.at) return false;
  log_decision("costs: task '{}' does not fit with its camera's measured load, so it is planned without it", task.name());
  task.task.camera = {};
  timer.is_active = true;
  return true;
}

}  // namespace

bool has_same_times(const std::vector<const Profile*>& before, const std::vector<const Profile*>& after) {
  for (std::size_t node = 0; node < before.size(); ++node)
    if (before[node] != nullptr && after[node] != nullptr && write_profile(*before[node]) != write_profile(*after[node]))
      return false;
  return true;
}

FleetCosts::FleetCosts(const WantedFleet& wanted, Transport& transport, NewsQueue& news)
    : wanted_(wanted), transport_(transport), news_(news), cameras_observed_at_(wanted.setup().clock->now()) {}

void FleetCosts::start(FleetProfiles profiles) {
  const CoordinatorSetup& setup = wanted_.setup();
  profiles_ = std::move(profiles);
  measurements_ = std::make_unique<PlanCosts>(setup.fleet, wanted_.models(), setup.profiles, setup.pending_profiles, transport_);
  const MutexLock lock(mutex_);
  snapshot_ = {.site = without_tasks(setup.fleet), .profiles = std::make_shared<const FleetProfiles>(profiles_)};
}

CostSnapshot FleetCosts::snapshot() const {
  const MutexLock lock(mutex_);
  return snapshot_;
}

std::set<std::size_t> FleetCosts::unmeasured_nodes() const { return measurements_->unmeasured_nodes(); }

FleetCosts::Changes FleetCosts::update(UseTally& use) {
  std::optional<PlanCosts::Update> update = measurements_->take_update();
  if (!update) return {.has_expired_load = observe_cameras(use)};
  std::vector<FleetTask*> measured;
  for (const auto& task : wanted_.tasks())
    if (!task->is_removed && !task->remeasurement.is_active) measured.push_back(&task->task);
  profiles_ = std::move(update->profiles);
  update->cameras.apply(wanted_.fleet(), measured);
  for (std::string& line : update->news) news_.add(std::move(line));
  const MutexLock lock(mutex_);
  snapshot_.profiles = std::make_shared<const FleetProfiles>(profiles_);
  return {.has_new_costs = true};
}

bool FleetCosts::observe_cameras(UseTally& use) {
  const SteadyTime now = wanted_.setup().clock->now();
  if (now - cameras_observed_at_ < kCameraPeriod) return false;
  const Millis elapsed = now - std::exchange(cameras_observed_at_, now);
  bool has_expired_load = false;
  for (const auto& task : wanted_.tasks()) {
    if (expire_camera_load(*task, now)) has_expired_load = true;
    const std::optional<FrameCounts> counts =
        task->run.runner && has_camera_load(task->task) ? task->io.frame_counts() : std::nullopt;
    if (!counts) continue;
    if (!task->remeasurement.is_active) measurements_->observe(task->task, counts->load);
    if (counts->is_away || counts->ended) continue;
    for (const auto& [node, cores] : task->task.camera.decoding) use.add(wanted_.node_name(node), cores * elapsed.count());
  }
  return has_expired_load;
}

bool FleetCosts::awaits_profile(const FleetTask& task, const std::set<std::size_t>& dead) {
  return std::ranges::any_of(measurements_->measure_for(task), [&](std::size_t node) { return !dead.contains(node); });
}

bool FleetCosts::awaits_profiles(const std::set<std::size_t>& dead) {
  bool awaits = false;
  for (const auto& task : wanted_.tasks())
    if (!task->is_removed && !task->spec.empty() && awaits_profile(task->task, dead)) awaits = true;
  return awaits;
}

void FleetCosts::add_submitted_profiles(CoordinatorSetup& next, const HeldModels& models) const {
  const HeldModels& present = wanted_.models();
  const std::vector<Node>& nodes = wanted_.cluster().nodes;
  for (std::size_t model = 0; model < models.size(); ++model) {
    const auto was = static_cast<std::size_t>(std::ranges::find(present, models[model]) - present.begin());
    const auto needs_it = [&](const auto& task) {
      return !task->spec.empty() && may_run_model(wanted_.fleet(), task->task, was);
    };
    if (was == present.size() || std::ranges::none_of(wanted_.tasks(), needs_it)) continue;
    for (std::size_t node = 0; node < next.fleet.cluster.nodes.size(); ++node) {
      const auto same = std::ranges::find(nodes, next.fleet.cluster.nodes[node]);
      const Profile* const known = same == nodes.end() ? nullptr : profiles_.of[was][same - nodes.begin()];
      const Profile*& profile = next.profiles.of[model][node];
      if (known == nullptr || profile != nullptr) continue;
      profile = next.profiles.owned.emplace_back(std::make_shared<Profile>(*known)).get();
    }
  }
}

FleetProfiles FleetCosts::with_frame_profiles(FleetProfiles next, const HeldModels& models) const {
  for (const auto& [key, rows] : profiles_.for_frames) {
    const std::size_t model = equal_model(models, *wanted_.models()[key.first]);
    const std::vector<const Profile*>& was = profiles_.of[key.first];
    if (model < models.size() && has_same_nodes(was, next.of[model]) && has_same_times(was, next.of[model]))
      next.for_frames[{model, key.second}] = rows;
  }
  return next;
}

}  // namespace tideline::fleet
