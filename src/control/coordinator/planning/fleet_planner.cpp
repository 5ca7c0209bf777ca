#include "control/coordinator/planning/fleet_planner.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "control/coordinator/planning/important_tasks.h"
#include "control/coordinator/planning/plan_gain.h"
#include "control/coordinator/planning/unavailable_nodes.h"
#include "core/base/limits.h"
#include "core/base/refusals.h"
#include "planning/fleet/power_budget.h"
#include "planning/fleet/site.h"
#include "planning/fleet/task_routes.h"
#include "planning/fleet/task_variants.h"

namespace tideline::fleet {
namespace {

// The time for each run of the policy while others wait for the result.
constexpr std::chrono::milliseconds kReadmitSearch{50};
// The longest delay between plans for tasks whose deployments have failed.
constexpr std::chrono::seconds kReplanDelayMax{10};
// In switch intervals. A task that comes and goes must not move the others each time.
constexpr int kRelaxDelay = 6;

// For a task that cannot run even alone, whether only its rate is too high, so that replicas could share it.
bool needs_more_servers(const Fleet& site, const FleetProfiles& profiles, FleetTask task) {
  constexpr double kRateDivisor = 1000;
  task.rate_hz /= kRateDivisor;
  return replicas_conflict(task).empty() && check_any_model(site, profiles, task).has_value();
}

// The sum of all reservations, each as a part of its node or link.
double reserved_by(const std::vector<TaskRunner::SourcePlan>& ways) {
  double total = 0;
  for (const TaskRunner::SourcePlan& way : ways)
    for (const auto& [node, share] : way.shares) {
      total += static_cast<double>(share.compute_ppm) / limits::kShareMax;
      if (share.link_total_bytes_per_s > 0)
        total += static_cast<double>(share.link_bytes_per_s) / static_cast<double>(share.link_total_bytes_per_s);
    }
  return total;
}

}  // namespace

FleetPlanner::FleetPlanner(const WantedFleet& wanted, const FleetCosts& costs, SiteHealth& health, SiteSpeed& speed,
                           OnlineAdmission& online, TaskDeployer& deployer, NewsQueue& news,
                           std::function<void()> while_searching)
    : wanted_(wanted),
      costs_(costs),
      health_(health),
      speed_(speed),
      online_(online),
      deployer_(deployer),
      retry_backoff_(lifecycle::kRedeployDelay, kReplanDelayMax),
      log_(wanted, news),
      review_(wanted.setup().is_stepped),
      searches_(wanted.setup().is_stepped ? nullptr : std::move(while_searching)) {}

SearchOptions FleetPlanner::search_options() const {
  const CoordinatorSetup& setup = wanted_.setup();
  SearchOptions options{.limits = setup.readmit, .quick = setup.plan, .full = setup.plan};
  // An online policy has decided before any search begins.
  if (online_.decides()) options.full.policy = "price";
  options.quick.model = FleetModelKind::kQueueing;
  options.quick.time_limit = kReadmitSearch;
  options.quick.search_steps = 0;
  return options;
}

PlanningInput FleetPlanner::make_input() {
  return input_on(speed_.facts().basis, [&](ManagedTask& task, Stop stop, bool lacks_capacity) {
    task.assigned.lacks_capacity = lacks_capacity;
    if (stop.is_outage && keep_unreserved(task)) return;
    task.assigned.plan.admitted = false;
    deployer_.stop(task, {.is_refused = !stop.is_outage, .cause = std::move(stop.error)});
  });
}

Error FleetPlanner::with_other_version(Error cause, const FleetTask& task) const {
  for (const std::size_t node : health_.seen().dead) {
    std::optional<Error> refusal = health_.probes().refusal(node);
    if (!refusal || refusal->reason != ErrorReason::kOtherVersion) continue;
    if (std::ranges::count(task.sources, node, &FleetSource::node) == 0 && !is_on_a_path(wanted_.fleet(), task, node)) continue;
    refusal->code = cause.code;
    return with_context(std::move(*refusal), cause.message);
  }
  return cause;
}

// Lowered tasks send more than their guarantees, which only a queue that knows deadlines turns into results.
bool FleetPlanner::shares_slow_server(const Outage& outage, const ManagedTask& task) const {
  const TaskPlacement& routes = task.assigned.usual_routes();
  const auto has_slow_server = [&](const TaskRoute& route) {
    return route.server != route.gateway && outage.slow.contains(SiteResource::engine(route.server));
  };
  return std::ranges::any_of(routes, has_slow_server);
}

PlanningInput FleetPlanner::input_on(const Outage& outage, const StopTask& stop_task) {
  const Fleet& whole = wanted_.fleet();
  const FleetProfiles& profiles = costs_.profiles();
  PlanningInput input{.fleet = without(whole, outage), .tasks = {}, .outage = outage};
  std::map<std::pair<TaskKind, std::optional<double>>, bool> is_possible;
  for (std::size_t position = 0; position < wanted_.tasks().size(); ++position) {
    ManagedTask& task = *wanted_.tasks()[position];
    TaskAssignment& assigned = task.assigned;
    if (task.is_removed) continue;
    if (!assigned.verdict.refusal.empty()) {
      assigned.plan = {};
      deployer_.stop(task, {.is_refused = true, .cause = {ErrorCode::kInfeasible, assigned.verdict.refusal}});
      continue;
    }
    if (assigned.refused_video.is_refused()) task.task.camera.video_bytes_per_s = 0;
    update_avoided_nodes(input.fleet, profiles, task);
    FleetTask least = task.task;
    FleetTask asked = with_variant(whole, least, assigned.place ? assigned.plan.variant : "");
    if (assigned.place) {
      asked.rate_hz *= assigned.rate_share;
      asked.tiled = assigned.plan.tiled;
    }
    const bool has_run = assigned.home || assigned.has_settled_variant;
    const bool takes_any_rate = wanted_.setup().is_site && task.spec.empty() && least.may_cut();
    const bool may_lower_rate =
        (has_run || assigned.was_admitted || task.task.max_loss || takes_any_rate) && can_lower_rate(whole, least);
    if (may_lower_rate) least.rate_hz *= takes_any_rate ? kRateShareMin : 1.0 / kRateSteps;
    // A reason names its task, so only the absence of one holds for all tasks of a kind.
    bool& is_known = is_possible[{kind_of(least), least.min_accuracy}];
    if (auto stop = is_known ? std::nullopt : what_stops(whole, input.fleet, profiles, outage, least)) {
      if (!loss_of(whole, outage, least).empty() && !is_down(task, outage)) stop->is_outage = false;
      if (const std::string unavailable = unavailable_text(task); !unavailable.empty())
        stop = {.is_outage = true,
                .error = {ErrorCode::kInfeasible,
                          task.task.avoided.empty() ? unavailable : unavailable + "; without it: " + stop->error.message}};
      else if (stop->is_outage)
        stop->error = with_other_version(std::move(stop->error), task.task);
      stop_task(task, std::move(*stop), needs_more_servers(input.fleet, profiles, least));
      continue;
    }
    is_known = true;
    const bool has_routes = assigned.place && !assigned.plan.tiled && !assigned.is_unreserved;
    input.tasks.push_back(position);
    input.fleet.tasks.push_back(std::move(asked));
    input.history.push_back(
        {.current = has_routes ? std::optional(assigned.plan.routes) : std::nullopt,
         .home = assigned.home,
         .is_provisional = has_routes && !has_run && task.task.avoided.empty() && loss_of(whole, outage, task.task).empty(),
         .was_down = task.state() == TaskState::kDown && !assigned.place,
         .tile_nodes = assigned.tile_nodes,
         .full_rate_hz = task.task.rate_hz,
         .may_lower_rate = may_lower_rate,
         .takes_any_rate = takes_any_rate,
         .has_slow_server = shares_slow_server(outage, task)});
  }
  // Without preemption, they could find their gateways taken.
  if (wanted_.setup().readmit.evictions > 0)
    keep_important_tasks_local(input.fleet, profiles, outage, input.history, search_options().quick);
  return input;
}

Status FleetPlanner::make_first_plan(const std::function<void()>& before_deploying) {
  const CoordinatorSetup& setup = wanted_.setup();
  const ManagedTasks& tasks = wanted_.tasks();
  (void)speed_.update();
  online_.decide_waiting_tasks();
  PlanningInput input = make_input();
  // If all tasks are impossible, there is nothing to supervise.
  const auto is_impossible = [](const auto& task) {
    return !task->is_removed && task->state() == TaskState::kRefused && !task->task.max_loss &&
           task->assigned.verdict.refusal.empty();
  };
  if (!setup.leadership && !tasks.empty() && std::ranges::all_of(tasks, is_impossible)) return tasks.front()->run.life.cause;
  if (!input.tasks.empty()) {
    const SearchOptions search = search_options();
    TIDELINE_CHECK_OK(check_profiles(input.fleet, costs_.profiles()));
    TIDELINE_TRY(Replanned first,
                 first_plan_of(input.fleet, costs_.profiles(), input.history, search.limits, search.quick, search.full));
    before_deploying();
    adopt(std::move(input), std::move(first));
  }
  has_plan_ = true;
  return {};
}

void FleetPlanner::impose(Fleet fleet, const FleetPlan& plan) {
  PlanningInput all{.fleet = std::move(fleet), .tasks = std::vector<std::size_t>(wanted_.tasks().size())};
  std::iota(all.tasks.begin(), all.tasks.end(), std::size_t{0});
  has_plan_ = is_imposed_ = true;
  apply(all, plan);
}

void FleetPlanner::replan() {
  online_.decide_waiting_tasks();
  PlanningInput input = make_input();
  const SearchOptions search = search_options();
  auto next =
      searches_.run([&] { return fleet::replan(input.fleet, costs_.profiles(), input.history, search.limits, search.quick); });
  if (next) return adopt(std::move(input), std::move(*next));
  log(LogLevel::kWarning, next.error().message);
  plan_ = {};
  is_plan_due_ = true;
}

bool FleetPlanner::fits_beside_other_callers(const Replanned& next, const Outage& proposal) const {
  std::map<std::string, double> present, wanted;
  const auto add = [](std::map<std::string, double>& sums, const NodeShares& shares) {
    for (const auto& [node, share] : shares) sums[node] += static_cast<double>(share.compute_ppm) / limits::kShareMax;
  };
  for (const auto& task : wanted_.tasks())
    for (const TaskRunner::SourcePlan& way : task->run.deployed.ways)
      if (task->run.runner) add(present, way.shares);
  for (std::size_t i = 0; i < next.plan.tasks.size(); ++i)
    for (std::size_t route = 0; !next.plan.tasks[i].tiled && route < next.plan.tasks[i].routes.size(); ++route)
      add(wanted, shares_of(next.fleet, costs_.profiles(), next.plan, i, route));
  return std::ranges::all_of(proposal.slow, [&](const auto& slow) {
    const auto status = slow.first.is_link() ? std::nullopt : health_.probes().status(slow.first.to);
    const std::string& node = wanted_.node_name(slow.first.to);
    return !status || is_fair_share(wanted[node], present[node], static_cast<double>(status->reserved_ppm) / limits::kShareMax);
  });
}

bool FleetPlanner::gains_from(const Outage& proposal) {
  std::vector<RateChange> changes;
  const auto add_change = [&](const ManagedTask& task, double guaranteed) {
    if (!task.assigned.place || (guaranteed <= 0 && task.assigned.is_unreserved)) return;
    changes.push_back({task.task.priority, achieved_share(task, now()).value_or(0), guaranteed});
  };
  const PlanningInput input = input_on(proposal, [&](const ManagedTask& task, const Stop&, bool) { add_change(task, 0); });
  const SearchOptions search = search_options();
  const auto next =
      searches_.run([&] { return fleet::replan(input.fleet, costs_.profiles(), input.history, search.limits, search.quick); });
  if (!next) return false;
  if (!fits_beside_other_callers(*next, proposal)) {
    log_decision("plan: one for the measured speeds would take other callers' part of a slow node");
    return false;
  }
  for (std::size_t i = 0; i < input.tasks.size(); ++i) {
    const ManagedTask& task = *wanted_.tasks()[input.tasks[i]];
    const FleetTaskPlan& planned = next->plan.tasks[i];
    const double share = planned.admitted ? next->fleet.tasks[i].rate_hz / task.task.rate_hz : 0;
    // A task that stays where it is gains from those that leave.
    const bool is_slowed = !speed_.slow_nodes().effect_on(speed_.facts(), task).causes.empty();
    if (is_slowed || planned.routes != task.assigned.plan.routes || share != task.assigned.rate_share) add_change(task, share);
  }
  const bool gains = gives_more_results(changes);
  log_decision("plan: one for the measured speeds would give {} results to {} tasks", gains ? "more" : "no more", changes.size());
  return gains;
}

bool FleetPlanner::follow_site(bool has_new_costs) {
  const std::optional<std::string> change = speed_.update([&](const Outage& proposal) { return gains_from(proposal); });
  if (!change && !has_new_costs) return false;
  const std::string why = change.value_or("profiles or cameras were measured");
  const bool has_moved =
      log_.record(why.empty() ? "the reachable sources have changed" : why, PlanLog::StoppedTasks::kCount, [&] { replan(); });
  if (change && has_moved) speed_.note_switch();
  return true;
}

void FleetPlanner::plan_afresh(ManagedTask& task) {
  task.assigned.home.reset();
  task.assigned.has_settled_variant = false;
  task.assigned.place.reset();
  task.assigned.plan = {};
}

void FleetPlanner::omit_refused_video(const ManagedTask& task, FleetTask& edited) {
  if (edited.sources == task.task.sources) task.assigned.refused_video.remove_from(edited.lossy);
}

void FleetPlanner::inherit_admission(const ManagedTask& previous, ManagedTask& next, bool has_same_model) const {
  // A higher rate needs admission, unless the task has only a part of its rate anyway.
  const bool is_lowered = previous.assigned.place && previous.assigned.rate_share < 1;
  next.assigned.was_admitted = previous.assigned.was_admitted && (is_lowered || next.task.rate_hz <= previous.task.rate_hz);
  if (next.task.sources == previous.task.sources) next.assigned.refused_video = previous.assigned.refused_video;
  // An online policy's refusal is final, so a task that it has admitted arrives again only with another demand.
  if (online_.decides() && previous.assigned.home && has_same_model &&
      task_key(previous.task, EqualIn::kDemand) == task_key(next.task, EqualIn::kDemand)) {
    next.assigned.verdict = previous.assigned.verdict;
    next.assigned.home = previous.assigned.home;
  }
}

void FleetPlanner::discard_invalid_places(bool has_new_cluster, bool has_new_policy) {
  const Fleet& fleet = wanted_.fleet();
  const auto is_possible = [&](const FleetTask& asked, const TaskPlacement& routes) {
    return !has_new_policy && is_valid(fleet, costs_.profiles(), asked, routes);
  };
  for (const auto& task : wanted_.tasks()) {
    TaskAssignment& assigned = task->assigned;
    if (has_new_policy) assigned.verdict = {};
    if (assigned.home && !is_possible(task->task, *assigned.home)) assigned.home.reset();
    if (assigned.plan.tiled ? !has_new_cluster && !has_new_policy : is_possible(as_planned(fleet, *task), assigned.plan.routes))
      continue;
    assigned.place.reset();
    assigned.plan = {};
    assigned.tile_nodes.clear();
  }
}

void FleetPlanner::replan_after_edit(bool has_new_policy) {
  (void)health_.update();
  (void)speed_.update();
  if (has_new_policy) {
    online_.decide_waiting_tasks();
    PlanningInput input = make_input();
    const SearchOptions search = search_options();
    auto first = searches_.run(
        [&] { return first_plan_of(input.fleet, costs_.profiles(), input.history, search.limits, search.quick, search.full); });
    if (first) return adopt(std::move(input), std::move(*first));
  }
  replan();
  for (const auto& task : wanted_.tasks())
    if (task->assigned.place && task->run.runner && !task->run.is_moving()) deployer_.expect_traffic(*task);
}

void FleetPlanner::adopt(PlanningInput input, Replanned next) {
  input.fleet = std::move(next.fleet);
  next.plan.policy = wanted_.setup().plan.policy;
  apply(input, next.plan);
  is_plan_due_ = false;
}

void FleetPlanner::apply(const PlanningInput& input, const FleetPlan& plan, const Reasons& reasons) {
  log_plan(wanted_, input, plan);
  const PlannedSite planned{.fleet = input.fleet,
                            .plan = plan,
                            .cluster = std::make_shared<const Cluster>(input.fleet.cluster),
                            .has_standbys = wanted_.setup().execution.fails_over,
                            .models = searches_freely(wanted_.setup().plan.policy) ? &wanted_.models() : nullptr};
  std::vector<std::pair<double, ManagedTask*>> growth;  // of each admitted task's reservations
  bool has_arrival = false, has_move = false;
  for (std::size_t i = 0; i < input.tasks.size(); ++i) {
    ManagedTask& task = *wanted_.tasks()[input.tasks[i]];
    has_arrival = has_arrival || (plan.tasks[i].admitted && !task.assigned.was_admitted);
    has_move = has_move || (plan.tasks[i].admitted && task.assigned.place && task.assigned.plan.routes != plan.tasks[i].routes);
    task.assigned.lacks_capacity = !plan.tasks[i].admitted;
    // A submission's own reason is an eviction.
    if (!plan.tasks[i].admitted && !reasons.contains(i) && keep_unreserved(task)) continue;
    task.assigned.plan = plan.tasks[i];
    task.assigned.tile_nodes.clear();
    if (!plan.tasks[i].admitted) {
      refuse(task, input, i, reasons);
      continue;
    }
    Place place = admit(task, planned, input.outage, i);
    const double reserved = task.run.runner && !task.run.attempt ? reserved_by(task.run.runner->ways()) : 0;
    growth.emplace_back(reserved_by(place.ways) - reserved, &task);
    const bool has_other_nodes = std::exchange(task.assigned.nodes, place.nodes) != place.nodes;
    task.assigned.place = std::move(place);
    deployer_.assign(task, has_other_nodes);
  }
  // Tasks that release capacity move first.
  std::ranges::stable_sort(growth, {}, &std::pair<double, ManagedTask*>::first);
  for (const auto& [more, task] : growth) deployer_.advance(*task);
  plan_ = plan;
  const auto interval = std::chrono::duration_cast<Nanos>(wanted_.setup().switch_interval);
  if (has_arrival && (has_move || now() < relax_at_)) relax_at_ = now() + kRelaxDelay * interval;
  review_.schedule(now() + interval);
}

bool FleetPlanner::keep_unreserved(ManagedTask& task) {
  TaskAssignment& assigned = task.assigned;
  const SiteFacts facts = speed_.facts();
  if (!assigned.place || crosses_outage(facts.seen, assigned.place->nodes)) return false;
  std::string cause;
  FleetTask planned = as_planned(facts.site, task);
  for (const auto& [node, refusal] : task.run.refusals)
    if (is_share_refused(refusal.cause) && std::ranges::count(assigned.place->nodes, node) > 0 &&
        std::erase(planned.avoided, node) > 0)
      cause = fmt::format("others have reserved too much of node '{}'", wanted_.node_name(node));
  if (!is_valid(facts.site, facts.profiles, planned, assigned.plan.routes)) return false;
  for (const TaskRoute& route : assigned.plan.routes)
    for (const SiteResource& resource : resources_on(task.task, route)) {
      // Nothing would hold it to a power budget, or keep its frames from filling a slow link.
      const auto slow = facts.basis.slow.find(resource);
      if (has_power_budget(facts.site, resource.to) || (resource.is_link() && slow != facts.basis.slow.end())) return false;
      if (slow != facts.basis.slow.end()) cause = slowness_text(facts.site.cluster, resource, slow->second);
    }
  if (cause.empty()) return false;
  assigned.rate_note = "it has no guaranteed rate, and runs on spare capacity: " + cause;
  if (std::exchange(assigned.is_unreserved, true)) return true;
  for (TaskRunner::SourcePlan& way : assigned.place->ways) way.shares.clear();
  deployer_.assign(task, false);
  deployer_.advance(task);
  return true;
}

// A task that was never admitted has lost nothing to a slow node or link.
bool FleetPlanner::is_down(const ManagedTask& task, const Outage& outage) const {
  if (task.assigned.was_admitted) return !loss_of(wanted_.fleet(), outage, task.task).empty();
  return !loss_of(wanted_.fleet(), {.nodes = outage.nodes, .sources = outage.sources, .links = outage.links}, task.task).empty();
}

void FleetPlanner::refuse(ManagedTask& task, const PlanningInput& input, std::size_t index, const Reasons& reasons) {
  const FleetTask& asked = input.fleet.tasks[index];
  const bool is_outage = !loss_of(wanted_.fleet(), input.outage, asked).empty();
  std::string why = task.assigned.plan.why;
  if (is_outage)
    why = loss_and(wanted_.fleet(), input.outage, asked, why);
  else if (reasons.contains(index))
    why = reasons.at(index);
  else if (!asked.avoided.empty())
    why = unavailable_text(task) + "; without it: " + why;
  deployer_.stop(task, {.is_refused = !(is_outage && is_down(task, input.outage)) && asked.avoided.empty(),
                        .cause = {ErrorCode::kInfeasible, std::move(why)}});
}

Place FleetPlanner::admit(ManagedTask& task, const PlannedSite& planned, const Outage& outage, std::size_t index) {
  TaskAssignment& assigned = task.assigned;
  const FleetTaskPlan& plan = assigned.plan;
  const FleetTask& asked = planned.fleet.tasks[index];
  std::string loss = loss_of(wanted_.fleet(), outage, asked);
  if (loss.empty() && !asked.avoided.empty()) loss = avoided_node_text(wanted_.fleet(), task, asked.avoided.front());
  assigned.was_admitted = true;
  assigned.is_unreserved = false;
  assigned.rate_share = is_imposed_ ? 1 : asked.rate_hz / task.task.rate_hz;
  assigned.rate_note.clear();
  if (assigned.rate_share < 1)
    assigned.rate_note = fmt::format("its guaranteed rate is lowered from {:.3g}/s to {:.3g}/s: {}", task.task.rate_hz,
                                     asked.rate_hz, loss.empty() ? "the full rate no longer fits" : loss);
  assigned.variant_note.clear();
  if (!plan.variant.empty() && !asked.max_loss)
    assigned.variant_note =
        fmt::format("it runs the variant '{}', with an accuracy of {}: {}", plan.variant,
                    planned.fleet.models[asked.model].accuracy, loss.empty() ? "the full model does not fit" : loss);
  // A degraded place does not become the task's home.
  const bool is_degraded = !loss.empty() || assigned.rate_share < 1;
  if (!is_degraded) {
    assigned.has_settled_variant = !plan.variant.empty();
    assigned.home = plan.tiled || assigned.has_settled_variant ? std::nullopt : std::optional(plan.routes);
  }
  if (plan.tiled) {
    assigned.tile_nodes = plan.tiled->tiling.nodes;
    warn_if_failed(health_.watch_tiles(asked));
  } else {
    // After a failure, a route may take a path that was not watched at the start.
    for (const TaskRoute& route : plan.routes)
      warn_if_failed(health_.watch_path(asked.sources[route.source].node, route.gateway, route.server));
  }
  return place_of(speed_.facts(), planned, index, task, is_degraded);
}

std::string FleetPlanner::unavailable_text(const ManagedTask& task) const {
  return fmt::format("{}", fmt::join(unavailable_notes(wanted_.fleet(), costs_, task), "; "));
}

// Returns whether the failure has ruled out more of the task's video.
bool FleetPlanner::avoid_refused_video(const TaskDeployer::Failure& failure) {
  FleetTask& task = failure.task->task;
  TaskAssignment& assigned = failure.task->assigned;
  const bool may_send_video = task.max_loss || task.camera.video_bytes_per_s > 0;
  if (!may_send_video || !assigned.refused_video.learn(failure.error, assigned.plan.codec)) return false;
  assigned.refused_video.remove_from(task.lossy);
  log(LogLevel::kWarning, fmt::format("task '{}' is planned without H.264: {}", task.name, failure.error.message));
  plan_afresh(*failure.task);
  return true;
}

void FleetPlanner::learn_from(const TaskDeployer::Results& results) {
  if (is_imposed_) return;
  has_available_node_ = has_available_node_ || results.has_available_node;
  std::string why;
  for (const TaskDeployer::Failure& failure : results.failures) {
    if (avoid_refused_video(failure)) {
      why = "a node has refused video";
      continue;
    }
    for (const std::size_t node : failure.nodes) {
      deployer_.refusals().add(*failure.task, failure.place, node, failure.error);
      why = fmt::format("node '{}' cannot take task '{}'", wanted_.node_name(node), failure.task->name());
    }
  }
  if (!why.empty()) (void)log_.record(why, PlanLog::StoppedTasks::kIgnore, [&] { replan(); });
}

bool FleetPlanner::use_available_nodes() {
  if (!has_available_node_ || log_.has_switched_within(wanted_.setup().switch_interval)) return false;
  has_available_node_ = false;
  (void)log_.record("a node that had refused a task is available again", PlanLog::StoppedTasks::kCount, [&] { replan(); });
  return true;
}

bool FleetPlanner::review() {
  const bool has_retried = use_available_nodes() || retry_failed_tasks();
  return adopt_fresh_plan() || has_retried;
}

bool FleetPlanner::retry_failed_tasks() {
  const auto has_failed = [](const auto& task) { return task->assigned.plan.admitted && !task->assigned.place; };
  if (!is_plan_due_ && std::ranges::none_of(wanted_.tasks(), has_failed)) {
    if (std::ranges::none_of(wanted_.tasks(), &ManagedTask::is_starting)) retry_backoff_.reset();
    return false;
  }
  const SteadyTime began = now();
  if (began < retry_at_) return false;
  has_retried_ = true;
  retry_at_ = began + retry_backoff_.next();
  (void)log_.record("tasks that were down are tried again", PlanLog::StoppedTasks::kIgnore, [&] { replan(); });
  // The delay counts from the end of the search, which can take long in a large fleet.
  retry_at_ += now() - began;
  return true;
}

bool FleetPlanner::adopt_fresh_plan() {
  const CoordinatorSetup& setup = wanted_.setup();
  // A fresh plan would overrule the policy.
  if (online_.decides()) return false;
  if (is_plan_due_ || !review_.is_due(now()) || log_.has_switched_within(setup.switch_interval)) return false;
  const PlanningInput input = make_input();
  const Replanned* const fresh = review_.fresh_plan(now(), input, costs_.snapshot(), search_options());
  if (fresh == nullptr) return false;
  Replanned present{.fleet = input.fleet, .plan = {}};
  bool preempts = false;
  for (std::size_t i = 0; i < input.tasks.size(); ++i) {
    const TaskAssignment& assigned = wanted_.tasks()[input.tasks[i]]->assigned;
    present.plan.tasks.push_back(assigned.plan);
    if (assigned.place && (!fresh->plan.tasks[i].admitted || fresh->fleet.tasks[i].rate_hz < input.fleet.tasks[i].rate_hz))
      preempts = true;
  }
  log_differences(wanted_, input, present, *fresh);
  const bool is_forbidden = preempts && setup.readmit.evictions == 0;
  const bool may_relax = now() >= relax_at_;
  if (!may_relax) review_.schedule(relax_at_);
  if (is_forbidden || !is_worth_switching(present, *fresh, input.history, may_relax)) {
    log_decision("review: the plan stays, because a fresh one, which admits {} of {} tasks, {}", fresh->plan.admitted(),
                 input.tasks.size(), is_forbidden ? "would preempt a task" : "is not clearly better");
    return false;
  }
  // Otherwise the next plan would move the tasks back.
  for (const std::size_t position : input.tasks) {
    ManagedTask& task = *wanted_.tasks()[position];
    if (task.assigned.home && is_valid(input.fleet, costs_.profiles(), task.task, *task.assigned.home))
      task.assigned.home.reset();
  }
  Replanned next = searches_.run([&] { return with_fewest_moves(present, *fresh, costs_.profiles(), search_options().quick); });
  (void)log_.record("a review has found a better one", PlanLog::StoppedTasks::kCount, [&] { adopt(input, std::move(next)); });
  return true;
}

}  // namespace tideline::fleet
