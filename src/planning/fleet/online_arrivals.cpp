#include "planning/fleet/online_arrivals.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include <fmt/format.h>

#include "planning/fleet/arrival_history.h"
#include "planning/fleet/mean_site.h"
#include "planning/fleet/refusal.h"
#include "planning/fleet/schedulability.h"
#include "planning/schedule/online/cuts.h"
#include "planning/schedule/online/online_policy.h"

namespace tideline::fleet {
namespace {

// An instance cannot have a capacity of zero.
constexpr double kLeastCapacity = 1e-9;

// The capacities are those that the deadline test allows, so that a policy evicts when the site is full.
MeanSite online_site(const Fleet& fleet, const Demands& demands, const SiteInstance& site) {
  MeanSite mean = mean_site(fleet, demands, site);
  mean.instance.server_names = site.instance.server_names;
  for (schedule::Server& server : mean.instance.servers) {
    server.bandwidth_mbit_s *= kMaxLinkLoad;
    server.capacity_gflop_s *= kMaxEngineLoad / fleet.profile_margin;
  }
  for (std::size_t n = 0; n < mean.tasks.size(); ++n) {
    const FleetTask& task = fleet.tasks[mean.tasks[n]];
    mean.instance.task_names.push_back(task.name);
    mean.instance.models[mean.instance.tasks[n].model].name = fleet.models[task.model].name;
  }
  return mean;
}

class ArrivalDecider {
 public:
  ArrivalDecider(const Fleet& fleet, const FleetProfiles& profiles, const SiteInstance& site, const FleetPlanOptions& options)
      : fleet_(fleet),
        profiles_(profiles),
        site_(site),
        options_(options),
        demands_(fleet, profiles),
        test_(fleet, demands_),
        mean_(online_site(fleet, demands_, site)),
        number_of_(fleet.tasks.size()) {
    for (std::uint32_t n = 0; n < mean_.tasks.size(); ++n) {
      const FleetTask& task = fleet.tasks[mean_.tasks[n]];
      if (task.may_cut() && !task.min_accuracy && !task.max_loss) number_of_[mean_.tasks[n]] = n;
    }
  }

  Result<Arrivals> run(const Placement& placement, const schedule::Instance& own_arrivals) {
    std::map<std::int64_t, std::vector<std::uint32_t>, std::greater<>> by_priority;
    std::vector<std::uint32_t> arriving;
    for (std::size_t j = 0; j < placement.size(); ++j) {
      if (placement[j]) {
        // Tiles may have taken one of its nodes.
        const std::optional<std::uint32_t> cut = demands_.with_routes(j, *placement[j]);
        if (!cut) continue;
        test_.add(j, *cut);
        by_age_.push_back(j);
      } else if (fleet_.tasks[j].tiled) {
        continue;
      } else if (const std::optional<std::uint32_t> number = number_of_[j]) {
        by_priority[fleet_.tasks[j].priority].push_back(*number);
        arriving.push_back(*number);
      } else {
        result_.undecided.push_back(j);
      }
    }
    std::ranges::stable_sort(result_.undecided, std::greater<>(), [&](std::size_t j) { return fleet_.tasks[j].priority; });
    choose_history(own_arrivals, arriving);
    for (const auto& [priority, tasks] : by_priority) TIDELINE_CHECK_OK(decide_all(priority, tasks));
    result_.placement = placement;
    for (const std::size_t j : by_age_)
      if (test_.runs(j)) result_.placement[j] = demands_.cuts(j)[test_.cut(j)].routes;
    for (const auto& [j, why] : result_.reasons) result_.placement[j].reset();
    return std::move(result_);
  }

 private:
  void choose_history(const schedule::Instance& own_arrivals, const std::vector<std::uint32_t>& arriving) {
    const schedule::OnlinePolicyEntry& policy = *schedule::find_online_policy(options_.policy);
    if (!policy.uses_history()) return;
    if (fleet_.past_tasks) {
      history_ = on_servers_of(mean_.instance, *fleet_.past_tasks);
    } else if (policy.needs_history || fleet_.history == kOwnArrivals) {
      result_.own_arrivals = with_arrivals(own_arrivals, select_tasks(mean_.instance, arriving));
      history_ = on_servers_of(mean_.instance, result_.own_arrivals);
    }
  }

