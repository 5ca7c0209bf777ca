#include "planning/fleet/site_policies.h"

#include <algorithm>
#include <functional>
#include <map>
#include <numeric>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"
#include "planning/fleet/sums.h"
#include "planning/schedule/certify.h"
#include "planning/schedule/dual.h"
#include "planning/schedule/online/online_policy.h"
#include "planning/schedule/online/run.h"
#include "planning/schedule/policy.h"

namespace tideline::fleet {
namespace {

using schedule::Grant;
using schedule::Instance;

// A capacity of nothing is no number of an instance.
constexpr double kNothing = 1e-9;
// No limit leaves time for what takes so long.
constexpr double kNever = 1e9;

// Layers by task, 0 for those that are refused.
Result<std::vector<std::uint32_t>> run_one(const Instance& instance, const FleetPlanOptions& options) {
  if (const schedule::OnlinePolicyEntry* online = schedule::find_online_policy(options.policy)) {
    const schedule::OnlineRequest request{
        .instance = instance, .history = online->needs_history ? &instance : nullptr, .cancel = options.cancel};
    TIDELINE_TRY(const schedule::OnlineRun run, schedule::run_online(options.policy, request, schedule::all_arrive(instance)));
    return run.schedule.layers;
  }
  TIDELINE_TRY(const schedule::CheckedSchedule answer, schedule::run_policy(options.policy, instance,
                                                                            {.seed = options.seed,
                                                                             .time_limit = options.time_limit,
                                                                             .search_steps = options.search_steps,
                                                                             .threads = options.threads,
                                                                             .cancel = options.cancel}));
  return answer.schedule.layers;
}

}  // namespace

Status check_policy(std::string_view policy) {
  const std::string_view name = policy.substr(0, policy.find(':'));
  std::vector<std::string_view> names{kAllEdge, kAllCloud};
  for (const schedule::Policy& each : schedule::policies()) {
    // What comes behind the colon the policy says itself.
    if (each.name == name) return {};
    names.push_back(each.name);
  }
  for (const schedule::OnlinePolicyEntry& each : schedule::online_policies()) names.push_back(each.name);
  if (std::find(names.begin(), names.end(), policy) != names.end() || schedule::find_online_policy(policy) != nullptr) return {};
  const std::string_view near = nearest(policy, names);
  return Error{ErrorCode::kInvalidArgument,
               near.empty() ? fmt::format("unknown policy '{}'; there are {}", printable(policy), fmt::join(names, ", "))
                            : fmt::format("unknown policy '{}'; did you mean '{}'?", printable(policy), near)};
}

Result<std::vector<std::uint32_t>> run_by_priority(const Instance& instance, const std::vector<std::int64_t>& priorities,
                                                   const FleetPlanOptions& options) {
  std::map<std::int64_t, std::vector<std::uint32_t>, std::greater<>> groups;
  for (std::uint32_t j = 0; j < instance.tasks.size(); ++j) groups[priorities[j]].push_back(j);
  if (groups.size() == 1) return run_one(instance, options);
  std::vector<std::uint32_t> layers(instance.tasks.size());
  std::vector<schedule::Server> left = instance.servers;
  for (const auto& [priority, tasks] : groups) {
    Instance group = select_tasks(instance, tasks);
    group.servers = left;
    TIDELINE_TRY(const std::vector<std::uint32_t> of_group, run_one(group, options));
    for (std::size_t n = 0; n < tasks.size(); ++n) {
      layers[tasks[n]] = of_group[n];
      if (of_group[n] == 0) continue;
      const schedule::Task& task = group.tasks[n];
      for (const schedule::Touch& touch : group.touches_of(task)) {
        schedule::Server& server = left[touch.server];
        server.bandwidth_mbit_s = std::max(
            kNothing, server.bandwidth_mbit_s - bandwidth_demand_mbit_s(group, task, touch, of_group[n]) / group.bandwidth_share);
        server.capacity_gflop_s =
            std::max(kNothing, server.capacity_gflop_s - compute_demand_gflop_s(group, task, touch, of_group[n]));
      }
    }
  }
  return layers;
}

Result<SiteSchedule> SitePolicies::decide(const SiteInstance& site, const Demands& demands) const {
  if (is_everywhere()) return decide_everywhere(site);
  return options_.model == FleetModelKind::kPaper ? decide_paper(site) : decide_extended(site, demands);
}

bool SitePolicies::is_everywhere() const { return options_.policy == kAllEdge || options_.policy == kAllCloud; }

std::vector<std::int64_t> SitePolicies::priorities() const {
  std::vector<std::int64_t> all;
  for (const FleetTask& task : fleet_.tasks) all.push_back(task.priority);
  return all;
}

SiteSchedule SitePolicies::decide_everywhere(const SiteInstance& site) const {
  SiteSchedule decided;
  const std::vector<double> none(site.instance.servers.size());
  decided.multipliers = {none, none};
  for (const schedule::Task& task : site.instance.tasks) {
    const auto& layers = site.instance.model_of(task).layers;
    Grant grant{.admitted = true, .layers = static_cast<std::uint32_t>(layers.size())};
    if (options_.policy == kAllCloud) grant.layers = task.raw_stays ? 1 : 0;
    grant.mbit_s_per_mb = 8 * (grant.layers == 0 ? 1 : layers[grant.layers - 1].ratio);
    grant.gflop_s_per_mb = grant.layers == 0 ? 0 : layers[grant.layers - 1].gflop_per_mb;
    decided.grants.push_back(grant);
    decided.choices_of.push_back(SiteSchedule::kNoChoice);
  }
  return decided;
}

schedule::Multipliers SitePolicies::prices(const Instance& instance) const {
  return schedule::solve_dual(instance, schedule::CutTable(instance), {.threads = options_.threads, .cancel = options_.cancel})
      .multipliers;
}

Result<SiteSchedule> SitePolicies::decide_paper(const SiteInstance& site) const {
  const Instance& instance = site.instance;
  TIDELINE_TRY(const std::vector<std::uint32_t> layers, run_by_priority(instance, priorities(), options_));
  SiteSchedule decided;
  std::map<std::pair<std::uint32_t, double>, std::uint32_t> known;
  for (std::size_t j = 0; j < instance.tasks.size(); ++j) {
    const schedule::Task& task = instance.tasks[j];
    const auto [entry, is_new] =
        known.try_emplace({task.model, task.latency_s}, static_cast<std::uint32_t>(decided.choices.size()));
    decided.choices_of.push_back(entry->second);
    if (is_new) {
      std::vector<Grant>& choices = decided.choices.emplace_back();
      const auto& all = instance.model_of(task).layers;
      for (std::uint32_t k = 1; k <= all.size(); ++k)
        choices.push_back({.admitted = true,
                           .layers = k,
                           .mbit_s_per_mb = 8 * all[k - 1].ratio / task.latency_s,
                           .gflop_s_per_mb = all[k - 1].gflop_per_mb});
    }
    decided.grants.push_back(layers[j] == 0 ? Grant{} : decided.choices[entry->second][layers[j] - 1]);
  }
  decided.multipliers = prices(instance);
  decided.upper_bound = schedule::bound_of(instance, decided.multipliers).upper_bound;
  return decided;
}

// The model knows neither round trips nor how long one request takes where less than one comes in a second: cuts with which a
// request that meets no other is late are no choice.
Result<SiteSchedule> SitePolicies::decide_extended(const SiteInstance& site, const Demands& demands) const {
  Instance in_time = site.instance;
  in_time.models.clear();
  std::vector<std::uint32_t> model_of(demands.kinds(), kNoModel);
  std::vector<std::uint32_t> tasks;
  std::vector<std::int64_t> priorities;
  for (std::uint32_t j = 0; j < in_time.tasks.size(); ++j) {
    std::uint32_t& model = model_of[demands.kind(j)];
    if (model == kNoModel) {
      model = static_cast<std::uint32_t>(in_time.models.size());
      schedule::TaskModel& cuts = in_time.models.emplace_back(site.instance.model_of(site.instance.tasks[j]));
      const std::vector<Cut>& offered = demands.cuts(j);
      for (std::uint32_t k = 0; k < cuts.rest_gflop_per_mb.size(); ++k)
        if (std::ranges::none_of(
                offered, [&](const Cut& cut) { return cut.blocks == site.blocks_of(j, k) && demands.is_default(j, cut); }))
          cuts.rest_gflop_per_mb[k] = kNever;
    }
    in_time.tasks[j].model = model;
  }
  const schedule::ExtendedOptions extended{.cloud_gflop_s = kMsPerSecond};
  TIDELINE_TRY(const schedule::Reduction all, reduce_extended(in_time, extended));
  SiteSchedule decided;
  decided.choices = all.choices;
  decided.grants.resize(in_time.tasks.size());
  for (std::uint32_t j = 0; j < in_time.tasks.size(); ++j) {
    const std::uint32_t kind = all.instance.tasks[j].model;
    const bool has_choice = !all.choices[kind].empty();
    decided.choices_of.push_back(has_choice ? kind : SiteSchedule::kNoChoice);
    if (!has_choice) continue;
    tasks.push_back(j);
    priorities.push_back(fleet_.tasks[j].priority);
  }
  decided.multipliers = {std::vector<double>(site.instance.servers.size()), std::vector<double>(site.instance.servers.size())};
  if (tasks.empty()) return decided;
  Instance reduced = select_tasks(all.instance, tasks);
  // Of nobody's, but every model has a layer.
  for (schedule::TaskModel& model : reduced.models)
    if (model.layers.empty()) model.layers.emplace_back();
  TIDELINE_TRY(const std::vector<std::uint32_t> layers, run_by_priority(reduced, priorities, options_));
  for (std::size_t n = 0; n < layers.size(); ++n)
    if (layers[n] > 0) decided.grants[tasks[n]] = all.choices[reduced.tasks[n].model][layers[n] - 1];
  decided.multipliers = prices(reduced);
  decided.upper_bound = bound_extended(site.instance, decided.multipliers, kMsPerSecond);
  return decided;
}

}  // namespace tideline::fleet
