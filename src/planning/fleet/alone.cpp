#include "planning/fleet/alone.h"

#include <algorithm>
#include <map>
#include <set>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "planning/fleet/readmit.h"
#include "planning/fleet/site.h"
#include "planning/fleet/task_routes.h"
#include "planning/fleet/task_variants.h"
#include "planning/fleet/tile_admission.h"

namespace tideline::fleet {
namespace {

template <class... Values>
Error impossible(fmt::format_string<Values...> text, Values&&... values) {
  return {ErrorCode::kInfeasible, fmt::format(text, std::forward<Values>(values)...)};
}

// The best that the routes of one source offer.
struct BestRoutes {
  std::optional<TaskRoute> fastest;  // nothing: no route has the memory
  Millis latency{0};
  std::map<std::size_t, double> rates_hz;  // the highest of the routes that end at a node and meet the deadline
  std::vector<std::string> nodes;          // that could compute
};

Result<BestRoutes> best_routes(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, std::size_t source) {
  BestRoutes best;
  std::set<TaskRoute> tried;
  const auto busy_ms = [&](std::size_t node, std::uint32_t first, std::uint32_t last) {
    if (first == last) return 0.0;
    if (const std::string& name = fleet.cluster.nodes[node].name; std::ranges::find(best.nodes, name) == best.nodes.end())
      best.nodes.push_back(name);
    return run_ms(fleet, profiles, task, node, first, last) / workers_of(fleet, profiles, node);
  };
  for (const SitePath& path : measured_paths_of(fleet, profiles, task, source)) {
    const std::uint32_t count = block_count(profiles, task, path);
    // From the gateway to the server, which is the order of the names in messages.
    for (std::uint32_t k = count + 1; k-- > task.keep_on_source;) {
      const auto route = route_on(profiles, task, source, path, k, count);
      if (!route || !tried.insert(*route).second) continue;
      const double gateway_ms = busy_ms(route->gateway, 0, route->blocks);
      const double slowest = std::max({gateway_ms, busy_ms(route->server, route->blocks, count), 1e-9});
      const auto time = alone(fleet, profiles, task, *route);
      if (!time && time.error().code != ErrorCode::kInfeasible) return time.error();
      if (!time) continue;  // no memory for it
      if (!best.fastest || *time <= best.latency) std::tie(best.fastest, best.latency) = std::pair(*route, *time);
      if (*time > task.time_left()) continue;
      best.rates_hz[route->server] = std::max(best.rates_hz[route->server], kMsPerSecond / slowest);
    }
  }
  return best;
}

std::string describe_route(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, const TaskRoute& route) {
  const std::string& server = fleet.cluster.nodes[route.server].name;
  if (route.blocks == 0 || route.server == route.gateway) return "on " + server;
  return fmt::format("split after {} between {} and {}", cut_name(*profiles.of[task.model][route.server], route.blocks),
                     fleet.cluster.nodes[route.gateway].name, server);
}

// The highest rate below `too_high_hz` at which a task with one source is admitted alone, to about 1 %; 0: none was found.
double admitted_rate_hz(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, double too_high_hz) {
  constexpr int kBisections = 7;
  Fleet alone{.cluster = fleet.cluster,
              .models = fleet.models,
              .tasks = {task},
              .periodic = fleet.periodic,
              .down = fleet.down,
              .profile_margin = fleet.profile_margin,
              .power_budget_w = fleet.power_budget_w};
  alone.tasks.front().allows_tiles = false;
  FleetPlanOptions options;
  options.explains_refusals = false;
  double fits_hz = 0;
  for (int step = 0; step < kBisections; ++step) {
    // As it is printed.
    const double rate_hz = alone.tasks.front().rate_hz = std::stod(fmt::format("{:.3g}", (fits_hz + too_high_hz) / 2));
    if (rate_hz <= fits_hz || rate_hz >= too_high_hz) break;
    const auto tried = readmit(alone, profiles, {std::nullopt}, 0, {.may_tile = false}, options);
    (tried && tried->admitted ? fits_hz : too_high_hz) = rate_hz;
  }
  return fits_hz;
}

bool has_tiles_without_budgets(Fleet fleet, const FleetProfiles& profiles, const FleetTask& task) {
  fleet.power_budget_w.clear();
  return find_tiles_alone(fleet, profiles, task).has_value();
}

// Empty unless a node might meet the deadline with all its cores, and its profile cannot tell.
std::string cores_advice(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, std::size_t node,
                         Millis latency) {
  const Profile* const profile = profiles.of_task(task)[node];
  if (profile == nullptr || profile->threads > 1 || (profile->speeds && !profile->speeds->is_provisional) ||
      latency / workers_of(fleet, profiles, node) > task.time_left())
    return {};
  return fmt::format(
      "; if node '{}' can use several cores for a request, measure it again while it is idle: delete its "
      "*.profile.json in CLUSTER_FILE.profiles",
      fleet.cluster.nodes[node].name);
}

// `limit_hz`: set to what the nodes can compute, if the rate is what is impossible.
Status check_source(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, std::size_t source,
                    double& limit_hz) {
  TIDELINE_TRY(const BestRoutes best, best_routes(fleet, profiles, task, source));
  const std::string& model = fleet.models[task.model].name;
  if (best.nodes.empty() && !task.allowed_cuts.empty())
    return impossible("task '{}': none of its `allowed_cuts` is possible with its links and `keep_on_source`", task.name);
  if (best.nodes.empty())
    return impossible("task '{}' keeps all blocks at its source (keep_on_source) and is pinned to another node", task.name);
  if (!best.fastest && best.nodes.size() == 1)
    return impossible("task '{}': {} does not have enough memory for model '{}'", task.name, best.nodes.front(), model);
  if (!best.fastest)
    return impossible("task '{}': neither {} has enough memory for any part of model '{}'", task.name,
                      fmt::join(best.nodes, " nor "), model);
  if (task.has_state && best.latency > task.period() && task.period() < task.deadline)
    return impossible(
        "task '{}' has a request every {}, and each needs the state from the previous one, but its fastest placement takes {} "
        "(model '{}' {}): use a longer `hop` or a nearer node{}",
        task.name, format_millis(task.period()), format_millis(best.latency), model,
        describe_route(fleet, profiles, task, *best.fastest),
        task.window_hz > 0 ? "" : "; if it has several sensors, state their `rate` in the input section of model.yaml");
  if (best.latency > task.time_left())
    return impossible(
        "task '{}' has a deadline of {}, but even without other tasks its fastest placement takes {} (model '{}' {}): give it a "
        "longer deadline{}{}",
        task.name, format_millis(task.deadline), format_millis(best.latency + task.devices_take), model,
        describe_route(fleet, profiles, task, *best.fastest), task.allowed_cuts.empty() ? "" : " or more `allowed_cuts`",
        cores_advice(fleet, profiles, task, best.fastest->server, best.latency));
  double single_hz = 0, together_hz = 0;
  for (const auto& [node, rate_hz] : best.rates_hz) single_hz = std::max(single_hz, rate_hz);
  // No replicas carry more than all of these nodes do with the whole model, or in the best split.
  for (const auto& [node, rate_hz] : best.rates_hz) {
    const auto count = static_cast<std::uint32_t>(profiles.of[task.model][node]->blocks.size());
    const double whole_ms = run_ms(fleet, profiles, task, node, kept_blocks(profiles, task), count);
    together_hz += kMsPerSecond * workers_of(fleet, profiles, node) / std::max(whole_ms, 1e-9);
  }
  const std::string conflict = replicas_conflict(task);
  const double most_hz = conflict.empty() ? std::max(single_hz, together_hz) : single_hz;
  const double rate_hz = task.rate_hz * task.sources[source].share;
  if (rate_hz <= most_hz) return {};
  limit_hz = most_hz;
  return impossible(
      "task '{}' needs {:.6g} requests per second, but {} can run model '{}' at most {:.4g} times per second: lower its rate or "
      "use a smaller model{}",
      task.name, rate_hz, fmt::join(best.nodes, " and "), model, most_hz,
      conflict.empty() || rate_hz > together_hz ? "" : "; it cannot have replicas: " + conflict);
}

// One of them has to pass. The error is that of the task's own model.
Status check_route_models(const Fleet& fleet, const FleetProfiles& profiles, FleetTask task, std::size_t source,
                          double& limit_hz) {
  Status own = check_source(fleet, profiles, task, source, limit_hz);
  const std::vector<std::size_t> models = route_models_of(fleet, profiles, task);
  for (std::size_t i = 1; i < models.size() && !own; ++i) {
    task.model = models[i];
    if (double unused = 0; check_source(fleet, profiles, task, source, unused)) {
      limit_hz = 0;
      return {};
    }
  }
  return own;
}

}  // namespace

Status check_alone(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task) {
  TIDELINE_CHECK_OK(check_profiles(fleet, profiles, task));
  const std::uint32_t count = block_count(profiles, task, measured_paths_of(fleet, profiles, task, 0).front());
  if (task.keep_on_source > count)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("task '{}' keeps {} blocks at its source (keep_on_source), and model '{}' has {}", task.name,
                             task.keep_on_source, fleet.models[task.model].name, count)};
  for (const std::uint32_t blocks : task.allowed_cuts)
    if (blocks > count && blocks != kAllBlocks)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("task '{}' has {} among its `allowed_cuts`, but model '{}' has {} blocks", task.name, blocks,
                               fleet.models[task.model].name, count)};
  Status cut;
  double limit_hz = 0;
  const auto with_rate = [&]() -> Status {
    const double fits_hz = limit_hz > 0 && task.sources.size() == 1 ? admitted_rate_hz(fleet, profiles, task, limit_hz) : 0;
    if (fits_hz <= 0) return cut;
    return Error{cut.error().code,
                 fmt::format("{}; alone it meets its deadline at up to {:.3g}/s", cut.error().message, fits_hz)};
  };
  for (std::size_t i = 0; i < task.sources.size() && cut && task.may_cut(); ++i)
    cut = check_route_models(fleet, profiles, task, i, limit_hz);
  if (task.may_cut() && (cut || cut.error().code != ErrorCode::kInfeasible || !may_tile(fleet, profiles, task)))
    return with_rate();
  const auto tiled = find_tiles_alone(fleet, profiles, task);
  if (tiled) return {};
  if (task.may_cut() && !fleet.power_budget_w.empty() && has_tiles_without_budgets(fleet, profiles, task))
    cut = Error{cut.error().code, cut.error().message + "; tiles would fit, but cannot use nodes with a `power_budget`"};
  if (task.may_cut()) return with_rate();
  return impossible("task '{}' cannot run {} even without other tasks: {}", task.name, task.parties ? "privately" : "in tiles",
                    tiled.error().message);
}

Status check_alone(const Fleet& fleet, const FleetProfiles& profiles) {
  std::set<std::pair<TaskKind, std::optional<double>>> checked;
  for (const FleetTask& task : fleet.tasks)
    if (checked.emplace(kind_of(task), task.min_accuracy).second) TIDELINE_CHECK_OK(check_any_model(fleet, profiles, task));
  return {};
}

}  // namespace tideline::fleet
