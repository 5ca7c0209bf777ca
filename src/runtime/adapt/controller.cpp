#include "runtime/adapt/controller.h"

#include <algorithm>
#include <cmath>
#include <set>
#include <tuple>
#include <utility>

#include <fmt/format.h>

#include "planning/cluster/routes.h"

namespace tideline::adapt {
namespace {

using Installation = dispatch::RouteSet::Session;
using Resource = ControlState::Resource;

// Conditions that differ by less are not planned again.
constexpr double kReplanShare = 0.05;
constexpr double kShortfallMin = 0.02;
// The demand falls only once it is this far above the rate of requests, so that noise does not move the plan.
constexpr double kDemandHeld = 1.3;
// An installed standby is not replaced for less.
constexpr double kStandbyGain = 0.25;
// A node or a link that is slower than this is watched for its recovery.
constexpr double kSlow = 1.2;
// Probes and trials leave a resource alone for so many times their own duration.
constexpr double kRestFactor = 20;
constexpr std::size_t kProbesMax = 8;
constexpr Millis kRoundTripSlack{5};
constexpr Millis kProbeTimeout{2000};
// An echo may wait in the queue of a slow link. Heartbeats end it earlier if the node is dead or frozen.
constexpr Millis kQueuedProbeTimeout{8000};
// The long-run budget for measuring a link, which may be metered: 0.26 GB a month. Each measurement also has empty
// echoes, headers and acknowledgements.
constexpr double kIdleLinkBytesPerS = 100;
constexpr double kMeasurementOverheadBytes = 2000;
// A recovery is noticed within this share of the time for which nothing has changed.
constexpr double kBackOffShare = 0.1;
constexpr Millis kTrialBackOffMax = std::chrono::minutes(10);
// As a factor on the cluster file's: so fast that transfers take no time to speak of.
constexpr double kIdealBandwidth = 1000;
// Retries while no plan is ready.
constexpr Millis kUrgentRetry{50};
constexpr Millis kUrgentRetryMax{1000};

// The following are in switch intervals.
constexpr double kProbePeriod = 0.2;
constexpr double kProbePeriodMax = 2;
constexpr double kTrialPeriod = 0.5;
// For so long after a lost request, a recovery matters more than what it costs to look for it.
constexpr double kLossMemory = 1;
// A gain must last so long, and so long that gain x duration reaches kRegret.
constexpr double kConfirmation = 0.1;
constexpr double kRegret = 0.05;
constexpr double kRetry = 0.1;
constexpr double kHoldMax = 8;
// Failures are forgotten after so long without another.
constexpr double kMemory = 12;

// The share of the cost that `to` saves; 1 or -1 where the shortfall decides.
double gain(const Outlook& from, const Outlook& to) {
  if (std::abs(from.shortfall - to.shortfall) > kShortfallMin) return from.shortfall > to.shortfall ? 1 : -1;
  return (from.cost - to.cost) / from.cost;
}

Millis doubled(Millis first, std::uint32_t count, Millis most) {
  return std::min(most, first * std::exp2(static_cast<double>(std::min(count, 30U)) - 1));
}

std::string figures(const Outlook& outlook) {
  std::string latency = format_millis(outlook.latency);
  if (outlook.shortfall <= kShortfallMin) return latency;
  return fmt::format("{} with {:.0f} % of the demand unmet", latency, 100 * outlook.shortfall);
}

class Step {
 public:
  Step(ControlState state, Millis now, Replanner& planner)
      : decision_{std::move(state)}, state_(decision_.state), now_(now), planner_(planner) {}

  Decision run(const Observation& seen) && {
    observe(seen);
    replan(seen.has_new_demand || has_tried_);
    abort_unusable();
    state_.routes.set_schedule(has_usable() ? dispatch::RetrySchedule{intervals(kRetry), intervals(kHoldMax), intervals(kMemory)}
                                            : dispatch::RetrySchedule{kUrgentRetry, kUrgentRetryMax, intervals(kMemory)});
    fail_over();
    follow_candidate();
    switch_to_candidate();
    reconcile_installations();
    try_recovery();
    if (state_.settings.probes) probe();
    for (const Installation* ready : ready_by_preference()) publish(*ready);
    return std::move(decision_);
  }

