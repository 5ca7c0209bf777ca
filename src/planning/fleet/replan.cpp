#include "planning/fleet/replan.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <map>
#include <numeric>
#include <set>
#include <tuple>
#include <utility>

#include <fmt/format.h>

#include "core/base/hash.h"
#include "planning/fleet/fewer_bytes.h"
#include "planning/fleet/task_routes.h"
#include "planning/fleet/task_variants.h"
#include "planning/fleet/tile_admission.h"
#include "planning/fleet/variant_admission.h"

namespace tideline::fleet {
namespace {

std::optional<TaskPlacement> if_valid(const Fleet& site, const FleetProfiles& profiles, const FleetTask& task,
                                      const std::optional<TaskPlacement>& routes) {
  return routes && !task.tiled && is_valid(site, profiles, task, *routes) ? routes : std::nullopt;
}

// The search for a common rate takes several admissions for each task.
constexpr std::size_t kEqualTasksMax = 32;
// Each is a search of the whole site. The review of the plan finds room for the remaining tasks.
constexpr std::size_t kFailedDeepeningsMax = 2;
// The same for those that succeed, counted in the tasks that they search.
constexpr std::size_t kDeepenedTasksMax = 1000;
constexpr std::size_t kQuickSearchTasksMax = 100;

class Replanning {
 public:
  Replanning(Fleet site, const FleetProfiles& profiles, const std::vector<TaskHistory>& history, const ReadmitLimits& limits,
             const FleetPlanOptions& options)
      : site_(std::move(site)),
        profiles_(profiles),
        history_(history),
        limits_(limits),
        options_(options),
        state_(site_, profiles, options) {
    for (std::size_t j = 0; j < history.size(); ++j)
      homes_.push_back(if_valid(site_, profiles, with_variant(site_, site_.tasks[j], ""), history[j].home));
  }

  // `kept`: running tasks that stay at their lowered rates.
  Result<Replanned> next(const std::set<std::size_t>& kept) {
    release_tiles();
    placement_ = current_placement(site_, profiles_, history_);
    restore_rates(kept);
    restore_models();
    shed_until_it_fits();
    return_home();
    admit_others();
    lower_rates();
    upgrade_variants(site_, profiles_, state_, placement_);
    shed_until_it_fits();
    return finish();
  }

  Result<Replanned> first(const FleetPlanOptions& full) {
    placement_.resize(homes_.size());
    restore_models();
    placement_ = homes_;
    restore_tiles();
    const auto is_placed = [](const auto& routes) { return routes.has_value(); };
    if ((has_tiled_tasks(site_) || std::ranges::any_of(homes_, is_placed)) && state_.fits(placement_)) {
      // Tasks without a home: their node was down, or there was no capacity then.
      if (!std::ranges::all_of(homes_, is_placed)) {
        admit_others();
        lower_rates();
        shed_until_it_fits();
      }
      return finish();
    }
    for (FleetTask& task : site_.tasks) {
      task.tiled.reset();
      task.model = full_model_of(site_, task.model);
    }
    // A running fleet keeps its placement, so its refusals are those of plan_as().
    FleetPlanOptions search = full;
    search.explains_refusals = false;
    TIDELINE_TRY(FleetPlan plan, plan_at_full_rates(search));
    site_ = with_variants(std::move(site_), plan);
    for (std::size_t j = 0; j < site_.tasks.size(); ++j) site_.tasks[j].tiled = plan.tasks[j].tiled;
    placement_ = placement_of(plan);
    lower_rates();
    return finish(std::move(plan));
  }

 private:
  // Tasks that agree in this are admitted or refused alike.
  using Demand = std::tuple<TaskKind, std::int64_t, std::optional<double>>;
  static Demand demand_of(const FleetTask& task) { return {kind_of(task), task.priority, task.min_accuracy}; }

  std::string key_of(std::size_t task) const {
    if (!history_[task].has_slow_server) return equality_key(site_, site_.tasks[task], history_[task].full_rate_hz);
    FleetTask anywhere = site_.tasks[task];
    anywhere.sources.clear();
    return equality_key(site_, anywhere, history_[task].full_rate_hz);
  }

