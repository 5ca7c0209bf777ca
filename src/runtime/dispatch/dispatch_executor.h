// DispatchExecutor: runs the requests of one task on its routes, as the Dispatcher decides, and retries them when a node or a
// link fails. While there is no route, requests wait for one until their timeout. Each result comes from exactly one route:
// RunAnswer::plan is its plan. A piece of video is not retried, since it needs its predecessors. A dropped frame ends with
// dropped_frame_error().
//
// Thread-safe.
//
//   DispatchExecutor executor(transport.shared<DispatchHub>(), {});
//   executor.offer(contract, {first, standby});   // requests in flight end on their previous route
//   executor.abort(first.id);                     // or are retried now
#pragma once

#include <cstdint>
#include <functional>
#include <limits>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "core/base/mutex.h"
#include "core/platform/thread_pool.h"
#include "runtime/dispatch/dispatcher.h"
#include "runtime/executors/executor.h"

namespace tideline::dispatch {

// Bounds the damage of a request that crashes every node that it reaches.
inline constexpr std::uint32_t kAttemptsMax = 8;

// An installed plan. Its attempts keep it.
struct Route {
  RouteId id = 0;
  std::uint32_t plan = 0;
  std::shared_ptr<Executor> executor = {};
  CancelToken abort = {};
  std::string name = {};  // for the log
  RouteTerms terms = {};
  // Installs one of `terms.cuts`, and gives a copy of this route its executor, name and plan. Empty: it keeps its cut.
  std::function<Status(const CutTerms&, Route& copy, const CancelToken&)> install_cut = {};
};

// The callbacks may be empty. They are called on several threads, until the executor is destroyed.
struct DispatchOptions {
  // False: a failed request is not retried, and its route stays in use.
  bool retries = true;
  // Each attempt has the request's whole timeout, and so has each wait for a route.
  bool renews_timeout = false;
  // For tasks without a waiting caller. Shed requests are retried without limit, each time with a new timeout, and those that
  // time out on a route without a link are retried with a longer one.
  bool outlasts_overload = false;
  // The first request that succeeds also runs on the standbys, as spare work, so that their engines are warm when needed.
  bool warms_standbys = false;
  std::string log_prefix = {};
  std::function<void(const Route&, const Error&)> on_failure = {};
  // `others`: the most requests that were in flight beside it. Also called for a result that came too late to be used.
  std::function<void(const Route&, const InferRequest&, const InferResponse&, std::uint32_t others)> on_result = {};
  // A frame within the task's guarantee was dropped, or a node has shed a request that queues again.
  std::function<void()> on_shortfall = {};
  // The position of the plan that a request prefers. Must not call this executor.
  std::function<std::size_t(const InferRequest&, std::span<const std::uint32_t> plans)> choose = {};
};

class DispatchExecutor;

// The dispatcher that the tasks of one caller share, with its lock and the threads of their attempts. It must outlive them.
class DispatchHub {
 public:
  // It records its dispatcher in the log, if the level is `debug` now.
  DispatchHub();

  // As Dispatcher::hold(). `link` is a link_lane().
  void hold(const std::string& link, bool is_held) TIDELINE_EXCLUDES(mutex_);

 private:
  friend class DispatchExecutor;
  class Request;
  struct Attempt;

  // Performs the dispatcher's next actions. Returns the attempt that `caller` is to start on its own thread, if any.
  std::shared_ptr<Attempt> step(const Request* caller = nullptr) TIDELINE_REQUIRES(mutex_);
  void perform(const Action& action, const Request* caller, std::shared_ptr<Attempt>& own) TIDELINE_REQUIRES(mutex_);
  // False: there is no thread for it.
  bool run_in_pool(const std::shared_ptr<Attempt>& attempt);
  void cancel(const Attempt& attempt);
  // Their threads may be waiting for the room that they hold.
  void adopt_unattended() TIDELINE_REQUIRES(mutex_);
  // Waits for the attempt's outcome, and reports it to the dispatcher, the callbacks and its request.
  void complete(Attempt& attempt) TIDELINE_EXCLUDES(mutex_);