 private:
  Millis intervals(double count) const { return count * state_.settings.switch_interval; }

  bool is_losing() const { return now_ - state_.loss_at < intervals(kLossMemory); }

  Millis back_off() const {
    const Millis rest = kBackOffShare * (now_ - *state_.steady_since);
    return is_losing() ? std::min(rest, intervals(kTrialPeriod)) : rest;
  }

  const std::optional<Outlook>& outlook(PlanId plan) {
    const auto [known, is_new] = outlooks_.try_emplace(plan);
    if (is_new) known->second = planner_.outlook(plan, state_.conditions);
    return known->second;
  }

  void publish(const Installation& ready) {
    decision_.routes.push_back(ready.key);
    const std::optional<Outlook>& known = outlook(ready.route.plan);
    // An active plan that has become slow is accepted as it is only while no other is better.
    const bool is_superseded = ready.key == state_.active && state_.candidate;
    if (known) decision_.facts[ready.key] = {known->links, is_superseded ? Millis(0) : known->latency};
  }

  const Installation* by_id(std::optional<InstallId> id) {
    const auto found = std::ranges::find_if(state_.routes.sessions(), [&](const Installation& one) { return one.key == id; });
    return found == state_.routes.sessions().end() ? nullptr : &*found;
  }

  const Installation* by_plan(std::optional<PlanId> plan) {
    const auto found =
        std::ranges::find_if(state_.routes.sessions(), [&](const Installation& one) { return one.route.plan == plan; });
    return found == state_.routes.sessions().end() ? nullptr : &*found;
  }

  std::string with_conditions(const std::string& why) const {
    const std::string conditions = describe(state_.cluster, state_.conditions);
    return conditions.empty() ? why : fmt::format("{} ({})", why, conditions);
  }

  // Only a loss raises the demand, so a caller that is on time keeps its plan.
  void follow_demand(const Observation& seen) {
    const Millis memory = intervals(1);
    state_.recent_requests *= std::exp((std::exchange(state_.counted_at, now_) - now_) / memory);
    state_.recent_requests += static_cast<double>(seen.requests);
    const double rate = state_.recent_requests < 1 ? 0 : 1e3 * state_.recent_requests / memory.count();
    state_.demand_per_s = std::clamp(state_.demand_per_s, seen.has_losses ? rate : 0, kDemandHeld * rate);
  }

  void observe(const Observation& seen) {
    if (!state_.steady_since) state_.steady_since = now_;
    if (seen.has_losses) state_.loss_at = now_;
    follow_demand(seen);
    state_.estimator.add(seen.samples);
    for (const Sample& sample : seen.samples) note_traffic(sample, seen);
    for (const Observation::Health& node : seen.nodes) {
      // An outage looks like slowness until it is noticed.
      if (node.is_up && !state_.nodes.at(node.index).is_up) state_.estimator.forget_node(node.index);
      note_health(state_.nodes.at(node.index), node.is_up);
    }
    for (const Observation::Health& health : seen.links) {
      Resource& link = state_.links.at(health.index);
      if (health.is_up != link.is_up) state_.steady_since = now_;
      note_health(link, health.is_up);
      if (health.bytes > 0) link.measured_bytes = health.bytes;
      link.is_in_probe = false;
      link.is_probed = true;
      const Millis rest = health.is_up ? kRestFactor * health.took : Millis(0);
      link.probe_at = now_ + std::clamp(rest, intervals(kProbePeriod), intervals(1));
    }
    for (const InstallId id : seen.ready) {
      state_.routes.finish(id, {}, now_);
      const auto trial = state_.trials.find(id);
      if (trial == state_.trials.end() || !trial->second.since) continue;
      has_tried_ = true;
      trial->second = {.passed_at = *trial->second.since};
    }
    for (const Observation::Failure& failure : seen.failures) note_failure(failure);
  }