  // Writes the only report. `other`: the plan of another latency model, whose placement need not pass the admission test.
  Result<Replanned> finish(std::optional<FleetPlan> other = {}) {
    (void)move_to_fewer_bytes(site_, profiles_, options_.policy, placement_);
    TIDELINE_TRY(std::optional<FleetPlan> plan, plan_as(site_, profiles_, placement_, options_));
    if (!plan) plan = std::move(other);
    if (!plan) return Error{ErrorCode::kInternal, "no plan holds even without tasks"};
    for (auto& [j, why] : reasons_)
      if (!plan->tasks[j].admitted && !why.empty()) plan->tasks[j].why = std::move(why);
    return Replanned{.fleet = std::move(site_), .plan = std::move(*plan)};
  }

  // plan_fleet() fails for a task that can run only at a lower rate, so it does not get to see those.
  Result<FleetPlan> plan_at_full_rates(const FleetPlanOptions& search) const {
    Fleet possible = site_;
    possible.tasks.clear();
    std::vector<std::size_t> indices;
    for (std::size_t j = 0; j < site_.tasks.size(); ++j) {
      if (history_[j].may_lower_rate && !check_any_model(site_, profiles_, site_.tasks[j])) continue;
      possible.tasks.push_back(site_.tasks[j]);
      indices.push_back(j);
    }
    FleetPlan plan;
    if (!indices.empty()) {
      TIDELINE_TRY(plan, plan_fleet(possible, profiles_, search));
    }
    std::vector<FleetTaskPlan> all(site_.tasks.size());
    for (std::size_t i = 0; i < indices.size(); ++i) all[indices[i]] = std::move(plan.tasks[i]);
    plan.tasks = std::move(all);
    return plan;
  }

  // The least important tasks go first, and of equal ones the last.
  void shed_until_it_fits() {
    std::vector<std::size_t> order = by_falling_priority();
    std::erase_if(order, [&](std::size_t j) { return !placement_[j]; });
    for (; !order.empty() && !state_.fits(placement_); order.pop_back()) placement_[order.back()].reset();
  }

  std::vector<std::size_t> by_falling_priority() const {
    std::vector<std::size_t> order(placement_.size());
    std::iota(order.begin(), order.end(), std::size_t{0});
    std::ranges::stable_sort(order, std::greater<>(), [&](std::size_t j) { return site_.tasks[j].priority; });
    return order;
  }

  // All at once if possible, which takes no search; or at least those that run; or one by one.
  void return_home() {
    for (std::size_t j = 0; j < placement_.size(); ++j)
      if (history_[j].is_provisional) placement_[j].reset();
    for (const bool with_stopped : {true, false}) {
      Placement again = placement_;
      for (std::size_t j = 0; j < again.size(); ++j)
        if (homes_[j] && (again[j] || with_stopped)) again[j] = homes_[j];
      if (!state_.fits(again)) continue;
      placement_ = std::move(again);
      return;
    }
    for (std::size_t j = 0; j < placement_.size(); ++j)
      if (placement_[j]) (void)try_home(j);
  }

  bool try_home(std::size_t task) {
    if (!homes_[task] || placement_[task] == homes_[task]) return false;
    std::optional<TaskPlacement> routes = std::exchange(placement_[task], homes_[task]);
    if (state_.fits(placement_)) return true;
    placement_[task] = std::move(routes);
    return false;
  }

  void admit_others() {
    std::vector<std::size_t> others = by_falling_priority();
    std::erase_if(others, [&](std::size_t j) { return placement_[j] || site_.tasks[j].tiled; });
    for (const std::size_t j : others) site_.tasks[j].model = full_model_of(site_, site_.tasks[j].model);
    ReadmitLimits cuts_only{.moves = limits_.moves, .evictions = limits_.evictions, .may_tile = false};
    // One of these is not admitted where another was not.
    std::map<Demand, std::string> refused;
    std::size_t deepenings = 0;
    for (const std::size_t j : others) {
      const Demand key = demand_of(site_.tasks[j]);
      if (const auto known = refused.find(key); known != refused.end()) {
        reasons_[j] = known->second;
        continue;
      }
      if (try_home(j)) continue;
      // The response to a fault has to be quick.
      const bool is_urgent = history_[j].home && (!homes_[j] || site_.tasks.size() > kQuickSearchTasksMax);
      cuts_only.may_deepen = limits_.moves > 0 && !is_urgent && refused.size() < kFailedDeepeningsMax &&
                             deepenings * site_.tasks.size() < kDeepenedTasksMax;
      const auto in = admit_with_variants(site_, profiles_, state_, placement_, j, cuts_only);
      if (!in || !in->is_admitted) {
        reasons_[j] = refused[key] = in ? in->why : in.error().message;
        continue;
      }
      if (!in->moved.empty()) ++deepenings;
      for (const std::size_t evicted : in->evicted) reasons_[evicted] = fmt::format("preempted by '{}'", site_.tasks[j].name);
    }
    place_tiles();
  }