  Mutex mutex_;
  Dispatcher dispatcher_ TIDELINE_GUARDED_BY(mutex_);
  std::map<FrameId, Request*> requests_ TIDELINE_GUARDED_BY(mutex_);
  std::map<AttemptId, std::shared_ptr<Attempt>> attempts_ TIDELINE_GUARDED_BY(mutex_);
  // Started by their request's thread, which has not called wait() yet.
  std::set<AttemptId> unattended_ TIDELINE_GUARDED_BY(mutex_);
  Millis stepped_at_ TIDELINE_GUARDED_BY(mutex_){0};
  Condition has_ended_attempt_;
  ThreadPool pool_;  // last: its jobs use the members above
};

class DispatchExecutor final : public Executor {
 public:
  struct Traffic {
    std::uint64_t started = 0;
    std::uint32_t in_flight = 0;
    std::uint64_t retries = 0;
    std::uint64_t hedges = 0;  // attempts that ran beside another one of their request
    std::uint64_t lost = 0;    // requests that were dropped, timed out or missed their deadline
  };

  DispatchExecutor(DispatchHub& hub, DispatchOptions options);
  // Cancels the attempts that have outlived their requests, and waits for them.
  ~DispatchExecutor() override;
  DispatchExecutor(const DispatchExecutor&) = delete;
  DispatchExecutor& operator=(const DispatchExecutor&) = delete;

  // In the order of preference. Routes that have failed are left out.
  void offer(const Contract& contract, std::vector<Route> routes);
  // The route is down: its requests are retried on the others.
  void abort(RouteId route);
  // From now on, exactly the routes with these RouteTerms::option get no further requests.
  void disable(std::set<std::string> options);
  bool has_failed(RouteId route) const;

  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override;
  // Of the latest routes that had one.
  std::uint32_t max_in_flight() const override;

  // Of the first route; nothing while there is none.
  std::optional<std::uint32_t> active() const;
  // The name of the standby that returns the results, while the planned routes return none.
  std::optional<std::string> standby_in_use() const;
  Traffic traffic() const;
  // The most time that a request lost because this route failed: from its first attempt to the start of the successful one.
  Millis downtime(RouteId route) const;

 private:
  friend class DispatchHub;
  using Request = DispatchHub::Request;
  using Attempt = DispatchHub::Attempt;

  using CutKey = std::pair<RouteId, std::uint32_t>;  // with CutTerms::blocks
  struct InstalledCut {
    const CancelToken cancel;            // ends its installation
    std::shared_ptr<const Route> route;  // null until then
  };

  static constexpr std::uint32_t kNoLimit = std::numeric_limits<std::uint32_t>::max();

  // Calls the callbacks. Returns whether the attempt has failed, and its route is at fault.
  bool report(const Attempt& attempt, Result<InferResponse>& outcome) TIDELINE_EXCLUDES(hub_.mutex_);
  void publish_routes() TIDELINE_REQUIRES(hub_.mutex_);
  void fail(RouteId route) TIDELINE_REQUIRES(hub_.mutex_);
  // In dispatch_cuts.cpp. Starts to install the cuts that the dispatcher wants, and removes the others.
  void follow_cuts() TIDELINE_REQUIRES(hub_.mutex_);
  void install_cut(const CutKey& key, const Route& planned, InstalledCut& cut) TIDELINE_EXCLUDES(hub_.mutex_);
  void set_cut_ready(const CutKey& key, bool is_ready) TIDELINE_REQUIRES(hub_.mutex_);
  // The destructor waits for it.
  void in_background(std::function<void()> job) TIDELINE_REQUIRES(hub_.mutex_);
  // These two require the hub's mutex too.
  // The line for the log, if the kind of route that returns the results has changed.
  std::string note_result(const Route& winner, bool is_standby);
  void warm_standbys(const InferRequest& request);

  DispatchHub& hub_;
  const DispatchOptions options_;
  // Guarded by the hub's mutex:
  TaskId task_ = 0;
  Contract contract_;
  std::vector<std::shared_ptr<const Route>> routes_;  // as offered
  std::set<RouteId> failed_;                          // of those
  std::vector<std::shared_ptr<const Route>> usable_;  // the others
  std::set<std::string> disabled_;                    // options whose routes are not usable either
  std::set<RouteId> warm_;
  std::map<CutKey, std::shared_ptr<InstalledCut>> cuts_;
  std::set<std::pair<std::uint32_t, bool>> announced_cuts_;  // their blocks, and whether they were installed
  std::size_t background_jobs_ = 0;
  bool is_closing_ = false;
  std::uint32_t max_in_flight_ = kNoLimit;
  std::set<Attempt*> running_;  // also those without a request
  Traffic traffic_;
  std::vector<StageReport> overtaken_;  // for the next result
  Nanos local_timeout_{0};  // twice the last one that was too short for a route without a link, until that is quick again
  bool has_lowered_quality_ = false;
  std::optional<Millis> standby_since_;
  std::optional<std::string> standby_in_use_;
  std::map<RouteId, Millis> downtimes_;  // of the latest failed routes
};

}  // namespace tideline::dispatch
