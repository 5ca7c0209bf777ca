// StreamRoutes: a stream's first plan and its fall-back plan as routes of the node's dispatcher. A route that has failed is
// installed again with a back-off, so the stream needs no coordinator for that. Thread-safe; one follow() at a time.
#pragma once

#include <memory>
#include <string>

#include "core/base/mutex.h"
#include "net/health/health_monitor.h"
#include "runtime/deploy/stream_plan.h"
#include "runtime/dispatch/dispatch_executor.h"
#include "runtime/events/hosted_dispatch.h"

namespace tideline::streams {

class StreamRoutes final : public Executor {
 public:
  // If it begins without a fall-back plan, it can get none, and a request whose route is down fails at once. `transport` must
  // outlive it.
  StreamRoutes(Transport& transport, const std::string& task, bool has_fallback);
  ~StreamRoutes() override;
  StreamRoutes(const StreamRoutes&) = delete;
  StreamRoutes& operator=(const StreamRoutes&) = delete;

  // The caller has tried to install `first`. `fallback` is installed here, unless it is the present one. Fails only if neither
  // is installed, with the error of `first`. REQUIRES: `fallback` is null unless takes_fallback().
  Status follow(const HostedDispatch& terms, const std::shared_ptr<StreamPlan>& first,
                const std::shared_ptr<StreamPlan>& fallback, const CancelToken& cancel);

  // This must outlive the request.
  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override { return dispatcher_.start(request); }

  bool takes_fallback() const { return takes_fallback_; }
  // Null: there is none.
  std::shared_ptr<StreamPlan> fallback() const;
  bool is_on_fallback() const;
  // The fall-back plan could not be installed; that is retried.
  bool lacks_fallback() const;
  // A plan cannot be installed until its segments are pushed again.
  bool lacks_segment() const;

 private:
  struct Slot {
    std::shared_ptr<StreamPlan> plan = nullptr;
    dispatch::RouteId route = 0;  // 0: it is not installed
    std::uint64_t revision = 0;   // of the plan, when it got that id
    CancelToken replaced = {};    // ends an installation, which would keep the plan's shares
  };

  dispatch::DispatchOptions dispatch_options(bool has_fallback);
  void note_failure(const dispatch::Route& route, const Error& error);
  Status restore(bool is_first, const CancelToken& stop);
  void publish() TIDELINE_REQUIRES(mutex_);

  const std::string log_prefix_;
  const bool takes_fallback_;
  mutable Mutex mutex_;
  HostedDispatch terms_ TIDELINE_GUARDED_BY(mutex_);
  Slot first_ TIDELINE_GUARDED_BY(mutex_);
  Slot fallback_ TIDELINE_GUARDED_BY(mutex_);
  dispatch::RouteId last_route_ TIDELINE_GUARDED_BY(mutex_) = 0;
  bool is_closed_ TIDELINE_GUARDED_BY(mutex_) = false;  // checks no longer use the dispatcher
  HealthMonitor first_health_;
  HealthMonitor fallback_health_;
  dispatch::DispatchExecutor dispatcher_;  // last: its callbacks use the members above
};

}  // namespace tideline::streams