  // Such a task is admitted anew, at its full rate if that fits now.
  void restore_rates(const std::set<std::size_t>& kept) {
    for (std::size_t j = 0; j < placement_.size(); ++j) {
      if (site_.tasks[j].rate_hz >= history_[j].full_rate_hz || kept.contains(j)) continue;
      site_.tasks[j].rate_hz = history_[j].full_rate_hz;
      placement_[j].reset();
    }
  }

  // A home is a placement of the full model, so a task on a variant is readmitted once its home is feasible again.
  void restore_models() {
    for (std::size_t j = 0; j < placement_.size(); ++j) {
      const std::size_t full = full_model_of(site_, site_.tasks[j].model);
      if (site_.tasks[j].model == full || (placement_[j] && !homes_[j])) continue;
      site_.tasks[j].model = full;
      placement_[j].reset();
    }
  }

  // By falling priority, each task that is left out gets the highest rate that fits, together with the tasks that are equal to
  // it. They may displace less important tasks, whose turn comes later.
  void lower_rates() {
    const std::vector<std::size_t> order = by_falling_priority();
    const auto may_lower = [&](std::size_t j) { return !site_.tasks[j].tiled && history_[j].may_lower_rate; };
    std::map<std::string, std::vector<std::size_t>> equals;
    for (const std::size_t j : order)
      if (may_lower(j)) equals[key_of(j)].push_back(j);
    std::set<Demand> refused;
    for (const std::size_t j : order) {
      const Demand demand = demand_of(site_.tasks[j]);
      if (placement_[j] || !may_lower(j) || refused.contains(demand)) continue;
      const std::vector<std::size_t> group = std::exchange(equals[key_of(j)], {});
      if (group.size() > 1 && group.size() <= kEqualTasksMax && admit_at_common_rate(group))
        raise_separate_rates(group);
      else if (!admit_at_common_rate({j}) && !admit_beside_lowered(j) && !admit_below_first_step(j))
        refused.insert(demand);
    }
  }

  // The last resort: the steps divide the first step, and then the first of those.
  bool admit_below_first_step(std::size_t task) {
    if (!history_[task].takes_any_rate) return false;
    for (double top = 1.0 / kRateSteps; top > kRateShareMin; top /= kRateSteps)
      if (admit_beside_lowered(task, top) || admit_at_common_rate({task}, top)) return true;
    return false;
  }

  // Tasks of its priority that were lowered before it have taken all that its gateways had left. They share that with it.
  bool admit_beside_lowered(std::size_t task, double top = 1) {
    std::set<std::size_t> gateways;
    for (std::size_t source = 0; source < site_.tasks[task].sources.size(); ++source)
      for (const SitePath& path : paths_of(site_, site_.tasks[task], source)) gateways.insert(path.gateway);
    std::vector<std::size_t> group{task};
    for (std::size_t j = 0; j < placement_.size(); ++j) {
      const FleetTask& other = site_.tasks[j];
      if (!placement_[j] || other.priority != site_.tasks[task].priority || other.rate_hz >= history_[j].full_rate_hz) continue;
      if (std::ranges::any_of(*placement_[j], [&](const TaskRoute& route) { return gateways.contains(route.gateway); }))
        group.push_back(j);
    }
    if (group.size() == 1 || group.size() > kEqualTasksMax || !admit_at_common_rate(group, top)) return false;
    raise_separate_rates(group);
    return true;
  }

