// RouteKeeper: performs the actions of a task's RouteSet on real nodes, for a TaskHost and for a node's stream alike.
// Thread-safe; one apply() or abort() at a time.
#pragma once

#include <deque>
#include <exception>
#include <functional>
#include <map>
#include <memory>
#include <variant>
#include <vector>

#include "core/base/mutex.h"
#include "net/client/client.h"
#include "runtime/dispatch/dispatch_executor.h"
#include "runtime/dispatch/route_set.h"

namespace tideline {

class ModelExecutor;

struct RouteSession {
  dispatch::Route route = {};                       // The keeper sets its id and terms.
  std::shared_ptr<ClusterClient> client = nullptr;  // null: it holds no shares
  std::shared_ptr<ModelExecutor> model = nullptr;   // of a TaskHost
  std::optional<Plan> stands_in_for = {};           // the same
};

struct RouteOrder {
  // Without shares. The first alternative equals no other plan.
  using Stages = std::variant<std::monostate, Plan, wire::StartStream>;
  struct Route {
    Stages stages = {};
    dispatch::WantedRoute wanted = {};  // The keeper sets its plan.
    dispatch::RouteTerms terms = {};
    // Of kInstall and kWarm. A keeper that restores routes calls it after apply() too.
    std::function<Status(const dispatch::RouteAction&, RouteSession&, const CancelToken&)> perform = {};
    decltype(dispatch::Route::install_cut) install_cut = {};  // empty: that of its session
  };
  std::vector<Route> routes = {};
  dispatch::Contract contract = {};
  // May be null. One that is replaced keeps its routes, and its waiting frames end on them.
  std::shared_ptr<dispatch::DispatchExecutor> dispatcher = nullptr;
  bool takes_any = false;  // It succeeds with a standby alone.
  // Called if no route is left while the change waits for their memory. May be empty.
  std::function<void()> on_vacant = {};
};

class RouteKeeper {
 public:
  // Sees the routes before the dispatcher does, by their position in the order, and may name them. Must not call the keeper.
  using OnOffer = std::function<void(std::map<std::size_t, RouteSession>&)>;

  // `restores`: as for RouteSet. Standbys and failed routes are then installed in the background.
  RouteKeeper(bool restores, OnOffer on_offer);
  ~RouteKeeper();
  RouteKeeper(const RouteKeeper&) = delete;
  RouteKeeper& operator=(const RouteKeeper&) = delete;

  // Returns when requests take the new routes, or the change is refused.
  Status apply(RouteOrder order, const CancelToken& cancel);
  // All routes but those with these plans are down: their requests are retried on the others, or after the next apply().
  void abort(const std::vector<Plan>& working);
  void mark_lost();
  // For a dispatcher's `on_failure`, with the arguments of RouteSet::fail(). It may outlive the keeper.
  std::function<void(dispatch::RouteId, bool has_worked)> failure_handler();
  // Why the present routes could not be installed, by their position.
  std::map<std::size_t, Error> errors() const;

 private:
  struct Held {
    RouteSession session;
    CancelToken retired;  // ends an installation in the background
  };
  using Order = std::shared_ptr<const RouteOrder>;

  dispatch::PlanKey key_of(RouteOrder::Stages stages) TIDELINE_REQUIRES(mutex_);
  void step() TIDELINE_REQUIRES(mutex_);
  void offer() TIDELINE_REQUIRES(mutex_);
  void start(const dispatch::RouteAction& action) TIDELINE_REQUIRES(mutex_);
  void perform(const dispatch::RouteAction& action, const RouteOrder::Route& route, RouteSession session,
               const CancelToken& cancel) TIDELINE_EXCLUDES(mutex_);
  void retire(dispatch::SessionKey key) TIDELINE_REQUIRES(mutex_);
  // The job runs without the lock: on the thread of apply() or abort(), or else in the background.
  void defer(std::function<void()> job) TIDELINE_REQUIRES(mutex_);
  void run_deferred() TIDELINE_REQUIRES(mutex_);

  const bool restores_;
  const OnOffer on_offer_;
  const CancelToken stop_;
  mutable Mutex mutex_;
  Condition has_stepped_;
  dispatch::RouteSet set_ TIDELINE_GUARDED_BY(mutex_);
  std::map<dispatch::PlanKey, RouteOrder::Stages> plans_ TIDELINE_GUARDED_BY(mutex_);
  dispatch::PlanKey last_plan_ TIDELINE_GUARDED_BY(mutex_) = 0;
  std::map<dispatch::SessionKey, Held> sessions_ TIDELINE_GUARDED_BY(mutex_);
  Order present_ TIDELINE_GUARDED_BY(mutex_) = std::make_shared<RouteOrder>();
  Order next_ TIDELINE_GUARDED_BY(mutex_);
  // The routes that have retired, for as long as they have requests.
  std::vector<std::pair<std::weak_ptr<Executor>, CancelToken>> draining_ TIDELINE_GUARDED_BY(mutex_);
  std::optional<Millis> timer_ TIDELINE_GUARDED_BY(mutex_);
  // Of the call in progress:
  std::optional<CancelToken> caller_ TIDELINE_GUARDED_BY(mutex_);
  std::deque<std::function<void()>> deferred_ TIDELINE_GUARDED_BY(mutex_);
  std::exception_ptr thrown_ TIDELINE_GUARDED_BY(mutex_);
  bool has_new_dispatcher_ TIDELINE_GUARDED_BY(mutex_) = false;
  const std::shared_ptr<ThreadPool> pool_ = std::make_shared<ThreadPool>();
};

}  // namespace tideline