  // A link that requests measure needs no probe.
  void note_traffic(const Sample& sample, const Observation& seen) {
    if (sample.kind == Sample::Kind::kSlowdown && sample.index < state_.nodes.size())
      state_.nodes[sample.index].sampled_at = now_;
    if (sample.kind != Sample::Kind::kBandwidth || sample.index >= state_.links.size()) return;
    if (std::ranges::any_of(seen.links, [&](const Observation::Health& one) { return one.index == sample.index; })) return;
    Resource& link = state_.links[sample.index];
    link.sampled_at = now_;
    if (link.is_up && link.is_probed) link.probe_at = now_ + intervals(kProbePeriod);
  }

  // A resource that keeps failing has to stay up for longer each time before plans use it again.
  void note_health(Resource& resource, bool is_up) const {
    if (is_up == resource.is_up) return;
    resource.is_up = is_up;
    if (is_up) {
      if (resource.outages > 1) resource.usable_at = now_ + doubled(intervals(1), resource.outages - 1, intervals(kHoldMax));
      return;
    }
    if (now_ - resource.down_at > intervals(kMemory)) resource.outages = 0;
    ++resource.outages;
    resource.down_at = now_;
  }

  void note_failure(const Observation::Failure& failure) {
    const Installation* const failed = by_id(failure.installation);
    if (failed == nullptr) return;
    state_.routes.fail(failed->key, now_);
    // Probes find out which part has failed.
    if (const auto used = planner_.outlook(failed->route.plan, state_.estimator.conditions()))
      for (const std::uint32_t link : used->links) state_.links[link].probe_at = state_.links[link].probed_at = kNever;
    remove(failed->key, failed->route.plan, Action::Kind::kAbort, failure.why);
  }

  void remove(InstallId id, PlanId plan, Action::Kind how, const std::string& why) {
    decision_.actions.push_back({.kind = how, .installation = id, .plan = plan, .why = why});
    if (state_.active == id) {
      state_.active.reset();
      state_.lost = {id, plan, why};
    }
    state_.routes.remove(id);
    state_.trials.erase(id);
  }

  Conditions conditions_now() const {
    Conditions conditions = state_.estimator.conditions();
    conditions.demand_per_s = state_.demand_per_s;
    const auto is_usable = [&](const Resource& resource) { return resource.is_up && now_ >= resource.usable_at; };
    for (std::size_t i = 0; i < state_.nodes.size(); ++i) conditions.nodes[i].is_up = is_usable(state_.nodes[i]);
    for (std::size_t i = 0; i < state_.links.size(); ++i) conditions.links[i].is_up = is_usable(state_.links[i]);
    return conditions;
  }

  void replan(bool is_forced) {
    state_.conditions = conditions_now();
    if (is_forced || !state_.planned_for || differ(*state_.planned_for, state_.conditions, kReplanShare)) propose();
    if (!state_.proposed.empty()) return;
    // An unreliable route is better than none.
    for (std::vector<Resource>* resources : {&state_.nodes, &state_.links})
      for (Resource& resource : *resources) resource.usable_at = kNever;
    if (Conditions released = conditions_now(); released != state_.conditions) {
      state_.conditions = std::move(released);
      propose();
    }
  }

  void propose() {
    state_.planned_for = state_.conditions;
    state_.wants_links.reset();
    state_.proposed = planner_.propose(state_.conditions);
    plan_recovery();
  }

  // Assumes the recovery of the slow nodes that were measured least recently, and of more only if that gains nothing. Otherwise a
  // node that is still slow would hide another one that has recovered.
  void plan_recovery() {
    state_.recovery.reset();
    if (state_.proposed.empty() || state_.settings.keeps_all) return;
    std::vector<std::size_t> slow;
    for (std::size_t i = 0; i < state_.nodes.size(); ++i)
      if (state_.conditions.nodes[i].slowdown > kSlow) slow.push_back(i);
    std::ranges::sort(slow, {}, [&](std::size_t i) { return std::pair(state_.nodes[i].sampled_at, i); });
    const Installation* const active = by_id(state_.active);
    Conditions recovered = state_.conditions;
    for (std::size_t count = 0; count < slow.size() && !state_.recovery;) {
      for (const std::size_t end = std::min(slow.size(), std::max(count + 1, 2 * count)); count < end; ++count)
        recovered.nodes[slow[count]].slowdown = 1;
      const std::vector<PlanId> then = planner_.propose(recovered);
      if (then.empty()) return;
      const auto present = planner_.outlook(active != nullptr ? active->route.plan : state_.proposed.front(), recovered);
      const auto better = planner_.outlook(then.front(), recovered);
      if (present && better && gain(*present, *better) >= kGainMin) state_.recovery = then.front();
    }
  }

