#include "control/coordinator/status/make_view.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "control/coordinator/planning/unavailable_nodes.h"
#include "core/base/guard.h"
#include "core/platform/wall_time.h"
#include "net/client/uploads.h"
#include "planning/fleet/power_budget.h"
#include "planning/fleet/site.h"
#include "planning/fleet/task_routes.h"
#include "planning/fleet/task_variants.h"
#include "runtime/deploy/first_stage.h"

namespace tideline::fleet {
namespace {

void add_upload_notes(const FleetParts& parts, const ManagedTask& task, TaskView& view) {
  std::set<std::size_t> awaited(task.task.avoided.begin(), task.task.avoided.end());
  if (task.run.is_moving()) awaited.insert(task.assigned.nodes.begin(), task.assigned.nodes.end());
  for (const std::size_t node : awaited)
    std::ranges::move(parts.transport.shared<Uploads>().progress(parts.wanted.node_name(node)), std::back_inserter(view.notes));
}

void add_monthly_note(const FleetParts& parts, const ManagedTask& task, TaskView& view) {
  if (!task.assigned.place) return;
  for (const TaskRoute& route : task.assigned.plan.routes) {
    if (!parts.data_budget.holds(route.gateway, route.server)) continue;
    const auto avoids_link = [&](const TaskRunner::SourcePlan& way) {
      return way.source == route.source && !parts.data_budget.holds(way.path.gateway, way.path.server);
    };
    view.notes.emplace_back(
        std::ranges::any_of(task.assigned.place->ways, avoids_link)
            ? "its frames stay off the uplink for now, to keep the monthly budget"
            : "it has no results for now: the monthly budget holds the uplink, and its gateway cannot run it");
    return;
  }
}

void add_budget(const FleetParts& parts, const ManagedTask& task, TaskView& view) {
  const BudgetKeeper& keeper = parts.budgets.keeper();
  const LossyOptions& lossy = task.task.lossy;
  const auto check = task.task.max_loss ? keeper.check_of(lossy.folder) : nullptr;
  if (!check) return;
  const std::optional<Place>& place = task.assigned.place;
  const std::vector<MeasuredAgreement> measured = check->measured();
  std::set<std::string> options;
  if (place)
    for (const TaskRunner::SourcePlan& way : place->ways)
      if (way.terms.share > 0) options.insert(option_name(way.plan));
  const auto is_exact_here = [](const TaskRunner::SourcePlan& way) {
    return way.terms.share > 0 && way.plan.route.size() == 1 && way.plan.variant.empty();
  };
  if (const auto stage = check->first_stage(); stage && place && std::ranges::any_of(place->ways, is_exact_here))
    options.insert(stage->option.variant);
  std::vector<std::string> clauses;
  if (const TaskPlacement& routes = task.assigned.plan.routes; place && routes.size() > 1) {
    std::vector<std::string> shares;
    for (const TaskRoute& route : routes)
      shares.push_back(fmt::format("{:.0f} % to {}", 100 / spacing_of(routes, route), parts.wanted.node_name(route.server)));
    clauses.push_back(fmt::format("frames are divided, {}", fmt::join(shares, " and ")));
  }
  for (const std::string& option : options) {
    if (const auto found = std::ranges::find(measured, option, &MeasuredAgreement::option); found != measured.end())
      clauses.push_back(view.agreement.emplace_back(*found).report());
    else if (const bool follows = check->may_follow(option); follows || !option.empty())
      clauses.push_back(fmt::format("the agreement of {} is not yet measured", follows ? following_name(option) : option));
    else
      clauses.emplace_back(options.size() == 1 ? "the original model runs" : "the original model gives some results");
  }
  for (const std::string& option : check->withdrawn()) clauses.push_back(option + " is withdrawn");
  if (std::string progress = keeper.progress_of(lossy.folder); !progress.empty())
    clauses.push_back(std::move(progress));
  else if (lossy.fitted_ms != 0 && lossy.options.empty() && !lossy.first_stage)
    clauses.emplace_back(std::ranges::any_of(lossy.following, &FollowingOption::is_within_budget)
                             ? "only following is within the budget"
                             : "no lossy option is within the budget");
  if (!clauses.empty())
    view.notes.push_back(fmt::format("max_loss {:g}%: {}", 100 * *task.task.max_loss, fmt::join(clauses, "; ")));
}

void add_routes(const FleetParts& parts, const ManagedTask& managed, TaskView& view) {
  const WantedFleet& wanted = parts.wanted;
  const Fleet& fleet = wanted.fleet();
  const FleetProfiles& profiles = parts.costs.profiles();
  const FleetTask& task = managed.task;
  const TaskPlacement& routes = managed.assigned.plan.routes;
  for (const TaskRoute& route : routes) {
    const std::size_t source = task.sources[route.source].node;
    // Replicas name a common gateway once.
    if (task.sources.size() > 1 || view.gateways.empty() || view.gateways.back() != wanted.node_name(route.gateway))
      view.gateways.push_back(wanted.node_name(route.gateway));
    const FleetTask own = on_route(fleet, as_planned(fleet, managed), route);
    view.routes.push_back({.source = wanted.node_name(source),
                           .gateway = wanted.node_name(route.gateway),
                           .server = wanted.node_name(route.server),
                           .cut = cut_name(*profiles.of[own.model][route.server], route.blocks),
                           .rate_hz = managed.assigned.rate_share * rate_on(task, routes, route),
                           .variant = route.variant,
                           .blocks = route.blocks});
    if (const auto path = path_of(fleet.cluster, own, route))
      view.routes.back().codec = crossing_of(fleet, profiles, own, *path, route.blocks).codec;
    const std::size_t before_last = route.server != route.gateway ? route.gateway : source;
    if (task.frames.is_on_node() && !task.node && before_last != route.server &&
        fleet.cluster.nodes[before_last].tier != Tier::kDevice && has_power_budget(fleet, before_last))
      view.notes.push_back(
          fmt::format("it has no fall-back plan, because node '{}' has a `power_budget`", wanted.node_name(before_last)));
  }
}

void add_plan(const FleetParts& parts, const ManagedTask& task, TaskView& view) {
  const TaskAssignment& assigned = task.assigned;
  view.rate_share = task.present_rate_share();
  if (view.rate_share < assigned.rate_share - 1e-9)
    view.notes.push_back(fmt::format("its guaranteed rate is {:.3g}/s until {}", view.rate_share * task.task.rate_hz,
                                     task.run.awaits_upload() ? "the uploads have ended" : "its new plan is installed"));
  if (!assigned.rate_note.empty()) view.notes.push_back(assigned.rate_note);
  if (!assigned.variant_note.empty()) view.notes.push_back(assigned.variant_note);
  view.cut = assigned.plan.cut;
  view.variant = assigned.plan.first_variant();
  for (const std::size_t node : assigned.plan.nodes) view.nodes.push_back(parts.wanted.node_name(node));
  if (assigned.plan.tiled) {
    view.tiles = tiles_word(*assigned.plan.tiled);
    view.gateways = {parts.wanted.node_name(task.task.sources.front().node)};
  }
  add_routes(parts, task, view);
}

void add_slowdown(const FleetParts& parts, const ManagedTask& task, TaskView& view) {
  if (!task.assigned.place || task.run.runs_locally()) return;
  SlowNodes::Effect effect =
      task.assigned.is_unreserved ? SlowNodes::Effect{.share = 0} : parts.speed.slow_nodes().effect_on(parts.speed.facts(), task);
  // That estimate knows neither other sites nor the phases of cameras, so a clearly lower count overrules it.
  constexpr double kCountMargin = 0.85;
  const double achieved = effect.causes.empty() ? 1 : achieved_share(task, parts.clock.now()).value_or(1);
  if (achieved < kCountMargin * effect.share * view.rate_share) effect.share = achieved / view.rate_share;
  const double planned_hz = view.rate_share * task.task.rate_hz;
  view.rate_share *= effect.share;
  for (RouteView& route : view.routes) route.rate_hz *= effect.share;
  if (effect.share < 1) view.bound.reset();
  if (effect.causes.empty()) return;
  const std::string causes = fmt::format("{}", fmt::join(effect.causes, "; "));
  if (effect.share < 1) std::erase(view.notes, task.assigned.rate_note);
  if (effect.share < 1)
    view.notes.push_back(fmt::format("its guaranteed rate is lowered from {:.3g}/s to {:.3g}/s: {}", task.task.rate_hz,
                                     effect.share * planned_hz, causes));
  else if (task.assigned.rate_note.empty())
    view.notes.push_back(causes);
}

// Replaces the plan's routes with those that the runner has and that respond.
void show_deployed_routes(const FleetParts& parts, const ManagedTask& task, TaskView& view) {
  const WantedFleet& wanted = parts.wanted;
  const std::vector<RouteView> planned = std::exchange(view.routes, {});
  for (const TaskRunner::SourcePlan& way : task.run.deployed.ways) {
    const bool is_standby = way.terms.share <= 0 && !task.run.runs_locally();
    if (way.plan.tiling || task.task.parties || is_standby || crosses_outage(parts.health.seen(), way.path.nodes())) continue;
    RouteView route{.source = wanted.node_name(way.path.source),
                    .gateway = wanted.node_name(way.path.gateway),
                    .server = wanted.node_name(way.path.server),
                    .cut = {},
                    .rate_hz = way.contract.guaranteed_hz,
                    .variant = way.plan.variant};
    const Profile* const profile = parts.costs.profiles().of[task.task.model][way.path.server];
    if (profile != nullptr && (route.variant.empty() || !way.is_offloaded()))
      route.cut = cut_name(*profile, way.is_offloaded() ? way.plan.segments.back().first_block
                                                        : static_cast<std::uint32_t>(profile->blocks.size()));
    const auto same = std::ranges::find_if(planned, [&](const RouteView& other) {
      return other.source == route.source && other.gateway == route.gateway && other.server == route.server &&
             (route.cut.empty() || other.cut == route.cut);
    });
    view.routes.push_back(same != planned.end() ? *same : route);
  }
}

// Caps the guarantee at the gateways' capacity. The local routes of a task that drops nothing state its full rate.
void limit_to_gateways(const ManagedTask& task, TaskView& view) {
  double share = view.rate_share;
  for (const TaskRunner::SourcePlan& way : task.run.deployed.ways) {
    const double cores = task.task.rate_hz * task.task.sources[way.source].share * way.terms.engine_time.count() / 1e3;
    if (cores > 0) share = std::min(share, way.terms.workers / cores);
  }
  if (share >= view.rate_share) return;
  for (RouteView& route : view.routes) route.rate_hz *= share / view.rate_share;
  view.rate_share = share;
}

// A task that does not run its plan yet shows where it does run. If that may last, it has no latency bound.
void add_transition(const FleetParts& parts, const ManagedTask& task, TaskView& view) {
  const TaskRun& run = task.run;
  if (run.life.phase == lifecycle::Phase::kRunning && !run.runs_locally()) return;
  if (run.life.failing_since && run.failure.code != ErrorCode::kCancelled)
    view.notes.push_back("its new plan could not be deployed yet; any results come from the previous one: " +
                         printable(run.failure.message, kLogLineBytesMax));
  else if (run.runs_locally() || run.awaits_upload())
    view.notes.push_back(fmt::format("it {} until {} {}", run.runs_locally() ? "runs on its gateway" : "keeps its previous plan",
                                     run.awaits_upload() ? "the model has reached" : "its plan is installed on",
                                     fmt::join(view.nodes, ", ")));
  if (run.life.failing_since || run.runs_locally() || run.awaits_upload()) view.bound.reset();
  view.nodes.clear();
  for (const std::size_t node : run.computing_nodes) view.nodes.push_back(parts.wanted.node_name(node));
  if (run.runs_locally()) view.nodes = view.gateways;
  show_deployed_routes(parts, task, view);
  if (run.runs_locally()) limit_to_gateways(task, view);
  if (!view.routes.empty() && !view.routes.front().cut.empty()) view.cut = view.routes.front().cut;
}

std::string end_text(const FleetModel& model, const FleetTask& task, const FrameCounts& frames) {
  if (frames.readings) return frames.why.empty() ? fmt::format("its file has ended after {} windows", frames.read) : frames.why;
  const bool is_sound = model.features.has(Feature::kSound);
  const std::string_view file = is_sound ? "its recording" : "its video";
  return fmt::format("{} has ended after {} {}{}{}", task.frames.kind == FrameOrigin::Kind::kModel ? "standard input" : file,
                     frames.read, is_sound ? "windows" : "frames", frames.why.empty() ? "" : ": ", frames.why);
}

// A task that is deployed may still give no results, because of its source or because its requests fail.
void add_source_state(const Fleet& fleet, const ManagedTask& task, SteadyTime now, TaskView& view) {
  const std::optional<FrameCounts>& frames = view.frames;
  if (frames && frames->ended) {
    view.state = TaskState::kEnded;
    view.why = end_text(fleet.models[task.task.model], task.task, *frames);
  } else if (frames && frames->is_away) {
    view.state = TaskState::kAway;
    view.why =
        fmt::format("no {} since {}: {}", frames->readings ? "readings" : "frames", time_text(frames->away_since), frames->why);
  } else if (auto why = task.io.tally->failing(task.task.deadline, now)) {
    view.state = TaskState::kFailing;
    view.why = std::move(*why);
  } else if (frames && !task.task.devices.empty()) {
    // It names the devices that are missing.
    view.why = frames->why;
  }
}

void add_counters(const ManagedTask& task, SteadyTime now, TaskView& view) {
  const TaskTally& tally = *task.io.tally;
  view.recent = tally.recent(now);
  view.last_failure = tally.last_failure();
  view.frames = task.io.frame_counts();
  view.totals = tally.totals();
  view.achieved_hz = tally.achieved_hz(now);
  if (const auto last = tally.last_result()) view.since_result = std::max<Nanos>(Nanos(0), now - *last);
}

TaskView unfit_view(const UnfitTask& task, std::size_t position) {
  const auto spec = nlohmann::json::parse(task.stored.spec, nullptr, false);
  TaskView view{.submitted = true, .state = TaskState::kDown, .why = task.why, .stored = position};
  view.task.name = task.stored.name;
  if (spec.is_object() && spec.contains("model") && spec["model"].is_string()) view.model = spec["model"];
  return view;
}

std::vector<CertificateView> certificates_of(const trust::Identity& own, const Cluster& cluster, const NodeWatch& watch) {
  std::vector<CertificateView> certificates{{"", own.not_after, trust::expires_soon(own.not_after, own)}};
  for (std::size_t node = 0; node < cluster.nodes.size(); ++node) {
    const auto status = watch.status(node);
    if (!status || status->certificate_expiry_unix_s == 0 || is_removed_node(cluster.nodes[node])) continue;
    const trust::WallTime expiry(std::chrono::seconds(static_cast<std::int64_t>(status->certificate_expiry_unix_s)));
    certificates.push_back({cluster.nodes[node].name, expiry, trust::expires_soon(expiry, own)});
  }
  std::ranges::stable_sort(certificates, {}, &CertificateView::expiry);
  return certificates;
}

void add_tasks(const FleetParts& parts, FleetView& fleet) {
  const SteadyTime now = parts.clock.now();
  const ManagedTasks& tasks = parts.wanted.tasks();
  for (std::size_t position = 0; position < tasks.size(); ++position) {
    const ManagedTask& task = *tasks[position];
    if (task.is_removed) continue;
    TaskView& view = fleet.tasks.emplace_back(make_view(parts, task));
    view.stored = position;
    const bool works = view.state == TaskState::kRunning || view.state == TaskState::kEnded || task.run.predecessor;
    view.outage = task.io.tally->note_outage(parts.status.has_started() && !works, now);
  }
  std::size_t position = tasks.size();
  for (const UnfitTask& task : parts.wanted.unfit_tasks()) fleet.tasks.push_back(unfit_view(task, position++));
}

}  // namespace

TaskView make_view(const FleetParts& parts, const ManagedTask& task) {
  const SteadyTime now = parts.clock.now();
  TaskView view{.task = task.task,
                .model = parts.wanted.fleet().models[task.task.model].name,
                .submitted = !task.spec.empty(),
                .state = task.state(),
                .why = task.run.life.cause.message,
                .is_starting = task.is_starting(),
                .predicted = task.assigned.plan.predicted,
                .bound = task.assigned.plan.bound,
                .lacks_capacity = task.assigned.lacks_capacity};
  view.model_hash = parts.wanted.model_of(task.task)->inputs.loaded->version.hash;
  add_counters(task, now, view);
  if (const auto& runner = task.run.runner) {
    view.gates = runner->gates();
    view.notes = runner->notes();
    view.retries = runner->traffic().retries;
    view.hedges = runner->traffic().hedges;
    view.stealing = runner->steal_counts();
  }
  if (view.frames && !view.frames->spool_error.empty())
    view.notes.push_back("its input cannot be stored: " + view.frames->spool_error);
  add_upload_notes(parts, task, view);
  add_monthly_note(parts, task, view);
  add_budget(parts, task, view);
  if (view.state != TaskState::kRunning) return view;
  add_plan(parts, task, view);
  std::ranges::move(unavailable_notes(parts.wanted.fleet(), parts.costs, task), std::back_inserter(view.notes));
  add_transition(parts, task, view);
  add_slowdown(parts, task, view);
  add_source_state(parts.wanted.fleet(), task, now, view);
  return view;
}

std::shared_ptr<const FleetView> make_view(const FleetParts& parts) {
  const CoordinatorSetup& setup = parts.wanted.setup();
  const CostSnapshot costs = parts.costs.snapshot();
  const FleetPlan& plan = parts.planner.plan();
  const auto view = std::make_shared<FleetView>();
  view->clock = setup.clock;
  view->site = costs.site;
  view->profiles = costs.profiles;
  view->files = setup.files;
  add_tasks(parts, *view);
  view->silent = parts.health.silent_nodes();
  for (std::size_t model = 0; model < setup.fleet.models.size(); ++model)
    for (std::size_t node = 0; node < setup.fleet.cluster.nodes.size(); ++node)
      if (const Profile* profile = costs.profiles->of[model][node]; profile != nullptr && profile->is_short)
        view->short_profiles.push_back({setup.fleet.models[model].name, parts.wanted.node_name(node)});
  view->policy = plan.policy.empty() ? setup.plan.policy : plan.policy;
  view->power = plan.power;
  view->monthly = parts.data_budget.use();
  for (const auto& [node, pace] : parts.transport.shared<Uploads>().paces())
    view->uploads.push_back({node, pace.left, pace.bytes_per_s});
  view->resources = plan.resources;
  for (const FleetResource& resource : plan.resources)
    view->node_status.push_back(resource.is_link ? std::nullopt : parts.health.probes().status(resource.index));
  view->switches = parts.planner.switches().latest();
  view->switch_count = parts.planner.switches().count();
  if (setup.credentials) {
    view->standing = setup.credentials->standing();
    view->certificates = certificates_of(view->standing->identity, setup.fleet.cluster, parts.health.probes());
  }
  view->dashboard = setup.dashboard;
  view->open_to = to_strings(setup.http.open_to);
  view->stored = parts.state.snapshot();
  view->at_start = parts.state.at_start();
  view->state_error = parts.state.error();
  view->sinks = parts.state.sinks();
  view->internal_errors = exception_count();
  return view;
}

std::shared_ptr<const FleetView> refresh_view(const FleetParts& parts, const FleetView& last) {
  const SteadyTime now = parts.clock.now();
  const auto fleet = std::make_shared<FleetView>(last);
  const auto stored = std::make_shared<StoredFleet>(*last.stored);
  fleet->sinks = parts.state.update_totals(*stored);
  std::map<std::string_view, const ManagedTask*> tasks;
  for (const auto& task : parts.wanted.tasks())
    if (!task->is_removed) tasks[task->task.name] = task.get();
  for (TaskView& view : fleet->tasks) {
    const auto found = tasks.find(view.task.name);
    if (found == tasks.end() || view.stored >= stored->tasks.size()) continue;
    const ManagedTask& task = *found->second;
    stored->tasks[view.stored].counters = task.io.tally->counters();
    add_counters(task, now, view);
    if (view.state == TaskState::kRunning) add_source_state(parts.wanted.fleet(), task, now, view);
  }
  fleet->stored = stored;
  fleet->silent = parts.health.silent_nodes();
  // A reload in progress may have added nodes.
  const Cluster& cluster = last.site->cluster;
  std::erase_if(fleet->silent, [&](const SilentNode& node) { return node_index(cluster, node.name) == cluster.nodes.size(); });
  return fleet;
}

}  // namespace tideline::fleet
