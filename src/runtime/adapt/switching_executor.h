// SwitchingExecutor: sends each request by the first of its routes, and retries it on the next when a node or a link fails. While
// there is no route, requests wait for one until their timeout. Each result comes from exactly one route: RunAnswer::plan is its
// plan. A piece of video is not retried, since it needs its predecessors. It decides nothing: its owner sets the routes.
//
// Thread-safe.
//
//   switching.set_routes({next});   // requests in flight end on their previous route
//   previous->abort.cancel();       // or are retried now
#pragma once

#include <condition_variable>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <vector>

#include "runtime/adapt/router.h"
#include "runtime/executors/executor.h"

namespace tideline::adapt {

// An installed plan. Its requests in flight keep it.
struct Route {
  InstallId id = 0;  // a route that has failed is used again only under a new id
  PlanId plan = 0;
  std::shared_ptr<Executor> executor = {};
  CancelToken abort = {};
};

// The callbacks may be empty. They are called on the threads of requests.
struct SwitchingOptions {
  // False: a failed request is not retried, and its route stays in use.
  bool retries = true;
  // A retried request has its whole timeout again, for the wait and for the attempt.
  bool renews_timeout = false;
  std::function<void(const Route&, const Error&)> on_failure = {};
  // `others`: the most requests that were in flight beside it.
  std::function<void(const Route&, const InferRequest&, const InferResponse&, std::uint32_t others)> on_result = {};
  // The position of the plan that a request takes; empty: the first. Must not call this executor.
  std::function<std::size_t(const InferRequest&, std::span<const PlanId>)> choose = {};
};

class SwitchingExecutor final : public Executor {
 public:
  struct Traffic {
    std::uint64_t started = 0;
    std::uint32_t in_flight = 0;
    std::uint64_t retries = 0;
  };

  explicit SwitchingExecutor(SwitchingOptions options) : options_(std::move(options)) {}

  void set_routes(const std::vector<std::shared_ptr<const Route>>& routes);
  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override;
  // Of the latest first route.
  std::uint32_t max_in_flight() const override;

  // Nothing while there is no route.
  std::optional<PlanId> active() const;
  Traffic traffic() const;
  // The most time that a request lost because this route failed: from its first attempt to the start of the successful one.
  Millis downtime(InstallId route) const;

 private:
  class Request;
  using Lock = std::unique_lock<std::mutex>;

  const SwitchingOptions options_;
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  std::condition_variable_any has_route_;
  Router router_;
  std::map<InstallId, std::shared_ptr<const Route>> routes_;
  std::uint32_t max_in_flight_ = std::numeric_limits<std::uint32_t>::max();
  Traffic traffic_;
  std::map<InstallId, Millis> downtimes_;  // of the latest failed routes
};

}  // namespace tideline::adapt