  // The active one first, then by outlook; those that are believed unusable last.
  std::vector<const Installation*> ready_by_preference() {
    std::vector<const Installation*> ready;
    for (const Installation& one : state_.routes.sessions())
      if (one.is_ready()) ready.push_back(&one);
    const auto rank = [&](const Installation* one) {
      const std::optional<Outlook>& known = outlook(one->route.plan);
      return std::tuple(one->key != state_.active, !known, known ? known->shortfall : 0, known ? known->cost : 0, one->key);
    };
    std::ranges::sort(ready, {}, rank);
    return ready;
  }

  bool has_usable() {
    return std::ranges::any_of(state_.routes.sessions(),
                               [&](const Installation& one) { return one.is_ready() && outlook(one.route.plan); });
  }

  // Requests stay on a route that seems down while there is no other: it may only be slow.
  void abort_unusable() {
    const bool has_other = has_usable();
    for (const Installation& one : std::vector(state_.routes.sessions()))
      if (!outlook(one.route.plan) && (has_other || !one.is_ready()))
        remove(one.key, one.route.plan, Action::Kind::kAbort, with_conditions("its route is down"));
  }

  void activate(const Installation& next, std::optional<ControlState::Lost> previous, bool is_fail_over, std::string why) {
    Action action{.kind = Action::Kind::kSwitch, .installation = next.key, .plan = next.route.plan, .why = std::move(why)};
    action.is_fail_over = is_fail_over;
    if (previous) {
      action.from = previous->plan;
      action.from_installation = previous->installation;
      state_.switched_at = now_;
    }
    decision_.actions.push_back(std::move(action));
    state_.active = next.key;
    state_.steady_since = now_;
    state_.wants_links.reset();
    state_.lost.reset();
    state_.candidate.reset();
    state_.candidate_since.reset();
    plan_recovery();
  }

  void fail_over() {
    if (state_.active) return;
    const std::vector<const Installation*> ready = ready_by_preference();
    if (ready.empty()) return;
    if (state_.lost)
      activate(*ready.front(), state_.lost, true, state_.lost->why);
    else
      activate(*ready.front(), std::nullopt, false, with_conditions("the first plan"));
  }

  void follow_candidate() {
    const Installation* const active = by_id(state_.active);
    const std::optional<Outlook> present = active != nullptr ? outlook(active->route.plan) : std::nullopt;
    const auto beats = [&](const std::optional<Outlook>& other, std::optional<PlanId> plan) {
      return other && plan && outlook(*plan) && gain(*other, *outlook(*plan)) >= kGainMin;
    };
    if (!beats(present, state_.candidate)) state_.candidate.reset();
    // A plan that waits for a retry gives way to the next one. A nearly equal plan does not displace the candidate.
    for (const PlanId plan : state_.proposed)
      if (!state_.settings.keeps_all && (by_plan(plan) != nullptr || may_install(plan)) &&
          beats(state_.candidate ? outlook(*state_.candidate) : present, plan))
        state_.candidate = plan;
    if (!state_.candidate)
      state_.candidate_since.reset();
    else if (!state_.candidate_since)
      state_.candidate_since = now_;
  }

