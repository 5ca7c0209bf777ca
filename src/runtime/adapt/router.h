// Router: which installation a request takes, and whether a failed request is retried. A fail-over needs no step of the
// controller: the next request already skips an installation that has failed. A value.
#pragma once

#include <algorithm>
#include <cstdint>
#include <set>
#include <vector>

#include "core/base/error_kinds.h"
#include "core/base/result.h"
#include "runtime/adapt/controller.h"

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
  // Decision::routes.
  void follow(std::vector<InstallId> routes) {
    std::erase_if(failed_, [&](InstallId id) { return std::ranges::find(routes, id) == routes.end(); });
    std::erase_if(routes, [&](InstallId id) { return failed_.contains(id); });
    routes_ = std::move(routes);
  }
  // The first one is the default. Empty: the request waits.
  const std::vector<InstallId>& routes() const { return routes_; }
  // A request's attempt number `attempt`, from 1 on, has failed with a route failure. True: retry it.
  bool fail(InstallId installation, std::uint32_t attempt) {
    if (std::erase(routes_, installation) > 0) failed_.insert(installation);
    return attempt < kAttemptsMax;
  }

 private:
  std::vector<InstallId> routes_;
  std::set<InstallId> failed_;  // until the controller has heard of it
};

}  // namespace tideline::adapt
