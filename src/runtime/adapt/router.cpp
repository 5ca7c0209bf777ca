#include "runtime/adapt/router.h"

#include <algorithm>
#include <utility>

namespace tideline::adapt {
namespace {

constexpr std::size_t kLatenciesKept = 100;
// Fewer say little about the tail.
constexpr std::size_t kLatenciesMin = 8;
constexpr double kTypicalFactor = 1.5;
constexpr double kHighFactor = 1.2;
// In latencies of the standby. A longer tail comes from outages, and must not delay the hedges of the next one.
constexpr double kTailMax = 3;
// What a busy scheduler adds to any request.
constexpr Millis kHedgeSlack{50};
constexpr Millis kUnknownLatency{500};
// A suspended route rests between two trials for this share of its time in suspension.
constexpr double kTrialRestShare = 0.05;
constexpr Millis kTrialRestMax{10'000};

}  // namespace

void Router::follow(std::vector<InstallId> routes, const std::map<InstallId, RouteFacts>& facts) {
  const auto is_gone = [&](InstallId id) { return std::ranges::find(routes, id) == routes.end(); };
  std::erase_if(failed_, is_gone);
  std::erase_if(routes, [&](InstallId id) { return failed_.contains(id); });
  for (const InstallId id : routes) {
    RouteFacts& known = known_[id].facts;
    const auto told = facts.find(id);
    if (told == facts.end()) continue;
    known.links = told->second.links;
    if (told->second.expected > Millis(0)) known.expected = told->second.expected;
  }
  std::erase_if(known_, [&](const auto& entry) { return is_gone(entry.first); });
  routes_ = std::move(routes);
}

void Router::fail(InstallId installation) {
  if (std::erase(routes_, installation) == 0) return;
  known_.erase(installation);
  failed_.insert(installation);
}

bool Router::depends_on(InstallId route, InstallId other) const {
  if (route == other) return true;
  if (!known_.contains(route) || !known_.contains(other)) return false;
  const std::vector<std::uint32_t>& links = known_.at(other).facts.links;
  return !links.empty() && std::ranges::includes(known_.at(route).facts.links, links);
}

std::optional<Millis> Router::standby_latency(InstallId route) const {
  if (!hedging_ || !known_.contains(route) || known_.at(route).facts.links.empty()) return std::nullopt;
  std::optional<Millis> least;
  for (const auto& [id, known] : known_)
    if (!depends_on(id, route)) least = std::min(known.typical(), least.value_or(Millis::max()));
  return least;
}

std::vector<InstallId> Router::open_routes(std::span<const InstallId> overdue_on) const {
  std::vector<InstallId> open;
  std::vector<InstallId> suspended;
  for (const InstallId route : routes_) {
    bool is_blocked = false;
    bool is_suspended = false;
    for (const auto& [id, known] : known_) {
      if (!depends_on(route, id)) continue;
      // An overdue request may queue on the source, where it fills no socket and can be cancelled.
      const bool may_queue = !overdue_on.empty() && known.facts.links.empty();
      is_blocked = is_blocked || (known.overdue > 0 && !may_queue) || std::ranges::find(overdue_on, id) != overdue_on.end();
      is_suspended = is_suspended || known.suspended_since;
    }
    if (!is_blocked) (is_suspended ? suspended : open).push_back(route);
  }
  // A standby has only spare capacity, which may be too little.
  return open.empty() ? suspended : open;
}

Millis Router::hedge_delay(InstallId route) const {
  const auto found = known_.find(route);
  if (found == known_.end() || !hedging_) return kUnknownLatency;
  const Known& known = found->second;
  Millis usual = std::max(known.typical(), known.facts.expected);
  if (usual <= Millis(0)) usual = kUnknownLatency;
  const Millis least = std::max(kTypicalFactor * usual, usual + kHedgeSlack);
  const Millis standby = standby_latency(route).value_or(Millis(0));
  const Millis tail = std::min(kHighFactor * known.high, standby > Millis(0) ? least + kTailMax * standby : Millis::max());
  // Leaving for a much slower standby pays only after a wait of the same order.
  const Millis wanted = std::max({known.latencies.size() < kLatenciesMin ? 2 * least : least, tail, standby / 2});
  if (!hedging_->deadline || standby > *hedging_->deadline) return wanted;
  const Millis latest = std::max(least, *hedging_->deadline - kTypicalFactor * standby - kHedgeSlack);
  return hedging_->is_last_resort ? latest : std::min(wanted, latest);
}

void Router::count_overdue(InstallId route, int change) {
  if (const auto found = known_.find(route); found != known_.end()) found->second.overdue += change;
}

void Router::won(InstallId route, Millis latency) {
  const auto found = known_.find(route);
  if (found == known_.end() || !hedging_) return;
  resume(route);
  Known& known = found->second;
  known.latencies.push_back(latency);
  if (known.latencies.size() > kLatenciesKept) known.latencies.pop_front();
  if (++known.unsummarised * kLatenciesMin < known.latencies.size() && latency <= known.high) return;
  std::vector<Millis> sorted(known.latencies.begin(), known.latencies.end());
  std::ranges::sort(sorted);
  known.unsummarised = 0;
  known.median = sorted[(sorted.size() - 1) / 2];
  // One outlier, such as a cold start, does not count.
  known.high = sorted[sorted.size() - std::min<std::size_t>(2, sorted.size())];
}

bool Router::lost(InstallId route, InstallId winner, Millis now) {
  if (!has_standby(route) || depends_on(winner, route)) return false;
  Known& known = known_.at(route);
  if (!known.suspended_since) known.suspended_since = now;
  return !std::exchange(known.is_in_trial, true);
}

bool Router::begin_trial(InstallId route, Millis now) {
  Known& known = known_.at(route);
  if (!hedging_ || !hedging_->duplicates || known.overdue > 0 || now < known.trial_at) return false;
  return !std::exchange(known.is_in_trial, true);
}

void Router::end_trial(InstallId route, std::optional<Millis> latency, Millis now) {
  const auto found = known_.find(route);
  if (found == known_.end()) return;
  Known& known = found->second;
  known.is_in_trial = false;
  known.trial_at = now + std::min(kTrialRestMax, kTrialRestShare * (now - known.suspended_since.value_or(now)));
  if (latency && *latency <= hedge_delay(route)) resume(route);
}

void Router::resume(InstallId route) {
  for (auto& [id, known] : known_)
    if (known.suspended_since && depends_on(route, id)) known.suspended_since.reset();
}

std::optional<Millis> Router::suspended_since(InstallId route) const {
  const auto found = known_.find(route);
  return found == known_.end() ? std::nullopt : found->second.suspended_since;
}

}  // namespace tideline::adapt