  // A task with a gateway to itself need not wait for the others.
  void raise_separate_rates(const std::vector<std::size_t>& group) {
    const auto gateway_of = [&](std::size_t j) {
      return placement_[j] ? std::optional(placement_[j]->front().gateway) : std::nullopt;
    };
    for (const std::size_t j : group)
      if (site_.tasks[j].rate_hz < history_[j].full_rate_hz && std::ranges::count(group, gateway_of(j), gateway_of) == 1)
        (void)admit_at_common_rate({j});
  }

  // All get the same share of their full rates. Those that are not equal to the first one keep their models. False if not even
  // the lowest rate fits; nothing has changed then. `top`: the share of the highest step.
  bool admit_at_common_rate(const std::vector<std::size_t>& group, double top = 1) {
    struct Lowered {
      std::vector<std::pair<std::size_t, double>> models_and_rates;  // by task of the group
      Placement placement = {};
      std::map<std::size_t, std::string> evictions = {};
    };
    const auto present = [&] {
      Lowered state;
      for (const std::size_t j : group) state.models_and_rates.emplace_back(site_.tasks[j].model, site_.tasks[j].rate_hz);
      return state;
    };
    const ReadmitLimits cuts_only{.moves = limits_.moves, .evictions = limits_.evictions, .may_tile = false};
    std::vector<std::size_t> equals = group;
    std::erase_if(equals, [&, first = key_of(group.front())](std::size_t j) { return key_of(j) != first; });
    const auto try_rate = [&](std::size_t model, std::uint32_t steps) -> std::optional<Lowered> {
      for (const std::size_t j : equals) site_.tasks[j].model = model;
      for (const std::size_t j : group) site_.tasks[j].rate_hz = top * history_[j].full_rate_hz * steps / kRateSteps;
      Lowered tried = present();
      tried.placement = placement_;
      for (const std::size_t j : group) tried.placement[j].reset();
      for (const std::size_t j : group) {
        const auto in = state_.admit(tried.placement, j, cuts_only);
        if (!in || !in->is_admitted) return std::nullopt;
        for (const std::size_t evicted : in->evicted)
          tried.evictions[evicted] = fmt::format("preempted by '{}'", site_.tasks[j].name);
      }
      return tried;
    };
    Lowered best = present();
    for (std::size_t i = 0; i < group.size(); ++i)
      if (!placement_[group[i]]) best.models_and_rates[i].first = full_model_of(site_, best.models_and_rates[i].first);
    std::uint32_t fits = 0;
    // A variant has to allow a higher rate than the more accurate models.
    for (const std::size_t model : task_models_of(site_, profiles_, site_.tasks[group.front()])) {
      const std::uint32_t before = fits;
      // They may have been displaced after their own turn, so the full rate is among the steps.
      for (std::uint32_t too_much = kRateSteps + 1; too_much - fits > 1;) {
        const std::uint32_t steps = fits == before ? fits + 1 : (fits + too_much) / 2;
        std::optional<Lowered> tried = try_rate(model, steps);
        (tried ? fits : too_much) = steps;
        if (tried) best = std::move(*tried);
      }
    }
    for (std::size_t i = 0; i < group.size(); ++i)
      std::tie(site_.tasks[group[i]].model, site_.tasks[group[i]].rate_hz) = best.models_and_rates[i];
    if (fits == 0) return false;
    placement_ = std::move(best.placement);
    for (auto& [evicted, why] : best.evictions) reasons_[evicted] = std::move(why);
    return true;
  }

  // On the nodes that they had.
  void restore_tiles() {
    std::optional<SiteUse> use;
    for (std::size_t j = 0; j < placement_.size(); ++j) {
      FleetTask& task = site_.tasks[j];
      if (placement_[j] || history_[j].tile_nodes.empty() || !may_tile(site_, profiles_, task)) continue;
      if (!use) use.emplace(site_, placement_);
      auto tiled = find_tiles(site_, profiles_, task, *use, history_[j].tile_nodes);
      if (!tiled) continue;
      use->add(task, tiled->resources);
      task.tiled = std::move(*tiled);
    }
  }

