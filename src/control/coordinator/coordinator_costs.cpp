// Keeps the costs that a coordinator plans with up to date (plan_costs.h).
#include <iterator>

#include "control/coordinator/coordinator.h"

namespace tideline::fleet {
namespace {

constexpr std::chrono::milliseconds kCameraPeriod{500};

}  // namespace

void Coordinator::observe_cameras() {
  const SteadyTime now = setup_.clock->now();
  if (now - cameras_observed_ < kCameraPeriod) return;
  const Millis elapsed = now - std::exchange(cameras_observed_, now);
  for (const auto& task : tasks_) {
    if (!task->runner || !has_camera_load(task->task) || (!task->feed && !task->cameras)) continue;
    const FrameCounts counts = task->cameras ? task->cameras->counts() : task->feed->counts();
    costs_->observe(task->task, counts.load);
    if (counts.is_away || counts.ended) continue;
    for (const auto& [node, cores] : task->task.camera.decoding)
      use_->add(setup_.fleet.cluster.nodes[node].name, cores * elapsed.count());
  }
}

bool Coordinator::update_costs() {
  if (!costs_) return false;
  // Not before: measurements would slow down the first deployments.
  if (has_started_) costs_->refine();
  std::optional<PlanCosts::Update> update = costs_->take_update();
  if (!update) {
    observe_cameras();
    return false;
  }
  setup_.profiles = std::move(update->profiles);
  std::vector<FleetTask*> tasks;
  for (const auto& task : tasks_)
    if (!task->removed) tasks.push_back(&task->task);
  update->cameras.apply(setup_.fleet, tasks);
  const std::lock_guard lock(mutex_);
  shown_profiles_ = std::make_shared<const FleetProfiles>(setup_.profiles);
  news_.insert(news_.end(), std::make_move_iterator(update->news.begin()), std::make_move_iterator(update->news.end()));
  return true;
}

}  // namespace tideline::fleet
