// SwitchingExecutor: sends each request by the first of its routes, and retries it on the next when a node or a link fails. While
// there is no route, requests wait for one until their timeout. Each result comes from exactly one route: RunAnswer::plan is its
// plan. A piece of video is not retried, since it needs its predecessors. It decides nothing: its owner sets the routes.
// With hedging, an overdue request also starts on a standby, as the Router directs, and the first result wins.
//
// Thread-safe.
//
//   switching.set_routes({next});   // requests in flight end on their previous route
//   previous->abort.cancel();       // or are retried now
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "core/platform/thread_pool.h"
#include "runtime/adapt/router.h"
#include "runtime/executors/executor.h"

namespace tideline::adapt {

// An installed plan. Its requests in flight keep it.
struct Route {
  InstallId id = 0;  // a route that has failed is used again only under a new id
  PlanId plan = 0;
  std::shared_ptr<Executor> executor = {};
  CancelToken abort = {};
  std::string name = {};  // for the log
};

// Attempts beyond the first of each request. Several executors may count together.
struct ExtraAttempts {
  std::atomic<std::uint64_t> retries = 0;
  std::atomic<std::uint64_t> hedges = 0;  // they ran beside another attempt
};

// The callbacks may be empty. They are called on several threads, until the executor is destroyed.
struct SwitchingOptions {
  // False: a failed request is not retried, and its route stays in use.
  bool retries = true;
  // A retried request has its whole timeout again, for the wait and for the attempt.
  bool renews_timeout = false;
  // Of a task that shares its nodes. Nodes run the earliest timeout first, so its backlog after a retry would make other tasks
  // late. Its requests have twice their timeout until it has caught up, which is when they wait for only a small part of this.
  std::optional<Millis> deadline = {};
  // False: without a route a request fails at once, for another executor in front of this one to retry it.
  bool waits_for_route = true;
  std::optional<HedgePolicy> hedging = {};
  // The first request that succeeds also runs on the standbys, as spare work, so that their engines are warm for a hedge.
  bool warms_standbys = false;
  std::string log_prefix = {};
  std::shared_ptr<ExtraAttempts> extra = std::make_shared<ExtraAttempts>();
  std::function<void(const Route&, const Error&)> on_failure = {};
  // `others`: the most requests that were in flight beside it. Also called for a result that came too late to be used.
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
    std::uint64_t hedges = 0;
  };

  explicit SwitchingExecutor(SwitchingOptions options);
  ~SwitchingExecutor() override { end_trials(); }
  SwitchingExecutor(const SwitchingExecutor&) = delete;
  SwitchingExecutor& operator=(const SwitchingExecutor&) = delete;

  void set_routes(const std::vector<std::shared_ptr<const Route>>& routes, const std::map<InstallId, RouteFacts>& facts = {});
  // The route is down: its requests are retried on the others.
  void abort(InstallId route);
  // Another executor takes the new requests, which would starve this one's hedges. Those become ordinary requests.
  void retire() { is_retired_ = true; }
  // Whether a route has failed, and has not been replaced.
  bool has_lost_route() const;
  // Cancels the attempts that have outlived their requests, and waits for them.
  void end_trials();
  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override;
  // Of the latest first route.
  std::uint32_t max_in_flight() const override;

  // Nothing while there is no route.
  std::optional<PlanId> active() const;
  // The name of the standby that returns the results, while requests avoid the first route.
  std::optional<std::string> standby_in_use() const;
  Traffic traffic() const;
  // The most time that a request lost because this route failed: from its first attempt to the start of the successful one.
  Millis downtime(InstallId route) const;

 private:
  class Request;
  struct Attempt;
  using Lock = std::unique_lock<std::mutex>;

  // Waits for the attempt's outcome, and reports it to the router and the callbacks.
  void complete(Attempt& attempt);
  // Whether the attempt has failed, and its route is at fault.
  bool report(const Attempt& attempt, Result<InferResponse>& outcome);
  // With the lock. The line for the log, if the route that returns the results has changed.
  std::string note_winner(const Route& winner);

  const SwitchingOptions options_;
  const std::shared_ptr<ThreadPool> pool_;  // of hedged attempts; null without hedging
  std::atomic<bool> is_retired_ = false;
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  std::condition_variable_any has_route_;
  Router router_;
  std::map<InstallId, std::shared_ptr<const Route>> routes_;
  std::uint32_t max_in_flight_ = std::numeric_limits<std::uint32_t>::max();
  Traffic traffic_;
  bool has_backlog_ = false;
  bool has_cold_standbys_ = options_.warms_standbys;
  std::map<const Attempt*, CancelToken> trials_;  // and cancelled attempts that have not ended yet
  std::condition_variable has_ended_trial_;
  std::vector<StageReport> overtaken_;  // for the next result
  std::optional<std::string> standby_in_use_;
  std::map<InstallId, Millis> downtimes_;  // of the latest failed routes
};

}  // namespace tideline::adapt