  // Tiles may have taken a node that was idle only because another task was down.
  void release_tiles() {
    for (FleetTask& task : site_.tasks)
      for (std::size_t j = 0; j < homes_.size() && task.tiled; ++j) {
        if (!history_[j].was_down || !homes_[j] || site_.tasks[j].priority < task.priority) continue;
        const auto is_reclaimed = [&](const SiteResource& resource) {
          return std::ranges::any_of(*homes_[j], [&](const TaskRoute& route) {
            return resource.to == site_.tasks[j].sources[route.source].node || resource.to == route.gateway ||
                   resource.to == route.server;
          });
        };
        if (std::ranges::any_of(task.tiled->resources, is_reclaimed)) task.tiled.reset();
      }
  }

  // Running tasks that share tiles are admitted anew, so that after a loss of nodes the least important ones stop.
  void place_shared_tiles() {
    std::vector<FleetTask*> running;
    for (std::size_t j = 0; j < placement_.size(); ++j) {
      FleetTask& task = site_.tasks[j];
      if (!task.stealing && !task.parties) continue;
      // The plan has the reason: no cut was tried.
      reasons_.erase(j);
      if (std::exchange(task.tiled, std::nullopt)) running.push_back(&task);
    }
    std::ranges::stable_sort(running, std::greater<>(), &FleetTask::priority);
    for (FleetTask* task : running)
      if (auto tiled = find_tiles(site_, profiles_, *task, SiteUse(site_, placement_))) task->tiled = std::move(*tiled);
  }

  // Each task in tiles gets a cut if one fits now, or else the tiles that suit the site; then the others get tiles.
  void place_tiles() {
    place_shared_tiles();
    for (std::size_t j = 0; j < placement_.size(); ++j) {
      FleetTask& task = site_.tasks[j];
      if (!task.tiled || task.stealing || task.parties) continue;
      // Its own nodes are free for it, and those of other tiles are not.
      task.tiled.reset();
      if (task.may_cut())
        if (const auto cut = state_.admit(placement_, j, {.may_tile = false}); cut && cut->is_admitted) continue;
      if (auto tiled = find_tiles(site_, profiles_, task, SiteUse(site_, placement_))) task.tiled = std::move(*tiled);
      if (task.tiled || !task.min_accuracy) continue;
      (void)admit_with_variants(site_, profiles_, state_, placement_, j, {.may_tile = false});
    }
    tile_others(site_, profiles_, placement_);
  }