  void switch_to_candidate() {
    const Installation* const next = by_plan(state_.candidate);
    if (next == nullptr || !next->is_ready() || now_ < state_.switched_at + intervals(1)) return;
    const Installation& active = *by_id(state_.active);
    const Outlook &from = *outlook(active.route.plan), &to = *outlook(next->route.plan);
    if (now_ - *state_.candidate_since < intervals(std::max(kConfirmation, kRegret / gain(from, to)))) return;
    // Its nodes may have slowed down or restarted while they were idle.
    if (state_.trials[next->key].passed_at < std::max(*state_.candidate_since, state_.switched_at)) return start_trial(*next);
    // A planner without profiles ranks plans, and predicts nothing.
    const bool has_figures = from.latency > Millis(0) || to.latency > Millis(0);
    const std::string why =
        has_figures ? fmt::format("predicted {} instead of {}", figures(to), figures(from)) : "it is preferred";
    activate(*next, ControlState::Lost{active.key, active.route.plan, {}}, false, with_conditions(why));
  }

  void start_trial(const Installation& installation) {
    std::optional<Millis>& since = state_.trials[installation.key].since;
    if (since) return;
    since = now_;
    decision_.actions.push_back(
        {.kind = Action::Kind::kTrial, .installation = installation.key, .plan = installation.route.plan});
  }

  bool may_install(PlanId plan) const { return now_ >= state_.routes.retry_at(plan); }

  // The best ready installation that survives every link failure which the plan survives.
  const Installation* stand_in(PlanId plan) {
    const Installation* best = nullptr;
    for (const Installation* one : ready_by_preference()) {
      const std::optional<Outlook>& known = outlook(one->route.plan);
      if (known && std::ranges::includes(outlook(plan)->links, known->links) &&
          (best == nullptr || gain(*outlook(best->route.plan), *known) > 0))
        best = one;
    }
    return best;
  }

  struct Wanted {
    std::vector<dispatch::WantedRoute> routes;
    std::map<PlanId, std::string> added;  // and why

    void insert(PlanId key) {
      if (std::ranges::count(routes, key, &dispatch::WantedRoute::plan) == 0) routes.push_back({.plan = key});
    }
  };

  void want(PlanId plan, std::string_view role, Wanted& wanted) {
    if (by_plan(plan) == nullptr) {
      if (!outlook(plan) || !may_install(plan) || state_.routes.sessions().size() + wanted.added.size() >= kInstallationsMax)
        return;
      wanted.added.emplace(plan, with_conditions(fmt::format("{}, predicted {}", role, figures(*outlook(plan)))));
    }
    wanted.insert(plan);
  }

  void follow(Wanted wanted) {
    std::set<InstallId> ready;
    for (const Installation* one : ready_by_preference()) ready.insert(one->key);
    state_.routes.want(std::move(wanted.routes));
    for (const dispatch::RouteAction& action : state_.routes.step(now_)) {
      if (action.kind == dispatch::RouteAction::Kind::kInstall)
        decision_.actions.push_back({.installation = action.session, .plan = action.plan, .why = wanted.added.at(action.plan)});
      if (action.kind == dispatch::RouteAction::Kind::kRetire)
        remove(action.session, action.plan, ready.contains(action.session) ? Action::Kind::kDrain : Action::Kind::kAbort,
               "no longer needed");
    }
  }

  // Make before break: a standby goes only when its replacement is ready.
  void reconcile_installations() {
    Wanted wanted;
    if (const Installation* active = by_id(state_.active)) wanted.insert(active->route.plan);
    if (state_.candidate) want(*state_.candidate, "better than the active plan", wanted);
    if (state_.recovery) want(*state_.recovery, "to detect the recovery of a slow node", wanted);
    // A planner that has found nothing gives no reason to drop a standby.
    for (const Installation& one : state_.routes.sessions())
      if (state_.proposed.empty() && outlook(one.route.plan)) wanted.insert(one.route.plan);
    for (const PlanId plan : state_.proposed) {
      if (!outlook(plan)) continue;
      const Installation* const other = state_.settings.keeps_all ? nullptr : stand_in(plan);
      if (other != nullptr) wanted.insert(other->route.plan);
      if (other == nullptr || gain(*outlook(other->route.plan), *outlook(plan)) >= kStandbyGain)
        want(plan, state_.active ? "standby" : "no plan is active", wanted);
    }
    follow(std::move(wanted));
  }

