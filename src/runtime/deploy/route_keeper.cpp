#include "runtime/deploy/route_keeper.h"

#include <algorithm>
#include <utility>

#include "core/base/backoff.h"
#include "core/base/guard.h"

namespace tideline {
namespace {

using dispatch::RouteAction;
using dispatch::RouteSet;

// A standby that takes longer, as behind a silent link, must not hold up a planned route that works.
constexpr Millis kStandbyWait{3000};
constexpr std::chrono::milliseconds kChangePoll{50};

Millis route_clock() { return std::chrono::steady_clock::now().time_since_epoch(); }

Error install_lacks_resources() { return {ErrorCode::kInternal, "out of memory or threads"}; }

}  // namespace

RouteKeeper::RouteKeeper(bool restores, OnOffer on_offer) : restores_(restores), on_offer_(std::move(on_offer)), set_(restores) {
  // Streams that failed together do not retry together.
  if (restores) set_.set_schedule({.first = Backoff(std::chrono::seconds(1), std::chrono::seconds(2)).next()});
}

RouteKeeper::~RouteKeeper() {
  stop_.cancel();
  pool_->finish();
}

dispatch::PlanKey RouteKeeper::key_of(RouteOrder::Stages stages) {
  for (const auto& [key, known] : plans_)
    if (stages.index() > 0 && known == stages) return key;
  return plans_.emplace(++last_plan_, std::move(stages)).first->first;
}

Status RouteKeeper::apply(RouteOrder order, const CancelToken& cancel) {
  // Both orders outlive the lock, since the end of a dispatcher waits for its attempts.
  const auto next = std::make_shared<RouteOrder>(std::move(order));
  Order previous;
  MutexLock lock(mutex_);
  previous = present_;
  std::map<dispatch::PlanKey, RouteOrder::Stages> in_use;
  for (const RouteSet::Entry& entry : set_.present()) in_use.insert(plans_.extract(entry.route.plan));
  for (const RouteSet::Session& session : set_.sessions()) {
    in_use.insert(plans_.extract(session.route.plan));
    if (present_->dispatcher && present_->dispatcher->has_failed(session.id)) set_.fail(session.key, route_clock());
  }
  plans_ = std::move(in_use);
  std::vector<dispatch::WantedRoute> wanted;
  for (RouteOrder::Route& route : next->routes)
    wanted.emplace_back(std::move(route.wanted)).plan = key_of(std::move(route.stages));
  // After an exception, an earlier call may have left jobs that refer to its arguments.
  deferred_.clear();
  thrown_ = nullptr;
  caller_ = cancel;
  next_ = next;
  has_new_dispatcher_ = next->dispatcher != present_->dispatcher;
  set_.want(std::move(wanted), next->takes_any);
  for (run_deferred(); set_.is_changing(); run_deferred()) {
    if (set_.offered().empty() && next->on_vacant) deferred_.push_back(std::exchange(next->on_vacant, nullptr));
    (void)has_stepped_.wait_until(lock, deadline_in(kChangePoll));
  }
  caller_.reset();
  if (thrown_ && set_.refusal()) std::rethrow_exception(thrown_);
  if (set_.refusal()) return *set_.refusal();
  const std::optional<Error> failure = set_.present().front().error;
  const auto is_installing = [](const RouteSet::Session& session) { return session.running && !session.route.is_planned; };
  const Millis until = failure ? Millis::max() : route_clock() + kStandbyWait;
  while (std::ranges::any_of(set_.sessions(), is_installing) && route_clock() < until && !cancel.cancelled())
    (void)has_stepped_.wait_until(lock, deadline_in(kChangePoll));
  return failure && set_.offered().empty() ? *failure : Status();
}

void RouteKeeper::run_deferred() {
  step();
  while (!deferred_.empty()) {
    std::function<void()> job = std::move(deferred_.front());
    deferred_.pop_front();
    const MutexPause unlocked(mutex_);
    std::exchange(job, nullptr)();
  }
}

void RouteKeeper::defer(std::function<void()> job) {
  if (caller_)
    deferred_.push_back(std::move(job));
  else
    (void)pool_->post(std::move(job));
}

void RouteKeeper::step() {
  if (stop_.cancelled()) return;
  const std::vector<RouteAction> actions = set_.step(route_clock());
  if (next_ && !set_.is_changing()) {
    if (!set_.refusal()) present_ = next_;
    next_.reset();
  }
  for (const RouteAction& action : actions) switch (action.kind) {
      case RouteAction::Kind::kInstall:
      case RouteAction::Kind::kWarm: start(action); break;
      case RouteAction::Kind::kYield:
        if (const auto client = sessions_[action.session].session.client)
          defer([client, shares = action.shares] { client->yield_shares(shares); });
        break;
      case RouteAction::Kind::kOffer: offer(); break;
      case RouteAction::Kind::kRetire: retire(action.session); break;
    }
  has_stepped_.notify_all();
  const std::optional<Millis> due = set_.next_restore();
  if (!due || std::exchange(timer_, due) == due) return;
  const auto restore = [this] {
    const MutexLock lock(mutex_);
    timer_.reset();
    step();
  };
  (void)pool_->post(restore, SteadyTime(std::chrono::ceil<Nanos>(*due)));
}

void RouteKeeper::offer() {
  std::map<std::size_t, RouteSession> offered;
  for (const auto& [position, key, id] : set_.offered()) {
    dispatch::Route& route = (offered[position] = sessions_.at(key).session).route;
    route.id = id;
    route.terms = present_->routes[position].terms;
    if (const auto& install_cut = present_->routes[position].install_cut) route.install_cut = install_cut;
  }
  on_offer_(offered);
  std::vector<dispatch::Route> routes;
  for (auto& [position, session] : offered) routes.push_back(std::move(session.route));
  if (present_->dispatcher) present_->dispatcher->offer(present_->contract, std::move(routes));
}

void RouteKeeper::start(const RouteAction& action) {
  const Held& held = sessions_[action.session];
  const RouteOrder::Route& route = (action.is_of_change ? next_ : present_)->routes[action.position];
  if (action.is_of_change || !restores_)
    return defer([this, action, route, session = held.session, cancel = *caller_] { perform(action, route, session, cancel); });
  const auto in_background = [this, action, route, held] {
    const auto by_stop = stop_.watch([&] { held.retired.cancel(); });
    perform(action, route, held.session, held.retired);
  };
  if (!pool_->post(in_background)) set_.finish(action.session, install_lacks_resources(), route_clock());
}

void RouteKeeper::perform(const RouteAction& action, const RouteOrder::Route& route, RouteSession session,
                          const CancelToken& cancel) {
  Status outcome = install_lacks_resources();
  std::exception_ptr thrown;
  try {
    outcome = route.perform(action, session, cancel);
  } catch (...) {
    if (action.is_of_change)
      thrown = std::current_exception();
    else
      report_exception("installing a route");
  }
  const MutexLock lock(mutex_);
  if (thrown) thrown_ = thrown;
  if (const auto held = sessions_.find(action.session); held != sessions_.end()) std::swap(held->second.session, session);
  set_.finish(action.session, outcome, route_clock());
  step();
}

void RouteKeeper::retire(dispatch::SessionKey key) {
  Held held = std::move(sessions_[key]);
  sessions_.erase(key);
  std::erase_if(draining_, [](const auto& route) { return route.first.expired(); });
  draining_.emplace_back(held.session.route.executor, held.session.route.abort);
  defer([held = std::move(held), may_get_requests = has_new_dispatcher_] {
    held.retired.cancel();
    if (held.session.client && !held.session.route.abort.cancelled()) held.session.client->release_shares(may_get_requests);
  });
}

void RouteKeeper::abort(const std::vector<Plan>& working) {
  const MutexLock lock(mutex_);
  deferred_.clear();
  caller_.emplace();
  for (const auto& [executor, requests] : draining_) requests.cancel();
  for (const RouteSet::Session& session : std::vector(set_.sessions())) {
    const Plan* const plan = std::get_if<Plan>(&plans_[session.route.plan]);
    if (plan != nullptr && std::ranges::count(working, *plan) > 0) continue;
    if (present_->dispatcher) present_->dispatcher->abort(session.id);
    set_.remove(session.key);
    retire(session.key);
  }
  if (!set_.is_changing()) run_deferred();
  caller_.reset();
}

void RouteKeeper::mark_lost() {
  const MutexLock lock(mutex_);
  set_.mark_lost();
}

std::function<void(dispatch::RouteId, bool)> RouteKeeper::failure_handler() {
  // The pool takes no job after the keeper's end.
  return [this, pool = pool_](dispatch::RouteId id, bool has_worked) {
    (void)pool->post([this, id, has_worked] {
      const MutexLock lock(mutex_);
      const auto session = std::ranges::find(set_.sessions(), id, &RouteSet::Session::id);
      if (session != set_.sessions().end()) set_.fail(session->key, route_clock(), has_worked);
      step();
    });
  };
}

std::map<std::size_t, Error> RouteKeeper::errors() const {
  const MutexLock lock(mutex_);
  std::map<std::size_t, Error> errors;
  for (std::size_t i = 0; i < set_.present().size(); ++i)
    if (const auto& error = set_.present()[i].error) errors.emplace(i, *error);
  return errors;
}

}  // namespace tideline