  Fleet site_;
  const FleetProfiles& profiles_;
  const std::vector<TaskHistory>& history_;
  const ReadmitLimits& limits_;
  const FleetPlanOptions& options_;
  AdmissionState state_;
  Placement homes_;  // those that are possible on the site
  Placement placement_;
  std::map<std::size_t, std::string> reasons_;  // by task, of refusals and evictions; empty: the report has it
};

// What a plan gives a task, by falling weight: its full rate, any rate, the share of its rate, accuracy.
using Service = std::array<double, 4>;
constexpr Service kServiceGainMin{0.5, 0.5, 0.2, 1e-6};
constexpr double kServiceRounding = 1e-9;

Service service_of(const Replanned& planned, std::size_t task, double full_rate_hz) {
  if (!planned.plan.tasks[task].admitted) return {};
  const FleetTask& running = planned.fleet.tasks[task];
  const double share = running.rate_hz / full_rate_hz;
  const std::vector<FleetModel>& models = planned.fleet.models;
  return {share < 1 ? 0.0 : 1.0, 1, share,
          models[running.model].accuracy - models[full_model_of(planned.fleet, running.model)].accuracy};
}

}  // namespace

std::string equality_key(const Fleet& site, const FleetTask& task, double full_rate_hz) {
  FleetTask asked = task;
  asked.rate_hz = full_rate_hz;
  return site.models[full_model_of(site, task.model)].name + " " + sha256(task_key(asked, EqualIn::kSettings)).hex();
}

bool is_worth_switching(const Replanned& present, const Replanned& next, const std::vector<TaskHistory>& history,
                        bool for_latency) {
  std::map<std::int64_t, Service, std::greater<>> gains;
  double log_speedup = 0, best_speedup = 1;
  bool has_loser = false;
  for (std::size_t j = 0; j < history.size(); ++j) {
    const Service before = service_of(present, j, history[j].full_rate_hz), after = service_of(next, j, history[j].full_rate_hz);
    Service& gain = gains[present.fleet.tasks[j].priority];
    for (std::size_t i = 0; i < gain.size(); ++i) gain[i] += after[i] - before[i];
    has_loser = has_loser || after < before;
    const FleetTaskPlan &from = present.plan.tasks[j], &to = next.plan.tasks[j];
    if (!from.admitted || !to.admitted || !from.predicted || !to.predicted) continue;
    const double speedup = (*from.predicted + kLatencySlack) / (*to.predicted + kLatencySlack);
    log_speedup += std::log(speedup);
    best_speedup = std::max(best_speedup, speedup);
  }
  for (const auto& [priority, gain] : gains)
    for (std::size_t i = 0; i < gain.size(); ++i)
      if (gain[i] < -kServiceRounding || gain[i] > kServiceGainMin[i]) return gain[i] > 0;
  // No task pays with its rate for the latency of others.
  return for_latency && !has_loser && best_speedup > kLatencyGainMin && log_speedup > std::log(kLatencyGainMin);
}

Replanned with_fewest_moves(const Replanned& present, Replanned next, const FleetProfiles& profiles,
                            const FleetPlanOptions& options) {
  const Placement before = placement_of(present.plan);
  Placement after = placement_of(next.plan);
  std::map<std::pair<TaskKind, std::int64_t>, std::vector<std::size_t>> moving;
  for (std::size_t j = 0; j < after.size(); ++j)
    if (const FleetTask& task = next.fleet.tasks[j]; before[j] != after[j] && !task.tiled)
      moving[{kind_of(task), task.priority}].push_back(j);
  for (const auto& [kind, equals] : moving)
    for (const std::size_t j : equals) {
      const auto has_its_place = [&](std::size_t other) { return after[other] == before[j] && after[other] != before[other]; };
      if (const auto other = std::ranges::find_if(equals, has_its_place); other != equals.end())
        std::swap(after[j], after[*other]);
    }
  if (after == placement_of(next.plan)) return next;
  // Equal tasks may still differ in the cameras that they share with others.
  if (auto plan = plan_as(next.fleet, profiles, after, options); plan && *plan) next.plan = std::move(**plan);
  return next;
}

Placement current_placement(const Fleet& site, const FleetProfiles& profiles, const std::vector<TaskHistory>& history) {
  Placement placement;
  for (std::size_t j = 0; j < history.size(); ++j)
    placement.push_back(if_valid(site, profiles, site.tasks[j], history[j].current));
  return placement;
}

Result<Replanned> replan(Fleet site, const FleetProfiles& profiles, const std::vector<TaskHistory>& history,
                         const ReadmitLimits& limits, const FleetPlanOptions& options) {
  TIDELINE_TRY(Replanned next, Replanning(site, profiles, history, limits, options).next({}));
  // Lowered tasks release their capacity to try for a higher rate. None may lose it to a task that is no more important.
  std::set<std::size_t> lowered;
  for (std::size_t j = 0; j < history.size(); ++j)
    if (site.tasks[j].rate_hz < history[j].full_rate_hz && if_valid(site, profiles, site.tasks[j], history[j].current))
      lowered.insert(j);
  // Returns the priorities of the tasks that have run and now stop, the highest first.
  const auto stopped_in = [&](const Replanned& planned) {
    std::vector<std::int64_t> priorities;
    for (std::size_t j = 0; j < history.size(); ++j)
      if (history[j].current && !planned.plan.tasks[j].admitted) priorities.push_back(site.tasks[j].priority);
    std::ranges::sort(priorities, std::greater<>());
    return priorities;
  };
  if (std::ranges::all_of(lowered, [&](std::size_t j) { return next.plan.tasks[j].admitted; })) return next;
  TIDELINE_TRY(Replanned keeping, Replanning(site, profiles, history, limits, options).next(lowered));
  return stopped_in(keeping) < stopped_in(next) ? std::move(keeping) : std::move(next);
}

Result<Replanned> first_plan_of(Fleet site, const FleetProfiles& profiles, const std::vector<TaskHistory>& history,
                                const ReadmitLimits& limits, const FleetPlanOptions& options, const FleetPlanOptions& full) {
  return Replanning(std::move(site), profiles, history, limits, options).first(full);
}

}  // namespace tideline::fleet