  // Nothing else measures a node that the active plan avoids.
  void try_recovery() {
    const Installation* const plan = by_plan(state_.recovery);
    if (plan == nullptr || !plan->is_ready() || plan->key == state_.active || !outlook(plan->route.plan)) return;
    const Millis rest = is_losing() ? Millis(0) : kRestFactor * outlook(plan->route.plan)->latency;
    const Millis period =
        std::max(std::clamp(rest, intervals(kTrialPeriod), intervals(kHoldMax)), std::min(back_off(), kTrialBackOffMax));
    if (now_ - state_.trials[plan->key].passed_at < period) return;
    for (std::size_t i = 0; i < state_.nodes.size(); ++i)
      if (state_.conditions.nodes[i].slowdown > kSlow && now_ - state_.nodes[i].sampled_at >= period) return start_trial(*plan);
  }

  // Whether another plan would be better than the active one if the links had the speed of the cluster file.
  bool waits_for_links() {
    const Installation* const active = by_id(state_.active);
    if (active == nullptr || state_.settings.keeps_all) return true;
    Conditions recovered = state_.conditions;
    for (std::size_t i = 0; i < recovered.links.size(); ++i) {
      recovered.links[i].bandwidth = std::max(1.0, recovered.links[i].bandwidth);
      recovered.links[i].rtt = std::min(state_.cluster.links[i].rtt, recovered.links[i].rtt);
    }
    const std::vector<PlanId> then = planner_.propose(recovered);
    return then.empty() || then.front() != active->route.plan;
  }

  // Whether any speed of the links that the active plan avoids, and of the nodes behind them, would make another plan better.
  bool wants_links(const Outlook& in_use) {
    const Installation* const active = by_id(state_.active);
    if (active == nullptr || state_.settings.keeps_all) return true;
    if (state_.wants_links) return *state_.wants_links;
    Conditions ideal = state_.conditions;
    for (std::uint32_t i = 0; i < ideal.links.size(); ++i) {
      if (std::ranges::binary_search(in_use.links, i)) continue;
      const Link& link = state_.cluster.links[i];
      ideal.links[i].bandwidth = kIdealBandwidth;
      ideal.links[i].rtt = std::min(link.rtt, ideal.links[i].rtt);
      double& slowdown = ideal.nodes[static_cast<std::size_t>(link.to)].slowdown;
      slowdown = std::min(1.0, slowdown);
    }
    const std::vector<PlanId> then = planner_.propose(ideal);
    return state_.wants_links.emplace(then.empty() || then.front() != active->route.plan);
  }

  // The least times between two probes of a link, and between two measurements.
  struct Rest {
    Millis probes{0};
    Millis measurements{0};
  };
  bool is_slow(std::uint32_t link) const {
    return state_.conditions.links[link].bandwidth < 1 / kSlow ||
           state_.conditions.links[link].rtt > kSlow * state_.cluster.links[link].rtt + kRoundTripSlack;
  }

  // Measurements back off to their budget; at once, if no result could change the plan. Requests show when a link that they use
  // becomes slow.
  Rest rest_of(std::uint32_t index, const Outlook& in_use) {
    const Resource& link = state_.links[index];
    if (!state_.active || !link.is_up || !link.is_probed) return {};
    const bool is_used = std::ranges::binary_search(in_use.links, index);
    if (is_used && is_slow(index) && waits_for_links()) return {};
    const Millis budgeted(1e3 * (link.measured_bytes + kMeasurementOverheadBytes) / kIdleLinkBytesPerS);
    const Millis rest = (is_used ? is_slow(index) : wants_links(in_use)) ? std::min(back_off(), budgeted) : budgeted;
    return {is_used ? Millis(0) : std::min(rest, intervals(kProbePeriodMax)), rest};
  }

