#include "planning/fleet/variant_admission.h"

#include <algorithm>
#include <optional>
#include <ranges>
#include <set>
#include <utility>
#include <vector>

#include "planning/fleet/task_variants.h"

namespace tideline::fleet {
namespace {

// Tasks that may change to a faster variant for one other task. Each takes a few admission tests.
constexpr std::size_t kDowngradesMax = 16;

class VariantSearch {
 public:
  VariantSearch(Fleet& site, const FleetProfiles& profiles, AdmissionState& state, Placement& placement)
      : site_(site), profiles_(profiles), state_(state), placement_(placement) {}

  // On the most accurate model that fits.
  bool admit(std::size_t task, const ReadmitLimits& limits) {
    return std::ranges::any_of(task_models_of(site_, profiles_, site_.tasks[task]),
                               [&](std::size_t model) { return place(task, model, limits); });
  }

  bool admit_with_downgrades(std::size_t task, std::uint32_t moves) {
    const Placement before = placement_;
    std::vector<std::pair<std::size_t, std::size_t>> changed;  // task and its previous model
    for (const auto& [other, faster] : downgrades_near(task)) {
      const std::size_t model = site_.tasks[other].model;
      if (!place(other, faster, {})) continue;
      changed.emplace_back(other, model);
      if (!admit(task, {.moves = moves})) continue;
      // Some may have changed in vain, or further than necessary.
      for (const auto& one : std::views::reverse(changed)) (void)upgrade(one.first);
      return true;
    }
    for (const auto& [other, model] : changed) site_.tasks[other].model = model;
    placement_ = before;
    return false;
  }

  bool upgrade(std::size_t task) {
    for (const std::size_t model : task_models_of(site_, profiles_, site_.tasks[task])) {
      if (model == site_.tasks[task].model) break;
      if (place(task, model, {})) return true;
    }
    return false;
  }

  // Those that ran `before` and have been evicted since.
  void readmit_evicted(const Placement& before) {
    for (std::size_t j = 0; j < before.size(); ++j)
      if (before[j] && !placement_[j] && site_.tasks[j].min_accuracy && !admit(j, {}))
        site_.tasks[j].model = full_model_of(site_, site_.tasks[j].model);
  }

 private:
  // Also of a task that runs. After a refusal nothing has changed.
  bool place(std::size_t task, std::size_t model, ReadmitLimits limits) {
    limits.may_tile = false;
    std::optional<TaskPlacement> routes = std::exchange(placement_[task], std::nullopt);
    const std::size_t previous = std::exchange(site_.tasks[task].model, model);
    if (const auto outcome = state_.admit(placement_, task, limits); outcome && outcome->is_admitted) return true;
    placement_[task] = std::move(routes);
    site_.tasks[task].model = previous;
    return false;
  }

  // Of the task's models, the one that takes the least time on the last node of its route.
  std::size_t fastest_model(std::size_t task) const {
    const std::size_t node = placement_[task]->front().server;
    const auto time_of = [&](std::size_t model) {
      const Profile* const profile = profiles_.of[model][node];
      return profile == nullptr ? Millis::max()
                                : segment_time(*profile, 0, static_cast<std::uint32_t>(profile->blocks.size() - 1));
    };
    return std::ranges::min(task_models_of(site_, profiles_, site_.tasks[task]), {}, time_of);
  }

  // Running tasks on the nodes that this one could use, each with a faster model; the least important first.
  std::vector<std::pair<std::size_t, std::size_t>> downgrades_near(std::size_t task) const {
    const FleetTask& own = site_.tasks[task];
    std::set<std::size_t> nodes;
    for (std::size_t source = 0; source < own.sources.size(); ++source)
      for (const SitePath& path : paths_of(site_, own, source)) nodes.insert({path.gateway, path.cloud});
    const auto is_near = [&](const TaskRoute& route) { return nodes.contains(route.gateway) || nodes.contains(route.server); };
    std::vector<std::pair<std::size_t, std::size_t>> near;
    for (std::size_t j = 0; j < placement_.size(); ++j) {
      const FleetTask& other = site_.tasks[j];
      if (!placement_[j] || !changes_model(other) || other.priority > own.priority ||
          std::ranges::none_of(*placement_[j], is_near))
        continue;
      if (const std::size_t fastest = fastest_model(j); fastest != other.model) near.emplace_back(j, fastest);
    }
    std::ranges::stable_sort(near, {}, [&](const auto& one) { return site_.tasks[one.first].priority; });
    near.resize(std::min(near.size(), kDowngradesMax));
    return near;
  }

  Fleet& site_;
  const FleetProfiles& profiles_;
  AdmissionState& state_;
  Placement& placement_;
};

}  // namespace

Result<AdmissionState::Outcome> admit_with_variants(Fleet& site, const FleetProfiles& profiles, AdmissionState& state,
                                                    Placement& placement, std::size_t task, const ReadmitLimits& limits) {
  if (std::ranges::none_of(site.tasks, changes_model)) return state.admit(placement, task, limits);
  const Placement before = placement;
  std::vector<std::size_t> models_before;
  for (const FleetTask& each : site.tasks) models_before.push_back(each.model);
  VariantSearch search(site, profiles, state, placement);
  // Less accuracy, which a task has agreed to, comes before the eviction of another one.
  const bool is_admitted = search.admit(task, {.moves = limits.moves, .may_deepen = limits.may_deepen}) ||
                           search.admit_with_downgrades(task, limits.moves) ||
                           (limits.evictions > 0 && search.admit(task, limits));
  if (!is_admitted) return state.admit(placement, task, limits);
  search.readmit_evicted(before);
  AdmissionState::Outcome outcome{.is_admitted = true};
  for (std::size_t j = 0; j < placement.size(); ++j)
    if (j != task && (placement[j] != before[j] || site.tasks[j].model != models_before[j]))
      (placement[j] ? outcome.moved : outcome.evicted).push_back(j);
  return outcome;
}

Result<Readmission> readmit_with_variants(Fleet& site, const FleetProfiles& profiles, const Placement& placement,
                                          std::size_t task, const ReadmitLimits& limits, const FleetPlanOptions& options) {
  AdmissionState state(site, profiles, options);
  Placement next = placement;
  TIDELINE_TRY(AdmissionState::Outcome outcome, admit_with_variants(site, profiles, state, next, task, limits));
  return state.report(std::move(next), task, std::move(outcome));
}

void upgrade_variants(Fleet& site, const FleetProfiles& profiles, AdmissionState& state, Placement& placement) {
  std::vector<std::size_t> order;
  for (std::size_t j = 0; j < placement.size(); ++j)
    if (placement[j] && !site.models[site.tasks[j].model].variant.empty()) order.push_back(j);
  std::ranges::stable_sort(order, std::greater<>(), [&](std::size_t j) { return site.tasks[j].priority; });
  VariantSearch search(site, profiles, state, placement);
  // One of these does not fit where another did not.
  std::set<std::pair<TaskKind, TaskPlacement>> refused;
  for (const std::size_t j : order) {
    auto key = std::pair(kind_of(site.tasks[j]), *placement[j]);
    if (!refused.contains(key) && !search.upgrade(j)) refused.insert(std::move(key));
  }
}

}  // namespace tideline::fleet
