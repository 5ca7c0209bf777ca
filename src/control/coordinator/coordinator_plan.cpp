// Where a coordinator's tasks run: what can be reached, and how a plan (planning/fleet/replan.h) takes effect.
#include <algorithm>
#include <map>

#include <fmt/format.h>

#include "control/coordinator/coordinator.h"
#include "core/base/limits.h"
#include "core/base/log.h"
#include "planning/fleet/site.h"
#include "planning/fleet/task_routes.h"
#include "planning/fleet/task_variants.h"

namespace tideline::fleet {
namespace {

// For each run of the policy while others wait for the answer.
constexpr std::chrono::milliseconds kReadmitSearch{50};

// Of a task that cannot run even alone: whether only its rate is too high, and replicas could share that.
bool needs_more_servers(const Fleet& site, const FleetProfiles& profiles, FleetTask task) {
  constexpr double kRateDivisor = 1000;
  task.rate_hz /= kRateDivisor;
  return replicas_conflict(task).empty() && check_any_model(site, profiles, task).has_value();
}

// Of a node and its link, all shares together: what a task that changes takes of others, or gives back.
double sum_of(const std::vector<TaskRunner::SourcePlan>& ways) {
  double total = 0;
  for (const TaskRunner::SourcePlan& way : ways)
    for (const auto& [node, share] : way.shares)
      total += static_cast<double>(share.compute_ppm) / limits::kShareMax +
               (share.link_total_bytes_per_s > 0
                    ? static_cast<double>(share.link_bytes_per_s) / static_cast<double>(share.link_total_bytes_per_s)
                    : 0);
  return total;
}

}  // namespace

FleetPlanOptions Coordinator::quick_search() const {
  FleetPlanOptions options = setup_.plan;
  options.policy = "price";
  options.model = FleetModelKind::kQueueing;
  options.time_limit = kReadmitSearch;
  options.search_steps = 0;
  return options;
}

bool Coordinator::can_lower_rate(const FleetTask& task, const Fleet& fleet) {
  if (task.frames.kind == FrameOrigin::Kind::kReadings && task.drop == "none") return false;
  if (reads_whole_video(task)) return false;
  // A node sends every window.
  if (task.frames.is_on_node() && (task.frames.has_readings() || task.window_hz > 0)) return false;
  return !task.frames.is_submitted() && !fleet.models[task.model].is_live && task.devices.empty() &&
         task.frames.video_bytes_per_s == 0 && task.frames.key_frame_bytes == 0;
}

bool Coordinator::look() {
  // A new watch counts every node as alive until it has asked.
  if (watch_settled_by_ && (watch_->is_settled() || setup_.clock->now() > *watch_settled_by_)) watch_settled_by_.reset();
  NodesSeen now = watch_settled_by_ ? seen_ : watch_->seen();
  if (costs_) now.dead.merge(costs_->unmeasured_nodes());
  if (now == seen_) return false;
  std::swap(now, seen_);
  note_silence(now);
  return true;
}

bool Coordinator::crosses_outage(const std::vector<std::size_t>& nodes) const {
  const auto is_used = [&](std::size_t node) { return std::ranges::find(nodes, node) != nodes.end(); };
  return std::ranges::any_of(seen_.dead, is_used) || std::ranges::any_of(seen_.broken, [&](const WatchedWay& way) {
           return is_used(way.source) && is_used(way.node) && (way.gateway == WatchedWay::kStraight || is_used(way.gateway));
         });
}

void Coordinator::note_silence(const NodesSeen& before) {
  std::erase_if(silent_, [&](const auto& entry) { return !seen_.dead.contains(entry.first); });
  for (const std::size_t node : seen_.dead) {
    if (before.dead.contains(node)) continue;
    SilentNode silent{.name = setup_.fleet.cluster.nodes[node].name, .since = setup_.clock->now(), .tasks = {}};
    for (const auto& task : tasks_)
      if (task->place && std::find(task->place->nodes.begin(), task->place->nodes.end(), node) != task->place->nodes.end())
        silent.tasks.push_back(task->task.name);
    silent_[node] = std::move(silent);
  }
}

FleetTask Coordinator::as_planned(const Task& task) const { return with_variant(setup_.fleet, task.task, task.plan.variant); }

Coordinator::Reachable Coordinator::reachable() {
  Outage outage = controller_->basis();
  Reachable now{.fleet = without(setup_.fleet, outage), .tasks = {}, .outage = std::move(outage)};
  std::map<std::pair<TaskKind, std::optional<double>>, bool> is_possible;
  for (std::size_t t = 0; t < tasks_.size(); ++t) {
    Task& task = *tasks_[t];
    if (task.removed) continue;
    FleetTask least = task.task;
    if (task.cameras && !task.cameras->can_run_variants()) {
      least.min_accuracy.reset();
      if (!task.plan.variant.empty()) task.place.reset();
    }
    FleetTask asked = with_variant(setup_.fleet, least, task.place ? task.plan.variant : "");
    const bool has_run = task.home || task.has_settled_variant;
    const bool may_lower_rate = (has_run || task.was_admitted || task.task.max_loss) && can_lower_rate(least, setup_.fleet);
    if (task.place) asked.rate_hz *= task.rate_share;
    // What it could do at any rate.
    if (may_lower_rate) least.rate_hz /= kRateSteps;
    // Reasons name their task, so only the absence of one holds for a whole kind.
    bool& is_known = is_possible[{kind_of(least), least.min_accuracy}];
    if (const auto stop = is_known ? std::nullopt : what_stops(setup_.fleet, now.fleet, setup_.profiles, now.outage, least)) {
      task.state = stop->is_outage ? TaskState::kDown : TaskState::kRefused;
      task.why = stop->error.message;
      if (least.min_accuracy != task.task.min_accuracy)
        task.why += "; the node that reads its camera is too old to run variants: update it";
      task.why_code = stop->error.code;
      task.lacks_capacity = needs_more_servers(now.fleet, setup_.profiles, least);
      task.plan.admitted = false;
      task.place.reset();
      advance(task);
      continue;
    }
    is_known = true;
    now.tasks.push_back(t);
    now.fleet.tasks.push_back(std::move(asked));
    if (task.place) now.fleet.tasks.back().tiled = task.plan.tiled;
    const bool has_routes = task.place && !task.plan.tiled;
    now.history.push_back({.current = has_routes ? std::optional(task.plan.routes) : std::nullopt,
                           .home = task.home,
                           .is_provisional = has_routes && !has_run && loss_of(setup_.fleet, now.outage, task.task).empty(),
                           .was_down = task.state == TaskState::kDown && !task.place,
                           .tile_nodes = task.tile_nodes,
                           .full_rate_hz = task.task.rate_hz,
                           .may_lower_rate = may_lower_rate});
  }
  return now;
}

Status Coordinator::first_plan() {
  (void)look();
  (void)follow_site(false);
  Reachable now = reachable();
  // With nothing but impossible tasks there is nothing to supervise.
  const auto is_impossible = [](const auto& task) {
    return !task->removed && task->state == TaskState::kRefused && !task->task.max_loss;
  };
  const bool awaits_server = std::ranges::any_of(setup_.pending_profiles, &PendingProfiles::has_deferred_upload);
  if (!setup_.leadership && !awaits_server && !tasks_.empty() && std::ranges::all_of(tasks_, is_impossible))
    return Error{tasks_.front()->why_code, tasks_.front()->why};
  if (!now.tasks.empty()) {
    TIDELINE_CHECK_OK(check_profiles(now.fleet, setup_.profiles));
    TIDELINE_TRY(Replanned first,
                 first_plan_of(now.fleet, setup_.profiles, now.history, setup_.readmit, quick_search(), setup_.plan));
    // Nodes may hear from us now, and must know us again. On a full disk the fleet starts all the same, and status says so.
    (void)save();
    adopt_plan(now, std::move(first));
  }
  has_plan_ = true;
  (void)save();
  return {};
}

void Coordinator::reconcile(const ReadmitLimits& limits) {
  Reachable now = reachable();
  if (auto next = replan(now.fleet, setup_.profiles, now.history, limits, quick_search())) {
    adopt_plan(now, std::move(*next));
  } else {
    log(LogLevel::kWarning, next.error().message);
    plan_ = {};
    is_plan_due_ = true;
  }
}

void Coordinator::adopt_plan(Reachable& now, Replanned next) {
  now.fleet = std::move(next.fleet);
  // The plan has a new reason for each task that it leaves out.
  for (std::size_t e = 0; e < now.tasks.size(); ++e)
    if (!next.plan.tasks[e].admitted) tasks_[now.tasks[e]]->why.clear();
  apply(now, next.plan);
  is_plan_due_ = false;
}

void Coordinator::apply(const Reachable& now, const FleetPlan& plan) {
  const auto cluster = std::make_shared<const Cluster>(now.fleet.cluster);
  std::vector<std::pair<double, Task*>> steps;
  for (std::size_t e = 0; e < now.tasks.size(); ++e) {
    Task& task = *tasks_[now.tasks[e]];
    const FleetTask& asked = now.fleet.tasks[e];
    const std::string loss = loss_of(setup_.fleet, now.outage, asked);
    task.plan = plan.tasks[e];
    task.lacks_capacity = !task.plan.admitted;
    if (!plan.tasks[e].admitted) {
      if (task.why.empty() || task.place) task.why = plan.tasks[e].why;
      task.state = TaskState::kRefused;
      if (!loss.empty()) {
        task.state = TaskState::kDown;
        task.why = loss_and(setup_.fleet, now.outage, asked, plan.tasks[e].why);
      }
      task.place.reset();
      task.tile_nodes.clear();
      advance(task);
      continue;
    }
    const std::optional<TiledPlacement>& tiled = plan.tasks[e].tiled;
    task.rate_share = setup_.trial ? 1 : asked.rate_hz / task.task.rate_hz;
    Place place = tiled ? tiled_place(asked, *tiled, cluster) : routed_place(task, now, plan, e, cluster);
    if (!tiled && (task.rate_share < 1 || !loss.empty())) keep_routes_as_standbys(task, place);
    set_contracts(task, task.rate_share, place);
    task.rate_note = task.rate_share < 1
                         ? fmt::format("its guaranteed rate is lowered from {:.3g}/s to {:.3g}/s: {}", task.task.rate_hz,
                                       asked.rate_hz, loss.empty() ? "the full rate no longer fits" : loss)
                         : "";
    task.variant_note =
        task.plan.variant.empty() || asked.max_loss
            ? ""
            : fmt::format("it runs the variant '{}', with an accuracy of {}: {}", task.plan.variant,
                          now.fleet.models[asked.model].accuracy, loss.empty() ? "the full model does not fit" : loss);
    task.tile_nodes.clear();
    if (tiled) {
      task.tile_nodes = tiled->tiling.nodes;
      if (const Status watched = watch_tile_nodes(asked); !watched) log(LogLevel::kWarning, watched.error().message);
    }
    task.was_admitted = true;
    // Otherwise it is not where it belongs.
    if (loss.empty() && task.rate_share >= 1) {
      task.has_settled_variant = !task.plan.variant.empty();
      task.home = tiled || task.has_settled_variant ? std::nullopt : std::optional(plan.tasks[e].routes);
    }
    steps.emplace_back(sum_of(place.ways) - (task.runner && !task.deployment ? sum_of(task.runner->ways()) : 0), &task);
    // A runner that cannot follow the plan holds shares that others need. Their retries plan again, and must not extend its time.
    if (!task.runner || task.nodes != place.nodes) task.failing_since.reset();
    task.nodes = place.nodes;
    task.place = std::move(place);
    task.interim.reset();
    follow_upload(task);
  }
  // Those that give some back go first.
  std::stable_sort(steps.begin(), steps.end(), [](const auto& a, const auto& b) { return a.first < b.first; });
  for (const auto& [more, task] : steps) {
    // What an earlier plan had no room for may fit into this one.
    task->again = {};
    advance(*task);
  }
  plan_ = plan;
  compare_at_ = std::min(compare_at_, setup_.clock->now() + std::chrono::duration_cast<Nanos>(setup_.switch_interval));
}

}  // namespace tideline::fleet
