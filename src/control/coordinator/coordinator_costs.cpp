// Keeps the costs that a coordinator plans with up to date (plan_costs.h).
#include <algorithm>
#include <iterator>

#include "control/api/budget_keeper.h"
#include "control/coordinator/coordinator.h"
#include "planning/fleet/task_variants.h"

namespace tideline::fleet {
namespace {

constexpr std::chrono::milliseconds kCameraPeriod{500};
// A camera that is opened again may report its earlier load for so long.
constexpr std::chrono::seconds kRemeasureTime{5};

}  // namespace

void Coordinator::expire_camera_load(Task& task, SteadyTime now) {
  Remeasuring& again = task.remeasuring;
  if (task.runner && now - task.installed > kRemeasureTime) again.is_active = false;
  if (task.runner && now - task.installed > kRemeasureDelayMax) again.backoff.reset();
  const bool does_not_fit = !task.removed && !task.place && (task.state == TaskState::kRefused || task.lacks_capacity);
  if (!does_not_fit || task.task.camera.format.width == 0) {
    again.at.reset();
    return;
  }
  if (!again.at) again.at = now + again.backoff.next();
  if (now < *again.at) return;
  task.task.camera = {};
  again.is_active = is_plan_due_ = true;
}

void Coordinator::observe_cameras() {
  const SteadyTime now = setup_.clock->now();
  if (now - cameras_observed_ < kCameraPeriod) return;
  const Millis elapsed = now - std::exchange(cameras_observed_, now);
  for (const auto& task : tasks_) {
    expire_camera_load(*task, now);
    if (!task->runner || !has_camera_load(task->task) || (!task->feed && !task->cameras)) continue;
    const FrameCounts counts = task->cameras ? task->cameras->counts() : task->feed->counts();
    if (!task->remeasuring.is_active) costs_->observe(task->task, counts.load);
    if (counts.is_away || counts.ended) continue;
    for (const auto& [node, cores] : task->task.camera.decoding)
      use_->add(setup_.fleet.cluster.nodes[node].name, cores * elapsed.count());
  }
}

bool Coordinator::awaits_profile(const FleetTask& task) {
  return costs_ && std::ranges::any_of(costs_->measure_for(task), [&](std::size_t node) { return !seen_.dead.contains(node); });
}

bool Coordinator::awaits_profiles() {
  bool awaits = false;
  for (const auto& task : tasks_)
    if (!task->removed && !task->spec.empty()) awaits = awaits_profile(task->task) || awaits;
  return awaits;
}

void Coordinator::carry_profiles(CoordinatorSetup& next, const std::vector<std::shared_ptr<HeldModel>>& models) const {
  for (std::size_t m = 0; m < models.size(); ++m) {
    const auto was = static_cast<std::size_t>(std::ranges::find(models_, models[m]) - models_.begin());
    const auto needs_it = [&](const auto& task) { return !task->spec.empty() && may_run_model(setup_.fleet, task->task, was); };
    if (was == models_.size() || std::ranges::none_of(tasks_, needs_it)) continue;
    const std::vector<Node>& nodes = setup_.fleet.cluster.nodes;
    for (std::size_t node = 0; node < next.fleet.cluster.nodes.size(); ++node) {
      const auto same = std::ranges::find(nodes, next.fleet.cluster.nodes[node]);
      const Profile* const known = same == nodes.end() ? nullptr : setup_.profiles.of[was][same - nodes.begin()];
      const Profile*& profile = next.profiles.of[m][node];
      if (known == nullptr || profile != nullptr) continue;
      profile = next.profiles.owned.emplace_back(std::make_shared<Profile>(*known)).get();
    }
  }
}

bool Coordinator::update_costs() {
  if (!costs_) return false;
  // Not before: measurements would slow down the first deployments.
  if (has_started_) {
    costs_->refine();
    (void)budgets_->start();
  }
  std::optional<PlanCosts::Update> update = costs_->take_update();
  if (!update) {
    observe_cameras();
    return false;
  }
  // A node that could not load a model has now measured it.
  for (const auto& task : tasks_)
    std::erase_if(task->task.avoided, [&, model = task->task.model](std::size_t node) {
      return setup_.profiles.of[model][node] == nullptr && update->profiles.of[model][node] != nullptr;
    });
  setup_.profiles = std::move(update->profiles);
  std::vector<FleetTask*> tasks;
  for (const auto& task : tasks_)
    if (!task->removed && !task->remeasuring.is_active) tasks.push_back(&task->task);
  update->cameras.apply(setup_.fleet, tasks);
  const std::lock_guard lock(mutex_);
  shown_profiles_ = std::make_shared<const FleetProfiles>(setup_.profiles);
  news_.insert(news_.end(), std::make_move_iterator(update->news.begin()), std::make_move_iterator(update->news.end()));
  return true;
}

}  // namespace tideline::fleet