  const std::vector<std::uint32_t>& cuts_of(std::uint32_t number) const { return mean_.cuts[mean_.instance.tasks[number].model]; }

  // Returns the k of a running task, or 0 if the policy does not know its cut.
  std::uint32_t layers_of(std::size_t task) const {
    const std::optional<std::uint32_t> number = number_of_[task];
    if (!number) return 0;
    const std::vector<std::uint32_t>& cuts = cuts_of(*number);
    const auto found = std::ranges::find(cuts, test_.cut(task));
    return found == cuts.end() ? 0 : static_cast<std::uint32_t>(found - cuts.begin()) + 1;
  }

  void subtract_load(std::size_t task, std::vector<schedule::Server>& servers) const {
    for (const StreamDemand& stream : demands_.cuts(task)[test_.cut(task)].streams)
      for (const Visit& visit : stream.visits)
        for (std::size_t i = 0; i < site_.gateways.size(); ++i) {
          const double load = visit.busy_s * visit.rate_hz;
          schedule::Server& left = servers[i];
          if (visit.place == site_.gateways[i])
            left.capacity_gflop_s = std::max(kLeastCapacity, left.capacity_gflop_s - load * kMsPerSecond);
          if (visit.place == demands_.up(site_.uplinks[i]))
            left.bandwidth_mbit_s =
                std::max(kLeastCapacity, left.bandwidth_mbit_s - load * site_.instance.servers[i].bandwidth_mbit_s);
        }
  }

