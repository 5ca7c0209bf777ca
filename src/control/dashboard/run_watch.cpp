#include "control/dashboard/run_watch.h"

#include <chrono>
#include <map>
#include <string>
#include <utility>

#include "control/coordinator/task_runner.h"

namespace tideline::page {

RunWatch::RunWatch(const fleet::Fleet& fleet, const fleet::FleetPlan& plan)
    : fleet_(fleet),
      plan_(plan),
      cluster_(std::make_shared<const Cluster>(fleet.cluster)),
      began_(std::chrono::steady_clock::now()),
      use_(std::make_shared<fleet::UseTally>(std::map<std::string, double>())) {
  for (std::size_t task = 0; task < fleet.tasks.size(); ++task)
    tallies_.push_back(std::make_shared<fleet::TaskTally>(fleet::TaskCounters{}));
}

fleet::RequestSink RunWatch::sink(std::size_t task) const {
  return fleet::sink_of(fleet_.tasks[task], tallies_[task], use_, cluster_);
}

std::shared_ptr<const fleet::FleetView> RunWatch::view() const {
  const SteadyTime now = std::chrono::steady_clock::now();
  const auto view = std::make_shared<fleet::FleetView>();
  const auto stored = std::make_shared<fleet::StoredFleet>();
  stored->seconds = std::chrono::duration<double>(now - began_).count();
  stored->used = use_->used();
  const auto name_of = [&](std::size_t node) { return cluster_->nodes[node].name; };
  for (std::size_t j = 0; j < fleet_.tasks.size(); ++j) {
    const fleet::FleetTaskPlan& plan = plan_.tasks[j];
    const fleet::TaskTally& tally = *tallies_[j];
    stored->tasks.push_back(
        {.name = fleet_.tasks[j].name, .spec = "", .blocks = {}, .removed = false, .counters = tally.counters()});
    fleet::TaskView task{.task = fleet_.tasks[j],
                         .model = fleet_.models[fleet_.tasks[j].model].name,
                         .state = plan.admitted ? fleet::TaskState::kRunning : fleet::TaskState::kRefused,
                         .why = plan.why,
                         .cut = plan.cut,
                         .predicted = plan.predicted,
                         .bound = plan.bound,
                         .stored = j,
                         .recent = tally.recent(now),
                         .last_failure = tally.last_failure()};
    for (const std::size_t node : plan.nodes) task.nodes.push_back(name_of(node));
    for (const fleet::FleetShare& share : plan.shares) task.gateways.push_back(name_of(share.gateway));
    if (auto why = tally.failing(task.task.deadline, now); plan.admitted && why) {
      task.state = fleet::TaskState::kFailing;
      task.why = std::move(*why);
    }
    view->tasks.push_back(std::move(task));
  }
  view->stored = stored;
  view->policy = plan_.policy;
  view->resources = plan_.resources;
  view->node_status.resize(plan_.resources.size());
  return view;
}

}  // namespace tideline::page
