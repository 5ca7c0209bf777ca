// StreamRoutes: makes the order for a RouteKeeper from the first plan and the fall-back plan of a stream. The node installs them
// as its own caller, and needs no coordinator to restore them. Thread-safe; one follow() at a time.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "runtime/deploy/route_keeper.h"
#include "runtime/events/hosted_dispatch.h"

namespace tideline::streams {

struct StreamCaller {
  Transport& transport;
  std::string node;
  Address address;
  std::string owner;          // on whose behalf the sessions are opened, as ClusterClient takes it
  std::uint64_t account = 0;  // as in TaskAccount
};

// Installs the first plan for as long as the executor lives.
Result<std::shared_ptr<Executor>> install_plan(const wire::StartStream& request, const StreamCaller& caller,
                                               const CancelToken& cancel);

// The terms that follow from a stored request that has none. Nothing without a fall-back plan.
// `workers`: of this node.
std::optional<HostedDispatch> implied_dispatch(const wire::StartStream& request, const std::string& node, int workers);

class StreamRoutes {
 public:
  using Open = std::function<Result<std::shared_ptr<Executor>>(const CancelToken&)>;
  struct Change {
    std::optional<HostedDispatch> terms = {};  // REQUIRES: a request with a fall-back plan has them.
    Open open = {};                            // of tiles or private inference, which replace both plans
    bool takes_frames = true;                  // Frames that were taken for the present plans can run under the next.
    bool takes_any = false;                    // these two as in RouteOrder
    std::function<void()> on_vacant = {};
    bool has_callers = false;  // Others bring its frames, and wait for their results.
  };

  StreamRoutes();
  // Returns the executor for the frames that are taken from now on. Its pending requests keep it.
  Result<std::shared_ptr<Executor>> follow(const wire::StartStream& request, const StreamCaller& caller, Change change,
                                           const CancelToken& cancel);
  void mark_lost() { keeper_.mark_lost(); }

  bool is_on_fallback() const;
  // The fall-back plan could not be installed; that is retried.
  bool lacks_fallback() const;
  // A node needs its segments pushed again.
  bool lacks_segment() const;

 private:
  dispatch::DispatchOptions dispatch_options(const std::string& log_prefix, bool has_fallback, bool has_callers);

  // Of follow():
  std::string first_path_;
  std::uint64_t generation_ = 0;  // Sessions are kept only within one.
  bool retries_ = false;          // the dispatcher
  mutable Mutex mutex_;
  std::shared_ptr<dispatch::DispatchExecutor> dispatcher_ TIDELINE_GUARDED_BY(mutex_);
  std::shared_ptr<Executor> first_ TIDELINE_GUARDED_BY(mutex_);
  RouteKeeper keeper_;  // last: its jobs use the members above
};

}  // namespace tideline::streams