  void probe() {
    const Installation* const active = by_id(state_.active);
    const Outlook in_use = active != nullptr ? outlook(active->route.plan).value_or(Outlook()) : Outlook();
    std::vector<std::uint32_t> due;
    for (std::uint32_t i = 0; i < state_.links.size(); ++i)
      if (const Resource& link = state_.links[i];
          !link.is_in_probe && now_ >= link.probe_at && now_ - link.probed_at >= rest_of(i, in_use).probes)
        due.push_back(i);
    const auto is_used = [&](std::uint32_t link) { return std::ranges::binary_search(in_use.links, link); };
    std::ranges::sort(due, {}, [&](std::uint32_t i) { return std::tuple(!is_used(i), state_.links[i].probe_at, i); });
    auto running = static_cast<std::size_t>(std::ranges::count_if(state_.links, &Resource::is_in_probe));
    for (const std::uint32_t i : due) {
      if (running++ >= kProbesMax && !is_used(i)) break;
      Resource& link = state_.links[i];
      link.is_in_probe = true;
      link.probed_at = now_;
      Action action{.kind = Action::Kind::kProbe};
      action.link = i;
      // A slow request is probably crossing it: echoes would measure what that one leaves, and wait behind it.
      const bool is_busy = is_used(i) && now_ - link.sampled_at <= intervals(kProbePeriodMax) + 2 * in_use.latency;
      // Echoes over a fast link are many bytes, and only one that holds a better plan back has to be seen to recover soon.
      action.measures =
          !is_busy && now_ - link.measured_at >= rest_of(i, in_use).measurements &&
          (now_ - link.measured_at >= intervals(kProbePeriodMax) || (is_slow(i) && (!is_used(i) || waits_for_links())));
      // Plans return to a link at the speed that it has now.
      action.measures = action.measures || !link.is_up;
      if (action.measures) link.measured_at = now_;
      action.timeout = (link.is_up && link.is_probed ? kQueuedProbeTimeout : kProbeTimeout) + 4 * state_.conditions.links[i].rtt +
                       (is_used(i) ? 2 * in_use.latency : Millis(0));
      decision_.actions.push_back(std::move(action));
    }
  }

  Decision decision_;
  ControlState& state_;
  const Millis now_;
  Replanner& planner_;
  bool has_tried_ = false;                             // a trial has ended
  std::map<PlanId, std::optional<Outlook>> outlooks_;  // under state_.conditions
};

}  // namespace

Status check_switch_interval(Millis interval) {
  if (interval >= Millis(100) && interval <= std::chrono::hours(1)) return {};
  return Error{ErrorCode::kInvalidArgument, "the switch interval must be 100ms to 1h"};
}

ControlState::ControlState(Cluster site, const ControlSettings& chosen)
    : cluster(std::move(site)),
      settings(chosen),
      estimator(cluster),
      nodes(cluster.nodes.size()),
      links(cluster.links.size()),
      conditions(estimator.conditions()) {
  // The links of other gateways carry no plan of this source, and may be metered.
  const auto reached = routes_of(cluster);
  const std::vector<NodeId> foreign = reached ? unreached_nodes(cluster, *reached) : std::vector<NodeId>();
  for (std::size_t i = 0; i < links.size(); ++i) {
    if (std::ranges::count(foreign, cluster.links[i].from) == 0) continue;
    links[i].is_probed = true;
    links[i].probe_at = Millis::max();
  }
}

InstallId ControlState::adopt(PlanId plan) {
  routes.want({{.plan = plan}});
  active = routes.step(Millis(0)).back().session;
  routes.finish(*active, {}, Millis(0));
  return *active;
}

void ControlState::note_refusal(PlanId plan, std::string why, Millis now) {
  const InstallId refused = adopt(plan);
  routes.fail(refused, now);
  routes.remove(refused);
  active.reset();
  lost = {0, plan, std::move(why)};
}

bool ControlState::is_settled() const {
  return planned_for && (!settings.probes || std::ranges::all_of(links, &Resource::is_probed)) &&
         std::ranges::all_of(routes.sessions(), &Installation::is_ready);
}

Decision step(ControlState state, const Observation& seen, Replanner& planner) {
  return Step(std::move(state), seen.now, planner).run(seen);
}

}  // namespace tideline::adapt
