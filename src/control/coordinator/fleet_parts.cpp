#include "control/coordinator/fleet_parts.h"

#include <algorithm>
#include <utility>

#include "control/coordinator/director.h"
#include "control/coordinator/status/make_view.h"
#include "control/coordinator/stored_routes.h"
#include "planning/cluster/monthly_budget.h"

namespace tideline::fleet {
namespace {

// Nodes that deny access do so within two round trips.
constexpr std::chrono::seconds kAccessCheckTime{1};

void discard_placements(StoredFleet& stored) {
  for (StoredTask& task : stored.tasks) {
    task.blocks.reset();
    task.routes.clear();
    task.tile_nodes.clear();
    task.verdict = {};
  }
}

Status restore_task(FleetParts& parts, const ListedTask& listed) {
  if (!listed.unfit.empty()) return Error{ErrorCode::kInvalidArgument, listed.unfit};
  const StoredTask* const stored = listed.stored;
  auto task = parts.wanted.make_task(listed.task, listed.spec, stored != nullptr ? stored->counters : TaskCounters());
  if (stored != nullptr) {
    if (!stored->model_sha256.empty() && stored->model_sha256 != parts.wanted.model_of(listed.task)->key)
      task->io.tally->forget_latencies();
    task->assigned.home = stored_placement(parts.wanted.fleet(), parts.costs.profiles(), listed.task, *stored);
    task->assigned.tile_nodes = stored->tile_nodes;
    task->assigned.verdict = stored->verdict;
    task->is_removed = listed.is_removed;
  }
  // The input is opened now, so that a wrong address fails the start and not only its task. The deployment retries a busy port.
  // A recording that a site has lost since its last run takes down only that task.
  const bool has_lost_input = parts.wanted.setup().is_site && stored != nullptr && !missing_recording(listed.task).empty();
  if (!task->is_removed && !has_lost_input)
    if (Status opened = parts.io.open_input(*task); !opened && opened.error().code != ErrorCode::kOverloaded) return opened;
  parts.wanted.append(std::move(task));
  return {};
}

// A fault in a task of the fleet file is an error. A submitted task is only set aside, since no edit of the file can repair it.
Status restore_tasks(FleetParts& parts, const std::vector<ListedTask>& listed) {
  parts.io.expect_posts(listed, parts.wanted.models());
  for (const ListedTask& task : listed) {
    Status restored = restore_task(parts, task);
    if (restored) continue;
    if (task.spec.empty()) return restored;
    parts.wanted.append(UnfitTask{*task.stored, restored.error().message});
  }
  return {};
}

Status start_probes(FleetParts& parts) {
  parts.health.start(parts.io.streams().term());
  for (const auto& task : parts.wanted.tasks()) {
    TIDELINE_CHECK_OK(parts.health.watch_task(task->task));
    if (!task->assigned.tile_nodes.empty()) TIDELINE_CHECK_OK(parts.health.watch_tiles(task->task));
  }
  if (parts.wanted.setup().is_stepped) parts.health.probes().probe_all();
  return parts.health.probes().check_access(deadline_in(kAccessCheckTime));
}

StatusBoard::Progress progress_of(const FleetParts& parts) {
  const auto is_deploying = [](const auto& task) { return task->run.attempt || task->run.awaits_upload(); };
  return {.has_plan = parts.planner.has_plan(),
          .has_retried = parts.planner.has_retried(),
          .deployments = static_cast<std::size_t>(std::ranges::count_if(parts.wanted.tasks(), is_deploying))};
}

}  // namespace

FleetParts::FleetParts(CoordinatorSetup setup, Transport& node_transport)
    : transport(node_transport),
      clock(*setup.clock),
      status(clock, news, wakeup),
      wanted(std::move(setup)),
      budgets(news),
      costs(wanted, transport, news),
      health(wanted, costs, transport),
      data_budget(wanted, health, transport, news),
      speed(wanted, costs, health, data_budget, transport),
      online(wanted, costs),
      io(wanted, costs, health, transport),
      state(wanted, costs, online, io),
      deployer(wanted, health, speed, io, budgets.keeper(), transport, wakeup),
      planner(wanted, costs, health, speed, online, deployer, news, [this] { refresh_status(); }) {}

Status FleetParts::open(Director& director, const Control& control) {
  const CoordinatorSetup& setup = wanted.setup();
  if (!setup.meter || setup.leadership) TIDELINE_CHECK_OK(check_no_monthly_budget(setup.fleet.cluster));
  // The state's lock comes first: a second coordinator must fail before it touches a broker or a spool of the first.
  TIDELINE_TRY(StoredFleet stored, state.open());
  TIDELINE_CHECK_OK(wanted.open(control));
  // After an edit of the fleet, its cluster or a model, the plan is that of `fleet plan`.
  if (stored.plan_inputs_sha256 != wanted.plan_inputs()) discard_placements(stored);
  costs.start(setup.profiles);
  online.open(stored.arrivals);
  TIDELINE_CHECK_OK(io.open(stored, [this] { return status.view()->accounts(); }));
  for (const auto& model : wanted.models())
    if (!model->inputs.left_out.empty()) news.add(model->inputs.left_out);
  const std::vector<ListedTask> listed = list_tasks(setup.fleet, setup.file_sha256, stored);
  TIDELINE_CHECK_OK(director.check_tasks(listed));
  TIDELINE_CHECK_OK(restore_tasks(*this, listed));
  TIDELINE_CHECK_OK(director.prepare(*this, stored));
  io.begin_streams();
  TIDELINE_CHECK_OK(adapt::check_switch_interval(setup.switch_interval));
  speed.start();
  TIDELINE_CHECK_OK(start_probes(*this));
  data_budget.update();
  budgets.follow(*this);
  state.take_snapshot();
  publish();
  return {};
}

std::vector<std::string> FleetParts::close(bool is_taken_down) {
  budgets.keeper().stop();
  planner.stop();
  costs.stop();
  deployer.shut_down(is_taken_down);
  speed.stop();
  std::vector<std::string> summary = io.close(is_taken_down);
  data_budget.close();
  // A state that was not read completely, or a fleet that has never run, must not be written back.
  if (!planner.has_plan()) return summary;
  (void)state.save();
  // The last view keeps the tasks' states, and gets the final counters.
  const auto last = std::make_shared<FleetView>(*status.view());
  last->sinks = state.sinks();
  for (TaskView& task : last->tasks)
    if (task.totals && task.stored < wanted.tasks().size()) task.totals = wanted.tasks()[task.stored]->io.tally->totals();
  status.replace(last);
  return summary;
}

bool FleetParts::take_deployments() {
  const TaskDeployer::Results results = deployer.take_results();
  planner.learn_from(results);
  return results.has_any || !results.failures.empty();
}

void FleetParts::refresh_status() {
  if (!status.has_started()) return;
  (void)health.update();
  status.publish(refresh_view(*this, *status.view()), progress_of(*this));
}

void FleetParts::publish() {
  const std::shared_ptr<const FleetView> view = make_view(*this);
  std::set<std::string> running;
  for (const TaskView& task : view->tasks)
    if (task.state != TaskState::kEnded) running.insert(task.task.name);
  io.publisher().set_running(std::move(running));
  status.publish(view, progress_of(*this));
}

}  // namespace tideline::fleet
