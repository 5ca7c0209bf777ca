#include "runtime/dispatch/route_state.h"

#include <algorithm>
#include <cmath>
#include <utility>

namespace tideline::dispatch {
namespace {

constexpr Millis kServiceMemory{10'000};

// Until the first result of a route whose plan predicts nothing.
constexpr Millis kUnknownLatency{500};
// These two are shares of the time that the deadline leaves beyond the route's latency.
constexpr double kQueueShare = 0.35;
constexpr double kMarginShare = 0.2;
// The upper limit is the longest wait of control messages on a link with small frames.
constexpr Millis kAllowanceMin{20}, kAllowanceMax{400};
// The weights of a new result, as in TCP's estimate of the round trip.
constexpr double kTypicalWeight = 0.125, kDeviationWeight = 0.25, kLeastWeight = 0.25;
// A link that has been late for longer than a fade rests between two probes, for a share of that time.
constexpr Millis kFadeMax{10'000};
constexpr double kProbeRestShare = 0.05;
constexpr Millis kProbeRestMax{10'000};
// Lets a route make up for the jitter of its frames.
constexpr double kLimitBurst = 2;

Millis blend(Millis known, Millis sample, double weight) { return known + weight * (sample - known); }

}  // namespace

void TokenBucket::set(double rate_hz, double burst) {
  rate_hz_ = rate_hz;
  burst_ = rate_hz > 0 ? burst : 0;
  used_ = std::min(used_, burst_);
}

double TokenBucket::level(Millis now) const { return burst_ - std::max(0.0, used_ - rate_hz_ * (now - at_).count() / 1e3); }

void TokenBucket::take(Millis now) {
  used_ = std::min(burst_, burst_ - level(now) + 1);
  at_ = now;
}

double RecentCount::at(Millis now) const { return count_ * std::exp((at_ - now) / kServiceMemory); }

void RecentCount::add(Millis now, double count) {
  count_ = std::max(0.0, at(now) + count);
  at_ = now;
}

void RouteState::set_terms(const RouteTerms& next, std::optional<Millis> deadline) {
  terms = next;
  task_deadline = deadline.value_or(Millis::max());
  limit.set(terms.rate_max_hz, kLimitBurst);
  if (!is_measured) {
    least = typical = terms.latency > Millis(0) ? terms.latency : kUnknownLatency;
    engine_time = terms.engine_time;
  }
  const Millis most = std::max(kAllowanceMax, terms.latency);
  allowance = deadline ? std::clamp(kQueueShare * (*deadline - terms.latency), kAllowanceMin, most) : most;
}

LinkLane::Work RouteState::link_work(bool is_guaranteed) const {
  return {.time = terms.link_time,
          .latency = least,
          .is_spare = is_standby(),
          .is_guaranteed = is_guaranteed && !is_standby(),
          .priority = priority,
          .deadline = task_deadline};
}

EngineLane::Work RouteState::engine_work(bool is_spare, bool is_urgent) const {
  // A run that has waited on the node must not pass for one that leaves the engine idle on its way.
  const Millis beyond_engine = std::max(Millis(0), terms.latency - terms.engine_time);
  const Millis latency = link != nullptr || terms.latency <= Millis(0) ? least : std::min(least, engine_time + beyond_engine);
  return {.time = engine_time,
          .latency = latency,
          .continues = link != nullptr,
          .is_spare = is_spare,
          .patience = allowance,
          .priority = priority,
          .is_urgent = is_urgent,
          .deadline = task_deadline};
}

bool RouteState::has_engine_room(Millis now, bool is_spare) const {
  return is_within_limit(now) && (engine == nullptr || engine->has_room(now, engine_work(is_spare)));
}

bool RouteState::has_room(Millis now, bool is_spare) const {
  return has_engine_room(now, is_spare) && (link == nullptr || link->has_room(now, link_work(!is_spare)));
}

Millis RouteState::predict(Millis now, bool is_guaranteed) const {
  return link != nullptr ? link->predict(now, link_work(is_guaranteed)) : typical;
}

Millis RouteState::needs(Millis now, Millis deadline, bool is_guaranteed) const {
  return predict(now, is_guaranteed) + kMarginShare * std::max(Millis(0), deadline - least);
}

bool RouteState::wants_probe(Millis now, Millis deadline) const {
  const bool is_idle = link != nullptr ? link->is_idle() : engine != nullptr && !engine->is_occupied();
  return is_idle && now >= probe_at && needs(now, deadline, false) > deadline;
}

void RouteState::observe(Millis now, const Observed& result) {
  const bool is_first = !std::exchange(is_measured, true);
  if (result.is_on_time || is_first) on_time_at = now;
  const Millis late_for = now - on_time_at;
  if (late_for > kFadeMax) probe_at = std::max(probe_at, now + std::min(kProbeRestMax, kProbeRestShare * late_for));
  if (result.engine_time) engine_time = blend(engine_time, *result.engine_time, is_first ? 1 : kLeastWeight);
  // Only an attempt that was alone can raise it, so a standing queue is never taken for the route's own latency.
  if (result.took < least)
    least = result.took;
  else if (result.was_alone)
    least = blend(least, result.took, is_first && result.is_on_time ? 1 : kLeastWeight);
  // The losers of an outage must not delay the hedges of the next one.
  if (!result.has_won) return;
  if (is_first) typical = least;
  deviation = blend(deviation, Millis(std::abs((result.took - typical).count())), kDeviationWeight);
  typical = blend(typical, result.took, result.took < typical / 2 ? 1 - kTypicalWeight : kTypicalWeight);
}

}  // namespace tideline::dispatch
