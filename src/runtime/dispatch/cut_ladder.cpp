#include "runtime/dispatch/cut_ladder.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "runtime/dispatch/guarantee_risk.h"

namespace tideline::dispatch {
namespace {

// The depth moves by the gain times the load's distance from its target, once in the time that a change needs to show.
constexpr double kTargetLoad = 0.85, kDepthGain = 0.6;
constexpr Millis kFeedbackTimeMin{500};
// Utilisation ends at 1. Each run that a request has waited for counts as this much more, and a lost request as the most.
constexpr double kLoadPerWait = 0.05, kLoadErrorMax = 0.35;
// A request that has waited for less than this share of its run had the server to itself.
constexpr double kNotableWait = 0.1;
// All callers add the same and lose in proportion, so those that join late converge to the others.
constexpr double kDepthDecay = 0.03;

// If all requests took a cut. An installed one may exceed its gateway, since a request that would wait there takes another.
constexpr double kInstalledGatewayUseMax = 1.3, kLinkUseMax = 0.7;
constexpr double kBacklogMax = 0.2;  // of the cut's time on the gateway
// A deeper cut leaves this share of the deadline for the server's queue.
constexpr double kServerQueueShare = 0.1;
constexpr double kCutOverdue = 1.5;  // in latencies
constexpr double kReliefMin = 0.05;
constexpr std::size_t kStartsKept = 9;

constexpr Millis kLevelHold{5000}, kLevelMemory{20'000};
constexpr double kQuickWeight = 0.5, kSteadyWeight = 0.2;
// A time says nothing about another one that is so many times longer.
constexpr double kExtrapolationMax = 8;
// Lost requests bring no times. On a full server, each further loss on a deeper cut makes its gateway seem so much slower.
constexpr double kLossSuspicion = 1.2;
constexpr double kLossBackOff = 2.5;
constexpr int kLossesCounted = 5;
// After so many losses in a row, one request takes the shallower cut, which arrives earlier and measures the gateway.
constexpr int kStarvedLosses = 3;

constexpr std::size_t kWantedMax = 2;
// A cut that has not been needed for so long gives way to another one, or is removed.
constexpr Millis kCutReplacedAfter{30'000}, kCutRemovedAfter{600'000};
constexpr Millis kCutRetry{10'000};
constexpr int kCutRetryDoublings = 6;

}  // namespace

double CutLadder::Level::at(Millis now) const {
  return std::lerp(nominal_, value_, std::exp(std::min(Millis(0), at_ + kLevelHold - now) / kLevelMemory));
}

void CutLadder::Level::add(Millis now, double sample, double weight) {
  value_ = std::lerp(at(now), sample, weight);
  at_ = now;
}

void CutLadder::set_terms(const RouteCuts& cuts, const Contract& contract) {
  cuts_ = cuts.planned.server_time > Millis(0) ? cuts : RouteCuts();
  is_guaranteed_ = contract.guaranteed_hz > 0;
  is_important_ = contract.priority > 0;
  std::erase_if(rungs_, [&](const auto& rung) { return std::ranges::count(cuts_.others, rung.first, &CutTerms::blocks) == 0; });
  for (const CutTerms& cut : cuts_.others) rungs_.try_emplace(cut.blocks);
}

Millis CutLadder::period() const {
  if (starts_.size() < 3) return Millis(0);
  // The longest gap may be the pause before the present stream.
  Millis longest{0};
  for (std::size_t i = 1; i < starts_.size(); ++i) longest = std::max(longest, starts_[i] - starts_[i - 1]);
  return (starts_.back() - starts_.front() - longest) / static_cast<double>(starts_.size() - 2);
}

Millis CutLadder::backlog(Millis now, const CutTerms& cut) const {
  const Millis on_other_workers = gateway_.at(now) * cut.gateway_time * (1 - 1.0 / cuts_.workers);
  return std::max(Millis(0), gateway_free_at_ - now - on_other_workers);
}

Millis CutLadder::latency(Millis now, const CutTerms& cut) const {
  return cut.latency + (gateway_.at(now) - 1) * cut.gateway_time + (link_.at(now) - 1) * cut.link_time +
         (server_.at(now) - 1) * cut.server_time + Millis(is_deeper(cut) ? gateway_wait_ms_.at(now) : 0);
}

bool CutLadder::fits(Millis now, const CutTerms& cut, Millis time_left) const {
  const double use_max = rungs_.at(cut.blocks).is_wanted ? kInstalledGatewayUseMax : 1;
  // The server's queue protects an important task, which must not give its slack away for lesser ones.
  const Millis margin = is_important_ ? server_.at(now) * cuts_.planned.server_time : Millis(0);
  return is_deeper(cut) && relief_of(cut) >= kReliefMin && latency(now, cut) + margin <= (1 - kServerQueueShare) * time_left &&
         gateway_.at(now) * cut.gateway_time <= use_max * cuts_.workers * period() &&
         link_.at(now) * cut.link_time <= kLinkUseMax * period();
}

const CutTerms* CutLadder::shallower(Millis now, Millis time_left) const {
  const CutTerms &first = cuts_.others.front(), &planned = cuts_.planned;
  if (is_deeper(first) || link_.at(now) * first.link_time > period()) return nullptr;
  // It should have time to wait for one other run on the server. A slow server affords that only to important tasks.
  const Millis margin = is_important_ || server_.at(now) < kSlowNode ? server_.at(now) * planned.server_time : Millis(0);
  // A server that has slowed down as much would lose more results of others than this task gains.
  const bool is_slower = gateway_.at(now) >= kSlowNode * std::max(1.0, server_.at(now));
  const bool is_late = (planned_losses_ >= kStarvedLosses && server_.at(now) < kSlowNode) ||
                       (is_slower && backlog(now, planned) + latency(now, planned) + margin > time_left);
  return is_late && latency(now, first) < latency(now, planned) ? &first : nullptr;
}

const CutTerms& CutLadder::by_depth(Millis now, Millis time_left) {
  const CutTerms* below = &cuts_.planned;
  for (const CutTerms& cut : cuts_.others) {
    const Millis wait = backlog(now, cut);
    if (!rungs_.at(cut.blocks).is_ready || wait > kBacklogMax * cut.gateway_time || !fits(now, cut, time_left - wait)) continue;
    if (relief_of(cut) > depth_) {
      carry_ += (depth_ - relief_of(*below)) / (relief_of(cut) - relief_of(*below));
      if (carry_ < 1) break;
      carry_ -= 1;
      return cut;
    }
    below = &cut;
  }
  return *below;
}

void CutLadder::want(Millis now, const CutTerms& cut) {
  Rung& rung = rungs_.at(cut.blocks);
  if (const std::vector<std::uint32_t> present = wanted(); !rung.is_wanted && present.size() >= kWantedMax) {
    Rung& idle = rungs_.at(std::ranges::min(present, {}, [&](std::uint32_t blocks) { return rungs_.at(blocks).needed_at; }));
    // Only a cut beyond both is urgent. Otherwise requests can alternate between those that are there.
    const bool is_urgent = !is_deeper(cut) || cut.blocks > present.back();
    if (now - idle.needed_at < kStartsKept * period() + (is_urgent ? Millis(0) : kCutReplacedAfter)) return;
    idle = {};
  }
  rung.is_wanted = true;
  rung.needed_at = now;
}

void CutLadder::want_ahead(Millis now, Millis time_left) {
  for (const CutTerms& cut : cuts_.others) {
    const Rung& rung = rungs_.at(cut.blocks);
    if (rung.is_wanted || rung.failures > 0 || wanted().size() >= kWantedMax) continue;
    // The rate is not known yet. A link that is slower than the gateway rarely carries it, and uploads slowly.
    const bool may_help = is_deeper(cut) ? relief_of(cut) >= kReliefMin : is_guaranteed_;
    if (may_help && cut.link_time <= cut.gateway_time && cut.latency <= (1 - kServerQueueShare) * time_left) want(now, cut);
  }
}

void CutLadder::want_deeper(Millis now, Millis time_left) {
  // The first that reaches the depth.
  const CutTerms* needed = nullptr;
  const auto is_wanted = [&](const CutTerms& cut) { return rungs_.at(cut.blocks).is_wanted; };
  double deepest = 0;
  for (const CutTerms& cut : cuts_.others) {
    if (now < rungs_.at(cut.blocks).retry_at || !fits(now, cut, time_left)) continue;
    deepest = relief_of(cut);
    if (needed == nullptr || relief_of(*needed) < depth_) needed = &cut;
  }
  if (needed == nullptr) return;
  // A new cut must show its effect before the next one is asked for.
  const auto is_pending = [](const auto& rung) { return rung.second.is_wanted && !rung.second.is_ready; };
  if (is_wanted(*needed) || std::ranges::none_of(rungs_, is_pending)) want(now, *needed);
  depth_ = std::min(depth_, deepest + kReliefMin);
}

CutLadder::Choice CutLadder::choose(Millis now, Millis time_left) {
  if (!starts_.empty() && now - starts_.back() > kLevelMemory) depth_ /= 2;
  starts_.push_back(now);
  if (starts_.size() > kStartsKept) starts_.pop_front();
  // The other tasks of a new plan start first.
  if (cuts_.installs_ahead && (!is_guaranteed_ || starts_.size() > kStartsKept / 2)) want_ahead(now, time_left);
  for (auto& [blocks, rung] : rungs_)
    if (!cuts_.installs_ahead && rung.is_wanted && now - rung.needed_at > kCutRemovedAfter) rung = {};
  const CutTerms* cut = &cuts_.planned;
  if (const CutTerms* const back = shallower(now, time_left)) {
    if (now >= rungs_.at(back->blocks).retry_at) want(now, *back);
    if (rungs_.at(back->blocks).is_ready) cut = back;
  }
  // Unless the server explains it, an overdue request shows that the gateway or the link has slowed down.
  const bool is_stalled = load_ < 1 && !overdue_at_.empty() && *overdue_at_.begin() < now;
  if (cut == &cuts_.planned && depth_ > 0 && !is_stalled) {
    want_deeper(now, time_left);
    cut = &by_depth(now, time_left);
  }
  Choice choice{.cut = *cut,
                .is_planned = cut == &cuts_.planned,
                .time_left = time_left,
                .gateway_time = gateway_.at(now) * cut->gateway_time,
                .backlog = backlog(now, *cut)};
  if (is_deeper(*cut)) choice.delay = std::max(Millis(0), choice.backlog + latency(now, *cut) - latency(now, cuts_.planned));
  if (is_deeper(*cut)) choice.overdue_at = *overdue_at_.insert(now + choice.backlog + kCutOverdue * latency(now, *cut));
  gateway_free_at_ = std::max(gateway_free_at_, now) + choice.gateway_time / cuts_.workers;
  return choice;
}

void CutLadder::observe(Millis now, const Choice& choice, const Outcome& outcome) {
  overdue_at_.extract(choice.overdue_at);
  if (!has_cuts()) return;
  // The gateway can be busy only with requests that have started since.
  const auto later = std::ranges::count_if(starts_, [&](Millis start) { return start > now - outcome.took + Nanos(1000); });
  if (!is_deeper(choice.cut) && choice.gateway_time > Millis(0) && depth_ <= 0)
    gateway_free_at_ = std::min(gateway_free_at_, now + static_cast<double>(later) * choice.gateway_time);
  // Its caller has given up before a result was due.
  if (!outcome.times && !outcome.was_shed && outcome.took < latency(now, choice.cut) + choice.cut.server_time) return;
  planned_losses_ = choice.is_planned && (!outcome.times || outcome.took > choice.time_left) ? planned_losses_ + 1 : 0;
  if (outcome.times) measure(now, choice, outcome);
  if (outcome.times || note_loss(now, choice, outcome)) steer(now, choice, outcome);
}

bool CutLadder::is_telling(const Choice& choice, Millis CutTerms::*part) const {
  return choice.cut.*part > Millis(0) &&
         (!choice.is_planned || cuts_.others.front().*part <= kExtrapolationMax * choice.cut.*part);
}

bool CutLadder::note_loss(Millis now, const Choice& choice, const Outcome& outcome) {
  const CutTerms& cut = choice.cut;
  const bool is_server_busy = outcome.was_shed || load_ > 0;
  if (!is_telling(choice, &CutTerms::gateway_time)) return is_server_busy;
  // A server sheds a request by its deadline, unless it has arrived too late.
  const bool has_arrived_in_time = outcome.was_shed && outcome.took / kSlowNode <= choice.time_left;
  const double slowdown = std::max(1.0, 1 + (outcome.took - choice.backlog - cut.latency) / cut.gateway_time);
  if (outcome.was_shed && !has_arrived_in_time) gateway_.add(now, slowdown, kQuickWeight);
  const auto rung = rungs_.find(cut.blocks);
  // With too little slack for one other run, a cut is shed also by a server that has room. On a full one, a caller that
  // gave its cut up would add to the overload.
  const bool is_tight = load_ < 1 && latency(now, cut) + 2 * cuts_.planned.server_time > choice.time_left;
  if (rung == rungs_.end() || !is_deeper(cut) || (has_arrived_in_time && !is_tight)) return is_server_busy;
  const int losses = rung->second.losses = std::min(rung->second.losses + 1, kLossesCounted);
  // The reported load lags behind the start of an overload, but the latest wait does not.
  const bool has_queue =
      load_ >= 1 || (server_wait_ > cuts_.planned.server_time && latency(now, cut) + server_wait_ > choice.time_left);
  if (has_arrived_in_time || has_queue) {
    if (losses > 1) gateway_.add(now, kLossSuspicion * gateway_.at(now), 1);
    return true;
  }
  // Its time is only a lower bound. A higher factor also delays the next try.
  gateway_.add(now, std::max(gateway_.at(now), slowdown * std::pow(kLossBackOff, losses)), 1);
  return false;
}

void CutLadder::measure(Millis now, const Choice& choice, const Outcome& outcome) {
  const CutTerms& cut = choice.cut;
  const auto rung = rungs_.find(cut.blocks);
  const CutTimes& times = *outcome.times;
  if (rung != rungs_.end()) {
    // What losses have suggested of the gateway ends with a measurement.
    if (rung->second.losses > 0 && cut.gateway_time > Millis(0))
      gateway_.add(now, std::min(gateway_.at(now), times.gateway / cut.gateway_time), 1);
    rung->second.losses = rung->second.failures = 0;
    // A first run is somewhat slower.
    if (!std::exchange(rung->second.is_warm, true) && now < choice.overdue_at) return;
  }
  if (cut.server_time > Millis(0)) server_.add(now, times.server / cut.server_time, kQuickWeight);
  if (is_telling(choice, &CutTerms::gateway_time)) {
    gateway_.add(now, times.gateway / cut.gateway_time, kQuickWeight);
    gateway_wait_ms_.add(now, std::max(Millis(0), times.gateway_wait - choice.backlog).count(), kSteadyWeight);
  }
  const Millis on_the_way = outcome.took - times.gateway_wait - times.gateway - times.server_wait - times.server;
  const Millis excess = on_the_way - (cut.latency - cut.gateway_time - cut.server_time);
  if (is_telling(choice, &CutTerms::link_time)) link_.add(now, std::max(0.0, 1 + excess / cut.link_time), kSteadyWeight);
}

void CutLadder::steer(Millis now, const Choice& choice, const Outcome& outcome) {
  double error = kLoadErrorMax;
  bool is_at_risk = !outcome.times || outcome.took > choice.time_left;
  if (const std::optional<CutTimes>& times = outcome.times) {
    const double waits = times->server_wait / (server_.at(now) * cuts_.planned.server_time + Nanos(1));
    load_ = times->server_load + (times->server_load > kTargetLoad ? kLoadPerWait * waits : 0);
    server_wait_ = times->server_wait;
    error = load_ - kTargetLoad;
    // A server that copes without a queue is left alone.
    if (depth_ > 0 ? times->server_wait < kNotableWait * times->server : waits < 1) error = std::min(0.0, error);
    const bool has_waited = times->server_wait > kRiskyWait * (choice.time_left - choice.cut.latency);
    is_at_risk = is_at_risk || (server_.at(now) > kSlowNode && (depth_ > 0 || has_waited));
  }
  if (is_at_risk) at_risk_until_ = now + kRiskTime;
  if (is_guaranteed_ && now > at_risk_until_) error = -kLoadErrorMax;
  double deepest = 0;
  Millis feedback = kFeedbackTimeMin;
  for (const CutTerms& cut : cuts_.others) {
    deepest = std::max(deepest, relief_of(cut));
    if (rungs_.at(cut.blocks).is_wanted) feedback = std::max(feedback, cut.latency);
  }
  const double weight = std::min(feedback, now - std::exchange(steered_at_, now)) / feedback;
  const double change =
      kDepthGain * std::clamp(error, -kLoadErrorMax, kLoadErrorMax) - kDepthDecay * std::max(depth_, kReliefMin);
  depth_ = std::clamp(depth_ + weight * change, 0.0, deepest);
}

std::vector<std::uint32_t> CutLadder::wanted() const {
  std::vector<std::uint32_t> found;
  for (const auto& [blocks, rung] : rungs_)
    if (rung.is_wanted) found.push_back(blocks);
  return found;
}

void CutLadder::set_ready(Millis now, std::uint32_t blocks, bool is_ready) {
  const auto found = rungs_.find(blocks);
  if (found == rungs_.end() || !found->second.is_wanted) return;
  Rung& rung = found->second;
  rung.is_ready = is_ready;
  if (!is_ready)
    rung = {.failures = std::min(rung.failures + 1, kCutRetryDoublings), .retry_at = now + kCutRetry * std::exp2(rung.failures)};
}

}  // namespace tideline::dispatch
