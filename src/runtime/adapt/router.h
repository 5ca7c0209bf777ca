// Router: which installation a request takes, when it is hedged on another, and whether it is retried after a failure
// (docs/internals/controller.md#hedging). None of this waits for a step of the controller. A value without clock or thread.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <vector>

#include "core/base/error_kinds.h"
#include "core/base/result.h"
#include "runtime/adapt/controller.h"
#include "runtime/adapt/hedge_policy.h"

namespace tideline::adapt {

// Bounds the damage of a request that crashes every node that it reaches.
inline constexpr std::uint32_t kAttemptsMax = 8;

// Whether the route is at fault, and not the request. A node that shuts down cancels its requests. kCorrupt is also the code of a
// damaged image, which would fail on every route.
inline bool is_route_failure(const Error& error) {
  return error.code == ErrorCode::kDisconnected || error.code == ErrorCode::kNotFound || error.code == ErrorCode::kCancelled ||
         error.code == ErrorCode::kUnauthenticated || is_draining(error);
}

class Router {
 public:
  // Without a policy nothing is hedged.
  explicit Router(std::optional<HedgePolicy> hedging = {}) : hedging_(hedging) {}

  // Decision::routes and Decision::facts.
  void follow(std::vector<InstallId> routes, const std::map<InstallId, RouteFacts>& facts = {});
  // The first one is preferred. Empty: the request waits.
  const std::vector<InstallId>& routes() const { return routes_; }
  // An attempt has ended with a route failure.
  void fail(InstallId installation);

  // Whether another route avoids one of its links.
  bool has_standby(InstallId route) const { return standby_latency(route).has_value(); }
  // The routes on which an attempt may begin, by preference. `overdue_on`: those of the request's earlier attempts.
  std::vector<InstallId> open_routes(std::span<const InstallId> overdue_on = {}) const;
  // After this time an attempt is overdue.
  Millis hedge_delay(InstallId route) const;
  // `change`: 1 when an attempt becomes overdue, and -1 when that attempt or its request ends.
  void count_overdue(InstallId route, int change);
  // An attempt has returned its request's result.
  void won(InstallId route, Millis latency);
  // An attempt is still running, and another has returned the result. True: it goes on as the route's trial; otherwise cancel it.
  bool lost(InstallId route, InstallId winner, Millis now);
  // A request skips this route. True: send it there too, as the route's trial.
  bool begin_trial(InstallId route, Millis now);
  // `latency`: nothing if the trial has failed, or ended before it had crossed the links.
  void end_trial(InstallId route, std::optional<Millis> latency, Millis now);
  // Since when requests avoid the route.
  std::optional<Millis> suspended_since(InstallId route) const;

 private:
  struct Known {
    RouteFacts facts = {};
    std::deque<Millis> latencies = {};  // of the latest attempts that won
    std::uint32_t unsummarised = 0;
    Millis median{0};
    Millis high{0};
    int overdue = 0;
    std::optional<Millis> suspended_since = {};
    bool is_in_trial = false;
    Millis trial_at = kNever;
    Millis typical() const { return latencies.empty() ? facts.expected : median; }
  };
  // Whether `route` is `other`, or crosses all links of an `other` that has some.
  bool depends_on(InstallId route, InstallId other) const;
  std::optional<Millis> standby_latency(InstallId route) const;
  void resume(InstallId route);

  std::optional<HedgePolicy> hedging_;
  std::vector<InstallId> routes_;
  std::set<InstallId> failed_;        // until the controller has heard of it
  std::map<InstallId, Known> known_;  // of routes_
};

}  // namespace tideline::adapt
