#include "planning/fleet/interim_plan.h"

#include <algorithm>
#include <map>
#include <utility>

#include "planning/fleet/site.h"
#include "planning/fleet/task_variants.h"

namespace tideline::fleet {
namespace {

constexpr double kInterimCoresMin = 1.0 / 64;
constexpr int kInterimBisections = 8;
// Of the most that fits. The upload costs the gateway some time too.
constexpr double kInterimLoad = 0.85;

struct LocalRun {
  std::size_t model = 0;
  TaskPlacement routes;
};

double gateway_cores(const Fleet& site, const FleetProfiles& profiles, const FleetTask& task, const TaskPlacement& routes) {
  double cores = 0;
  for (const TaskRoute& route : routes)
    cores +=
        rate_on(task, routes, route) * run_ms(site, profiles, on_route(site, task, route), route.gateway, 0, route.blocks) / 1e3;
  return cores;
}

// With `max_loss` of the fastest model; otherwise of the most accurate one that is in time.
std::optional<LocalRun> local_run(const Fleet& site, const FleetProfiles& profiles, FleetTask task, const TaskPlacement& routes) {
  if (task.tiled || !task.devices.empty()) return std::nullopt;
  std::optional<LocalRun> best;
  for (const std::size_t model : models_of(site, profiles, task)) {
    if (!task.max_loss) task.model = model;
    TaskPlacement local;
    for (const TaskRoute& route : routes) {
      const Profile* const profile = profiles.of[model][route.gateway];
      if (profile == nullptr || replicas_of(local, route.source) > 0) continue;
      local.push_back({.source = route.source,
                       .gateway = route.gateway,
                       .server = route.gateway,
                       .blocks = static_cast<std::uint32_t>(profile->blocks.size()),
                       .variant = task.max_loss ? site.models[model].variant : ""});
    }
    const auto is_in_time = [&](const TaskRoute& route) {
      const Result<Estimate> alone = estimate_alone(site, profiles, task, route);
      return alone && alone->latency <= task.deadline;
    };
    if (!is_valid(site, profiles, task, local) || !std::ranges::all_of(local, is_in_time)) continue;
    if (!best || gateway_cores(site, profiles, task, local) < gateway_cores(site, profiles, task, best->routes))
      best = {task.model, std::move(local)};
    if (!task.max_loss) break;
  }
  return best;
}

class InterimPlanning {
 public:
  InterimPlanning(Fleet site, const FleetProfiles& profiles, const std::vector<InterimTask>& tasks, FleetPlanOptions options)
      : site_(std::move(site)), profiles_(profiles), tasks_(tasks), options_(std::move(options)) {
    options_.explains_refusals = false;
    for (const InterimTask& task : tasks) placement_.push_back(task.is_local ? std::nullopt : task.routes);
  }

  std::optional<Replanned> plan() && {
    std::map<std::size_t, std::vector<std::size_t>> by_gateway;
    for (std::size_t j = 0; j < tasks_.size(); ++j)
      if (const auto& routes = tasks_[j].routes) by_gateway[routes->front().gateway].push_back(j);
    for (const auto& [gateway, tasks] : by_gateway) share_gateway(claims_of(tasks));
    std::optional<FleetPlan> plan = present_plan();
    if (!plan) return std::nullopt;
    return Replanned{.fleet = std::move(site_), .plan = std::move(*plan)};
  }

 private:
  // Of a task whose rate may be lowered.
  struct Claim {
    std::size_t task = 0;
    TaskPlacement routes;
    double rate_hz = 0;
    double cores = 0;  // at that rate
  };

  std::optional<FleetPlan> present_plan() const {
    auto plan = plan_as(site_, profiles_, placement_, options_);
    return plan ? std::move(*plan) : std::nullopt;
  }

  std::vector<Claim> claims_of(const std::vector<std::size_t>& on_gateway) {
    std::vector<Claim> claims;
    for (const std::size_t j : on_gateway) {
      FleetTask& task = site_.tasks[j];
      TaskPlacement routes = tasks_[j].routes.value_or(TaskPlacement());
      const auto yields_to = [&](std::size_t other) {
        return tasks_[other].is_local && !tasks_[other].is_new && site_.tasks[other].priority >= task.priority;
      };
      if (tasks_[j].is_local) {
        std::optional<LocalRun> local = local_run(site_, profiles_, task, routes);
        if (!local) continue;
        task.model = local->model;
        routes = std::move(local->routes);
      } else if (!tasks_[j].may_lower_rate || std::ranges::none_of(on_gateway, yields_to)) {
        continue;
      }
      claims.push_back({j, routes, task.rate_hz, gateway_cores(site_, profiles_, task, routes)});
    }
    return claims;
  }

  void limit(const std::vector<Claim>& claims, double cores) {
    for (const Claim& claim : claims)
      site_.tasks[claim.task].rate_hz = claim.rate_hz * (claim.cores <= cores ? 1 : cores / claim.cores);
  }

  // Gives each the same limit on its cores, the highest that fits.
  void raise_rates(const std::vector<Claim>& claims) {
    double fitting = kInterimCoresMin;
    double too_much = std::ranges::max(claims, {}, &Claim::cores).cores;
    limit(claims, too_much);
    if (present_plan()) return;
    for (int step = 0; step < kInterimBisections; ++step) {
      const double cores = (fitting + too_much) / 2;
      limit(claims, cores);
      (present_plan() ? fitting : too_much) = cores;
    }
    limit(claims, kInterimLoad * fitting);
    if (!present_plan()) limit(claims, fitting);
  }

  void share_gateway(const std::vector<Claim>& claims) {
    for (const Claim& claim : claims) placement_[claim.task] = claim.routes;
    if (claims.empty() || present_plan()) return;
    limit(claims, kInterimCoresMin);
    std::map<std::pair<bool, std::int64_t>, std::vector<Claim>, std::greater<>> ranks;
    for (const Claim& claim : claims) {
      const InterimTask& task = tasks_[claim.task];
      ranks[{!task.is_local || !task.is_new, site_.tasks[claim.task].priority}].push_back(claim);
      if (task.is_local) placement_[claim.task].reset();
    }
    for (const auto& [rank, equals] : ranks)
      for (const Claim& claim : equals) {
        if (placement_[claim.task]) continue;
        placement_[claim.task] = claim.routes;
        if (!present_plan()) placement_[claim.task].reset();
      }
    for (const auto& [rank, equals] : ranks) raise_rates(equals);
  }

  Fleet site_;
  const FleetProfiles& profiles_;
  const std::vector<InterimTask>& tasks_;
  FleetPlanOptions options_;
  Placement placement_;
};

}  // namespace

bool can_run_locally(const Fleet& site, const FleetProfiles& profiles, const FleetTask& task, const TaskPlacement& routes) {
  return local_run(site, profiles, task, routes).has_value();
}

std::optional<Replanned> interim_plan(Fleet site, const FleetProfiles& profiles, const std::vector<InterimTask>& tasks,
                                      FleetPlanOptions options) {
  return InterimPlanning(std::move(site), profiles, tasks, std::move(options)).plan();
}

}  // namespace tideline::fleet
