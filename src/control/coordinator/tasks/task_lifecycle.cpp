#include "control/coordinator/tasks/task_lifecycle.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "core/base/error_kinds.h"
#include "core/base/refusals.h"

namespace tideline::fleet::lifecycle {
namespace {

constexpr std::chrono::minutes kRedeployDelayMax{1};

Transition stop(State state, Phase phase, Error cause, std::string_view rule = {}) {
  state.phase = phase;
  state.cause = std::move(cause);
  state.failing_since.reset();
  state.retry_at = {};
  state.is_lost = state.falls_back = false;
  return {std::move(state), Action::kStop, rule};
}

Transition on(State state, const Assigned& event, SteadyTime /*now*/) {
  // A runner that cannot follow the plan holds shares that other tasks need. Their retries plan again, which must not extend the
  // time for which it may keep them.
  if (!state.has_runner() || event.has_other_nodes) state.failing_since.reset();
  // What did not fit beside the previous plan may fit beside this one.
  state.retry_at = {};
  if (state.has_runner()) return {std::move(state)};
  // A task that is down keeps its cause until a retry has succeeded.
  if (state.phase == Phase::kRefused || state.cause.message.empty()) state.cause.message = "starting";
  if (state.phase != Phase::kStarting) state.phase = Phase::kWaiting;
  return {std::move(state)};
}

Transition on(State state, const Unassigned& event, SteadyTime /*now*/) {
  return stop(std::move(state), event.is_refused ? Phase::kRefused : Phase::kDown, event.cause);
}

Transition on(State state, const Superseded& /*event*/, SteadyTime /*now*/) {
  if (!state.is_deploying()) return {std::move(state)};
  // A runner takes one change at a time, so a task that is switching waits for the end of the cancelled one.
  if (state.phase == Phase::kStarting) state.phase = Phase::kWaiting;
  return {std::move(state), Action::kCancel};
}

Transition on(State state, const Checked& event, SteadyTime now) {
  if (!state.is_pending() && state.phase != Phase::kRunning) return {std::move(state)};
  const bool has_runner = state.has_runner();
  if (has_runner && event.is_current && !state.is_lost) {
    state.phase = Phase::kRunning;
    state.failing_since.reset();
    state.retry_at = {};
    state.falls_back = false;
    return {std::move(state)};
  }
  if (now < state.retry_at || !event.can_deploy) {
    state.phase = has_runner ? Phase::kOutdated : Phase::kWaiting;
    return {std::move(state)};
  }
  state.phase = has_runner ? Phase::kSwitching : Phase::kStarting;
  state.retry_at = {};
  state.is_lost = state.falls_back = false;
  return {std::move(state), Action::kDeploy};
}

Transition on(State state, const Deployed& /*event*/, SteadyTime now) {
  if (!state.is_deploying()) return {std::move(state)};
  return {{.phase = Phase::kRunning, .deployed_at = now}};
}

Transition on(State state, const DeployFailed& event, SteadyTime now) {
  if (!state.is_deploying()) return {std::move(state)};
  const bool has_runner = state.has_runner();
  const bool lacks_shares = lacks_capacity(event.error);
  const bool has_time_left = !state.has_failed_for(kRetryTime, now);
  const SteadyTime first_failure = state.failing_since.value_or(now);
  const auto retry = [&](Nanos delay, SteadyTime failing_since, std::string_view rule, Action action = Action::kNone) {
    state.phase = has_runner ? Phase::kOutdated : Phase::kWaiting;
    state.failing_since = failing_since;
    state.retry_at = now + delay;
    if (!has_runner) state.cause = event.error;
    return Transition{std::move(state), action, rule};
  };
  if (event.was_cancelled) return retry(Nanos(0), now, "its place has changed");
  if (event.is_local)
    return retry(lacks_shares && has_time_left ? Nanos(kShareRetryDelay) : kRedeployDelay, first_failure,
                 "its servers may still take it");
  if (lacks_shares && has_runner && event.others_may_release && (event.has_results || !event.can_fall_back))
    return retry(kShareRetryDelay, now, "another task is leaving its previous plan");
  // An outage is the probes' to report, and shares may be released in a moment.
  const bool may_pass = has_time_left && (lacks_shares || is_route_failure(event.error) || is_offline(event.error));
  if (event.can_avoid && !may_pass) return retry(kRedeployDelay, first_failure, "the node is unavailable to it", Action::kReport);
  if (may_pass && event.can_fall_back && !(has_runner && event.has_results) &&
      (!lacks_shares || state.has_failed_for(kOwnSharesTime, now))) {
    state.falls_back = true;
    return retry(Nanos(0), first_failure, "it runs on its gateway meanwhile");
  }
  if (has_time_left && (has_runner || lacks_shares || event.can_avoid))
    return retry(kShareRetryDelay, first_failure, "shares may become free, or a probe moves it");
  if (!has_runner) return stop(std::move(state), Phase::kDown, event.error, "a retry cannot help");
  if (event.has_results && !event.blocks_others)
    return retry(std::clamp<Nanos>((now - first_failure) / 2, kRedeployDelay, kRedeployDelayMax), first_failure,
                 "its previous plan still gives results", Action::kReport);
  return stop(std::move(state), Phase::kDown, event.error, "its deployments have failed for too long");
}

Transition on(State state, const InputFailed& event, SteadyTime /*now*/) {
  return stop(std::move(state), Phase::kDown, event.error);
}

Transition on(State state, const Lost& /*event*/, SteadyTime /*now*/) {
  if (!state.has_runner()) return {std::move(state)};
  // A deployment in progress that succeeds has repaired it.
  if (!state.is_deploying()) state.phase = Phase::kOutdated;
  state.is_lost = true;
  return {std::move(state)};
}

struct EventText {
  std::string operator()(const Assigned& event) const { return fmt::format("Assigned(other_nodes={})", event.has_other_nodes); }
  std::string operator()(const Unassigned& event) const { return fmt::format("Unassigned({})", event.cause.message); }
  std::string operator()(const Superseded& /*event*/) const { return "Superseded"; }
  std::string operator()(const Checked& event) const {
    return fmt::format("Checked(current={} can_deploy={})", event.is_current, event.can_deploy);
  }
  std::string operator()(const Deployed& /*event*/) const { return "Deployed"; }
  std::string operator()(const DeployFailed& event) const {
    return fmt::format(
        "DeployFailed(local={} cancelled={} has_results={} others_may_release={} can_avoid={} can_fall_back={} blocks_others={} "
        "{}: {})",
        event.is_local, event.was_cancelled, event.has_results, event.others_may_release, event.can_avoid, event.can_fall_back,
        event.blocks_others, tideline::to_string(event.error.code), event.error.message);
  }
  std::string operator()(const InputFailed& event) const { return fmt::format("InputFailed({})", event.error.message); }
  std::string operator()(const Lost& /*event*/) const { return "Lost"; }
};

}  // namespace

std::string_view to_string(Phase phase) {
  switch (phase) {
    case Phase::kRefused: return "refused";
    case Phase::kDown: return "down";
    case Phase::kWaiting: return "waiting";
    case Phase::kStarting: return "starting";
    case Phase::kRunning: return "running";
    case Phase::kOutdated: return "outdated";
    case Phase::kSwitching: return "switching";
  }
  return "unknown";
}

std::string to_string(const Event& event) { return std::visit(EventText(), event); }

Transition step(const State& state, const Event& event, SteadyTime now) {
  return std::visit([&](const auto& one) { return on(state, one, now); }, event);
}

}  // namespace tideline::fleet::lifecycle