  Status decide_all(std::int64_t priority, const std::vector<std::uint32_t>& arriving) {
    schedule::Instance instance = mean_.instance;
    tenants_.clear();
    for (const std::size_t j : by_age_) {
      if (!test_.runs(j)) continue;
      if (const auto number = number_of_[j]; number && layers_of(j) > 0 && fleet_.tasks[j].priority <= priority)
        tenants_.push_back(*number);
      else
        subtract_load(j, instance.servers);
    }
    history_.servers = instance.servers;
    TIDELINE_TRY(
        const auto policy,
        schedule::make_online_policy(options_.policy, {.instance = instance, .history = &history_, .cancel = options_.cancel}));
    restore(*policy);
    for (const std::uint32_t number : arriving) {
      if (options_.cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
      Arrival& arrival = result_.arrivals.emplace_back(Arrival{.task = mean_.tasks[number]});
      decide(*policy, number, arrival);
      const schedule::Decision learned{.layers = 0, .evicted = {}, .recut = policy->replan()};
      if (!learned.recut.empty() && !try_decision(number, learned, arrival)) restore(*policy);
    }
    return {};
  }

  // Makes the policy hold exactly the tasks that run.
  void restore(schedule::OnlinePolicy& policy) const {
    for (const std::uint32_t number : tenants_) policy.depart(number);
    for (const std::uint32_t number : tenants_)
      if (test_.runs(mean_.tasks[number])) policy.adopt(number, layers_of(mean_.tasks[number]));
  }

  void decide(schedule::OnlinePolicy& policy, std::uint32_t number, Arrival& arrival) {
    const std::size_t task = arrival.task;
    const schedule::Decision decision = policy.arrive(number);
    if (decision.layers > 0 && try_decision(number, decision, arrival)) {
      by_age_.push_back(task);
      tenants_.push_back(number);
      if (const std::uint32_t layers = layers_of(task); layers != decision.layers) {
        policy.depart(number);
        policy.adopt(number, layers);
      }
      return;
    }
    policy.depart(number);
    if (!decision.evicted.empty() || !decision.recut.empty()) restore(policy);
    result_.reasons[task] = reason_for(number);
  }

  // Applies the decision if all tasks then meet their deadlines. Otherwise nothing changes.
  bool try_decision(std::uint32_t number, const schedule::Decision& decision, Arrival& arrival) {
    std::vector<std::pair<std::size_t, std::uint32_t>> before;
    const auto stop = [&](std::uint32_t other) {
      const std::size_t j = mean_.tasks[other];
      before.emplace_back(j, test_.cut(j));
      test_.remove(j);
    };
    for (const std::uint32_t evicted : decision.evicted) stop(evicted);
    for (const schedule::Recut& recut : decision.recut) stop(recut.task);
    const auto starts = [&](std::uint32_t task, std::uint32_t layers) {
      return test_.try_add(mean_.tasks[task], cuts_of(task)[layers - 1]);
    };
    bool holds =
        std::ranges::all_of(decision.recut, [&](const schedule::Recut& recut) { return starts(recut.task, recut.layers); });
    if (holds && decision.layers > 0)
      holds = std::ranges::any_of(schedule::nearest_first(decision.layers, static_cast<std::uint32_t>(cuts_of(number).size())),
                                  [&](std::uint32_t layers) { return starts(number, layers); });
    if (!holds) {
      for (const auto& [j, cut] : before) {
        if (test_.runs(j)) test_.remove(j);
        test_.add(j, cut);
      }
      return false;
    }
    for (const schedule::Recut& recut : decision.recut) arrival.moved.push_back(mean_.tasks[recut.task]);
    for (const std::uint32_t evicted : decision.evicted) {
      arrival.evicted.push_back(mean_.tasks[evicted]);
      result_.reasons[mean_.tasks[evicted]] =
          fmt::format("policy '{}' has evicted it for '{}'", options_.policy, fleet_.tasks[arrival.task].name);
    }
    refusals_.reset();
    return true;
  }

  std::string reason_for(std::uint32_t number) {
    const std::size_t task = mean_.tasks[number];
    const auto fits = [&](std::uint32_t cut) { return test_.would_fit(task, cut, {}, Schedulability::Check::kAll); };
    if (std::ranges::any_of(cuts_of(number), fits))
      return fmt::format("policy '{}' refuses it, although it fits", options_.policy);
    if (!options_.explains_refusals) return "";
    if (!refusals_) refusals_.emplace(fleet_, profiles_, demands_, test_);
    const std::string& why = refusals_->of(task).why;
    return why.empty() ? fmt::format("policy '{}' found no capacity left for it", options_.policy) : why;
  }

  const Fleet& fleet_;
  const FleetProfiles& profiles_;
  const SiteInstance& site_;
  const FleetPlanOptions& options_;
  Demands demands_;
  Schedulability test_;
  MeanSite mean_;
  std::vector<std::optional<std::uint32_t>> number_of_;  // in `mean_`, for each task that the policy may decide
  schedule::Instance history_;
  std::vector<std::size_t> by_age_;     // the tasks that run or have run, the oldest first
  std::vector<std::uint32_t> tenants_;  // the numbers of those that the present policy has held, in the same order
  std::optional<Refusals> refusals_;    // It is valid while the same tasks run.
  Arrivals result_;
};

}  // namespace

Status check_online_policy(std::string_view policy, const Cluster& cluster, std::span<const FleetTask> tasks) {
  if (!is_online(policy)) return {};
  const auto has_path = [&](const FleetSource& source) { return site_path_of(cluster, source.node).has_value(); };
  for (const FleetTask& task : tasks)
    if (task.node || !std::ranges::all_of(task.sources, has_path))
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("task '{}' {}, which policy '{}' cannot schedule: use `policy: price`", task.name,
                               task.node ? "is pinned with `node`" : "has no path through a gateway to a cloud", policy)};
  return {};
}

Result<schedule::Instance> online_instance(const Fleet& fleet, const FleetProfiles& profiles) {
  TIDELINE_TRY(const SiteInstance site, site_instance(fleet, profiles));
  return online_site(fleet, Demands(fleet, profiles), site).instance;
}

Result<Arrivals> decide_arrivals(const Fleet& fleet, const FleetProfiles& profiles, const Placement& placement,
                                 const schedule::Instance& own_arrivals, const FleetPlanOptions& options) {
  TIDELINE_TRY(const SiteInstance site, unchecked_site_instance(fleet, profiles));
  return ArrivalDecider(fleet, profiles, site, options).run(placement, own_arrivals);
}

}  // namespace tideline::fleet
