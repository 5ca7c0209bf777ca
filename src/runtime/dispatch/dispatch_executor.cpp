#include "runtime/dispatch/dispatch_executor.h"

#include <algorithm>
#include <limits>
#include <utility>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/base/log.h"
#include "core/tensor/lists.h"
#include "runtime/executors/dropped_frame.h"

namespace tideline::dispatch {
namespace {

// A shorter time on a standby, as after a lost packet, is not reported.
constexpr Millis kStandbyNotable{2000};
// All waiting requests check the dispatcher by their own timers, and one step serves them all.
constexpr Millis kTimerStepGap{2};
constexpr std::size_t kDowntimesKept = 100;

// For the analysis of locks, which loses them in callbacks and in references to the same hub.
void assert_held([[maybe_unused]] Mutex& mutex) TIDELINE_THREAD_ATTRIBUTE(assert_capability(mutex)) {}

Millis dispatch_now() { return std::chrono::steady_clock::now().time_since_epoch(); }

SteadyTime steady_time_of(Millis time) {
  return time >= Millis(Nanos::max()) ? kNoDeadline : SteadyTime(std::chrono::ceil<Nanos>(time));
}

// Short enough to need no allocation.
Error out_of_memory() { return {ErrorCode::kOverloaded, "out of memory"}; }
Error interruption() { return {ErrorCode::kCancelled, "interrupted"}; }

Ending ending_of(const Route& route, const Result<InferResponse>& outcome) {
  if (!outcome) return {outcome.error().code == ErrorCode::kDeadlineExceeded ? Ending::Kind::kTimeout : Ending::Kind::kFailure};
  // An early exit or a cache at the first node says nothing about the route.
  if (outcome->stages.size() <= 1 && (outcome->ending > 0 || !outcome->caches.empty())) return {Ending::Kind::kShortCut};
  Ending ending;
  for (const StageReport& stage : outcome->stages)
    if (stage.node == route.terms.engine) ending.engine_time = ending.engine_time.value_or(Millis(0)) + stage.compute;
  return ending;
}

}  // namespace

// One request on one route. It may outlive its request.
struct DispatchHub::Attempt {
  DispatchExecutor& owner;
  AttemptId id = 0;  // 0: a warm-up, of which the dispatcher knows nothing
  FrameId frame = 0;
  std::shared_ptr<const Route> route = nullptr;  // until it has ended
  InferRequest request = {};                     // with a token of its own
  Millis began = dispatch_now();
  std::uint64_t ended_before = 0;  // requests of the owner, when its own began
  bool is_standby = false;
  // Of a standby attempt, which would starve once ordinary requests for its route queue on the node.
  std::optional<RouteId> queued_on = {};
  bool is_promoted = false;  // it was cancelled for that reason
  bool is_inline = false;    // its request's thread has started it, and may be waiting for it
  std::optional<CancelToken::Watch> by_abort = {};
  std::optional<Result<std::unique_ptr<Executor::Pending>>> pending = {};
};

// All private functions require the hub's mutex.
class DispatchHub::Request final : public Executor::Pending {
 public:
  Request(DispatchExecutor& owner, InferRequest request) : owner_(owner), hub_(owner.hub_), request_(std::move(request)) {}
  ~Request() override {
    by_caller_.reset();
    MutexLock lock(hub_.mutex_);
    if (frame_ == 0) return;
    guarded("ending a request", [&] {
      assert_held(hub_.mutex_);
      withdraw();
    });
    // Attempts on borrowed inputs must end before those do.
    while (is_borrowing() && running_ > 0) changed_.wait(lock);
    hub_.requests_.erase(frame_);
    --owner_.traffic_.in_flight;
  }
  Request(const Request&) = delete;
  Request& operator=(const Request&) = delete;

  void begin() {
    MutexLock lock(hub_.mutex_);
    if (is_borrowing() && owner_.usable_.size() > 1) {
      // The loser of two attempts outlives the request.
      lock.unlock();
      request_.inputs = share_inputs(copies_of(*request_.inputs));
      lock.lock();
    }
    frame_ = hub_.dispatcher_.submit(began_, owner_.task_, submission());
    ended_before_ = owner_.traffic_.started++ - owner_.traffic_.in_flight++;
    hub_.requests_[frame_] = this;
    const std::shared_ptr<Attempt> own = hub_.step(this);
    lock.unlock();
    by_caller_.emplace(request_.cancel.source(), [this] { interrupt(); });
    if (!own) return;
    own->pending = out_of_memory();
    guarded("starting a request", [&] { own->pending = own->route->executor->start(own->request); });
    lock.lock();
    // With one route nothing can overtake the attempt, so the waiting thread reads the response itself.
    if (owner_.usable_.size() > 1 && hub_.run_in_pool(own)) return;
    own->is_inline = true;
    if (guarded("starting a request", [&] {
          assert_held(hub_.mutex_);
          hub_.unattended_.insert(own->id);
        })) {
      inline_ = own;
      return;
    }
    lock.unlock();
    hub_.complete(*own);
  }

  Result<InferResponse> wait() override {
    MutexLock lock(hub_.mutex_);
    while (!outcome_) {
      if (inline_ && hub_.unattended_.erase(inline_->id) > 0) {
        const std::shared_ptr<Attempt> own = std::move(inline_);
        const MutexPause pause(hub_.mutex_);
        hub_.complete(*own);
        continue;
      }
      hub_.adopt_unattended();
      const Millis now = dispatch_now();
      // A rate limit may keep a request from all routes too.
      const bool has_route = !owner_.usable_.empty() && (first_route_ || owner_.contract_.may_drop);
      const Millis route_due = running_ > 0 || has_route ? Millis::max() : timeout_from_ + timeout();
      if (now >= route_due) {
        fail({ErrorCode::kDisconnected, fmt::format("[adapt] no route was available before the request's timeout{}",
                                                    last_error_ ? ": " + last_error_->message : "")});
        continue;
      }
      const Millis next_check = hub_.dispatcher_.next_check(now, owner_.task_, frame_);
      // An exception has lost what was decided about it.
      if (next_check == Millis::max() && running_ == 0) {
        fail(out_of_memory());
        continue;
      }
      const Millis check_at = std::min(route_due, next_check);
      if (!changed_.wait_until(lock, steady_time_of(check_at)) && dispatch_now() - hub_.stepped_at_ > kTimerStepGap)
        (void)hub_.step();
    }
    lock.unlock();
    if (!news_.empty()) log(LogLevel::kInfo, news_);
    if (is_shortfall_ && owner_.options_.on_shortfall) owner_.options_.on_shortfall();
    return std::move(*outcome_);
  }

 private:
  friend class DispatchHub;

  bool is_borrowing() const { return request_.inputs && request_.inputs.use_count() == 0; }
  Millis timeout() const { return std::min<Nanos>(request_.timeout, limits::kRequestDeadlineMax); }

  Submission submission() const {
    const bool has_arrival = request_.frame.arrived != SteadyTime();
    Submission submitted{.arrived = has_arrival ? Millis(request_.frame.arrived.time_since_epoch()) : began_,
                         .forced_at = began_ + timeout() / 2,
                         .is_ordered = request_.frame.is_video};
    if (!owner_.options_.choose || owner_.usable_.empty()) return submitted;
    std::vector<std::uint32_t> plans;
    for (const auto& route : owner_.usable_) plans.push_back(route->plan);
    submitted.preferred = owner_.usable_.at(owner_.options_.choose(request_, plans))->id;
    return submitted;
  }

  std::shared_ptr<Attempt> make_attempt(const Action& action) {
    auto attempt = std::make_shared<Attempt>(owner_, action.attempt, frame_);
    attempt->route = *std::ranges::find(owner_.usable_, action.route, &Route::id);
    attempt->ended_before = ended_before_;
    attempt->is_standby = action.is_standby;
    if (action.is_standby && owner_.contract_.may_duplicate && !owner_.options_.choose) attempt->queued_on = action.route;
    attempt->request = request_;
    attempt->request.cancel = CancelToken();
    if (!owner_.options_.renews_timeout) attempt->request.timeout -= std::chrono::duration_cast<Nanos>(attempt->began - began_);
    if (action.is_standby) attempt->request.spare_rank = spare_rank_of(owner_.contract_.priority);
    attempt->by_abort.emplace(attempt->route->abort.source(), [cancel = attempt->request.cancel] { cancel.cancel(); });
    if (action.is_hedge) ++owner_.traffic_.hedges;
    if (!action.is_hedge && failures_ > 0) ++owner_.traffic_.retries;
    if (!first_route_) first_route_ = action.route;
    // Its next check has changed.
    changed_.notify_all();
    return attempt;
  }

  // The outcome of one of its attempts.
  void take(const Attempt& attempt, const Route& route, Result<InferResponse>& outcome, bool is_route_at_fault)
      TIDELINE_REQUIRES(hub_.mutex_) {
    --running_;
    changed_.notify_all();
    if (outcome_) return;
    if (outcome) return finish(attempt, route, std::move(*outcome));
    // A standby without spare capacity fails no request.
    const bool was_refused = attempt.is_standby && outcome.error().code == ErrorCode::kOverloaded && !is_route_at_fault;
    if (was_refused || (attempt.is_promoted && !is_route_at_fault)) return;
    last_error_ = outcome.error();
    if (is_route_at_fault) ++failures_;
    if (running_ > 0) return;
    if (!is_route_at_fault || failures_ >= kAttemptsMax || request_.frame.is_video) return fail(*last_error_);
    if (owner_.options_.renews_timeout) timeout_from_ = dispatch_now();
  }

  void finish(const Attempt& winner, const Route& route, InferResponse response) TIDELINE_REQUIRES(hub_.mutex_) {
    const Millis lost = winner.began - began_;
    response.latency += lost;
    if (!owner_.overtaken_.empty()) response.overtaken = std::exchange(owner_.overtaken_, {});
    outcome_ = std::move(response);
    if (first_route_ != route.id) {
      Millis& downtime = owner_.downtimes_[*first_route_];
      downtime = std::max(downtime, lost);
      if (owner_.downtimes_.size() > kDowntimesKept) owner_.downtimes_.erase(owner_.downtimes_.begin());
    }
    news_ = owner_.note_result(route, winner.is_standby);
    cancel_dependents();
    owner_.warm_.insert(route.id);
    if (!is_borrowing()) owner_.warm_standbys(request_);
  }

  void fail(Error error) TIDELINE_REQUIRES(hub_.mutex_) {
    outcome_ = std::move(error);
    withdraw();
    changed_.notify_all();
  }

  void drop(bool is_guaranteed) TIDELINE_REQUIRES(hub_.mutex_) {
    changed_.notify_all();
    outcome_ = dropped_frame_error();
    is_shortfall_ = is_guaranteed;
    cancel_dependents();
  }

  // Attempts that hold this thread or its inputs cannot go on by themselves.
  void cancel_dependents() TIDELINE_REQUIRES(hub_.mutex_) {
    if (running_ == 0) return;
    for (const Attempt* attempt : owner_.running_)
      if (attempt->frame == frame_ && (attempt->is_inline || is_borrowing())) hub_.cancel(*attempt);
  }

  void withdraw() TIDELINE_REQUIRES(hub_.mutex_) {
    if (running_ == 0 && outcome_ && *outcome_) return;
    hub_.dispatcher_.withdraw(owner_.task_, frame_);
    if (inline_ && hub_.unattended_.contains(inline_->id)) hub_.adopt_unattended();
    cancel_dependents();
    (void)hub_.step();
  }

  // One that has failed before is a failure, whoever gives up on it.
  void interrupt() TIDELINE_EXCLUDES(hub_.mutex_) {
    guarded("cancelling a request", [&] {
      const MutexLock lock(hub_.mutex_);
      if (!outcome_) fail(last_error_.value_or(interruption()));
    });
  }

  DispatchExecutor& owner_;
  DispatchHub& hub_;
  InferRequest request_;
  const Millis began_ = dispatch_now();
  std::optional<CancelToken::Watch> by_caller_;
  // Guarded by the hub's mutex:
  Condition changed_;
  FrameId frame_ = 0;
  std::uint64_t ended_before_ = 0;
  Millis timeout_from_ = began_;
  std::shared_ptr<Attempt> inline_;
  std::uint32_t running_ = 0;
  std::uint32_t failures_ = 0;
  std::optional<RouteId> first_route_;
  std::optional<Error> last_error_;
  std::optional<Result<InferResponse>> outcome_;
  std::string news_;
  bool is_shortfall_ = false;
};

std::shared_ptr<DispatchHub::Attempt> DispatchHub::step(const Request* caller) {
  std::shared_ptr<Attempt> own;
  for (const Action& action : dispatcher_.step(dispatch_now()))
    guarded("dispatching a request", [&] {
      assert_held(mutex_);
      perform(action, caller, own);
    });
  stepped_at_ = dispatch_now();
  return own;
}

void DispatchHub::perform(const Action& action, const Request* caller, std::shared_ptr<Attempt>& own) {
  if (action.kind == Action::Kind::kCancel) {
    if (const auto attempt = attempts_.find(action.attempt); attempt != attempts_.end()) cancel(*attempt->second);
    return;
  }
  const auto found = requests_.find(action.frame);
  Request* const request = found == requests_.end() ? nullptr : found->second;
  if (action.kind == Action::Kind::kDrop) {
    if (request == nullptr) return;
    assert_held(request->hub_.mutex_);
    request->drop(action.is_guaranteed);
    return;
  }
  std::shared_ptr<Attempt> attempt;
  const auto make = [&] {
    assert_held(mutex_);
    attempt = attempts_[action.attempt] = request->make_attempt(action);
    attempt->owner.running_.insert(attempt.get());
    unattended_.insert(attempt->id);
  };
  if (request == nullptr || !guarded("starting a request", make)) {
    if (attempt) attempt->owner.running_.erase(attempt.get());
    attempts_.erase(action.attempt);
    dispatcher_.end(dispatch_now(), action.attempt, {Ending::Kind::kFailure});
    return;
  }
  ++request->running_;
  if (request == caller && !own) {
    own = attempt;
  } else if (!run_in_pool(attempt)) {
    // Without a thread, that of its request runs it.
    attempt->is_inline = true;
    request->inline_ = std::move(attempt);
    return;
  }
  unattended_.erase(action.attempt);
}

bool DispatchHub::run_in_pool(const std::shared_ptr<Attempt>& attempt) {
  bool is_posted = false;
  guarded("starting a request", [&] { is_posted = pool_.post([this, attempt] { complete(*attempt); }); });
  return is_posted;
}

void DispatchHub::adopt_unattended() {
  std::erase_if(unattended_, [&](AttemptId id) {
    assert_held(mutex_);
    return run_in_pool(attempts_.at(id));
  });
}

void DispatchHub::cancel(const Attempt& attempt) {
  // Its callbacks may write to a socket, which must not hold up the other tasks.
  if (!attempt.request.cancel.cancelled() && !pool_.post([token = attempt.request.cancel] { token.cancel(); }))
    attempt.request.cancel.cancel();
}

void DispatchHub::complete(Attempt& attempt) {
  DispatchExecutor& owner = attempt.owner;
  Result<InferResponse> outcome = out_of_memory();
  bool is_route_at_fault = false;
  Ending ending{Ending::Kind::kFailure};
  Route route;
  guarded("running a request", [&] {
    if (!attempt.pending) attempt.pending = attempt.route->executor->start(attempt.request);
    outcome = *attempt.pending ? (**attempt.pending)->wait() : attempt.pending->error();
    ending = ending_of(*attempt.route, outcome);
    route = {.id = attempt.route->id, .name = attempt.route->name};
    is_route_at_fault = owner.report(attempt, outcome);
  });
  // What the route refers to may end as soon as the outcome is known.
  attempt.pending.reset();
  attempt.by_abort.reset();
  attempt.route.reset();
  const MutexLock lock(mutex_);
  if (attempt.is_promoted && !outcome && !is_route_at_fault) ending.kind = Ending::Kind::kWithdrawn;
  guarded("ending a request", [&] {
    assert_held(mutex_);
    dispatcher_.end(dispatch_now(), attempt.id, ending);
  });
  guarded("ending a request", [&] {
    assert_held(mutex_);
    const auto request = requests_.find(attempt.frame);
    const bool is_wanted = request != requests_.end() && !request->second->outcome_;
    if (!is_wanted && attempt.id != 0 && ending.kind == Ending::Kind::kResult) owner.overtaken_ = std::move(outcome->stages);
    if (request != requests_.end()) {
      Request& own = *request->second;
      assert_held(own.hub_.mutex_);
      own.take(attempt, route, outcome, is_route_at_fault);
    }
    (void)step();
  });
  owner.running_.erase(&attempt);
  attempts_.erase(attempt.id);
  has_ended_attempt_.notify_all();
}

DispatchExecutor::DispatchExecutor(DispatchHub& hub, DispatchOptions options) : hub_(hub), options_(std::move(options)) {
  const MutexLock lock(hub_.mutex_);
  task_ = hub_.dispatcher_.add_task();
}

DispatchExecutor::~DispatchExecutor() {
  MutexLock lock(hub_.mutex_);
  guarded("ending a task", [&] {
    assert_held(hub_.mutex_);
    for (const Attempt* attempt : running_) hub_.cancel(*attempt);
  });
  while (!running_.empty()) hub_.has_ended_attempt_.wait(lock);
  guarded("ending a task", [&] {
    assert_held(hub_.mutex_);
    hub_.dispatcher_.remove_task(task_);
  });
}

bool DispatchExecutor::report(const Attempt& attempt, Result<InferResponse>& outcome) {
  const Route& route = *attempt.route;
  if (outcome) outcome->plan = route.plan;
  if (outcome && !options_.on_result) return false;
  MutexLock lock(hub_.mutex_);
  if (outcome) {
    const auto others = static_cast<std::uint32_t>(traffic_.started - attempt.ended_before - 1);
    lock.unlock();
    options_.on_result(route, attempt.request, *outcome, others);
    return false;
  }
  if (!options_.retries || (attempt.request.cancel.cancelled() && !route.abort.cancelled())) return false;
  const ErrorCode code = outcome.error().code;
  // A timeout counts if the route that was too slow has been replaced.
  const bool is_renewed =
      code == ErrorCode::kDeadlineExceeded && options_.renews_timeout && std::ranges::count(routes_, route.id, &Route::id) == 0;
  if (!is_renewed && !is_route_failure(outcome.error())) return false;
  fail(route.id);
  lock.unlock();
  if (code == ErrorCode::kCancelled)
    outcome = Error{ErrorCode::kDisconnected, "[adapt] a node or a link on the request's route is down"};
  if (options_.on_failure) options_.on_failure(route, outcome.error());
  return true;
}

void DispatchExecutor::publish_routes() {
  std::vector<std::shared_ptr<const Route>> usable;
  std::vector<RouteOffer> offers;
  for (const auto& route : routes_) {
    if (failed_.contains(route->id)) continue;
    offers.push_back({route->id, route->terms});
    usable.push_back(route);
  }
  hub_.dispatcher_.offer(task_, contract_, offers);
  usable_.swap(usable);
  for (Attempt* attempt : running_)
    if (!offers.empty() && offers.front().terms.engine.empty() && attempt->queued_on == offers.front().id &&
        !std::exchange(attempt->is_promoted, true))
      hub_.cancel(*attempt);
  (void)hub_.step();
}

void DispatchExecutor::fail(RouteId route) {
  if (std::ranges::count(routes_, route, &Route::id) > 0 && failed_.insert(route).second) publish_routes();
}

void DispatchExecutor::offer(const Contract& contract, std::vector<Route> routes) {
  // The previous ones are destroyed after the lock.
  std::vector<std::shared_ptr<const Route>> next;
  std::uint64_t window = 0;
  for (Route& route : routes) {
    if (route.terms.share > 0 || next.empty()) window += route.executor->max_in_flight();
    next.push_back(std::make_shared<const Route>(std::move(route)));
  }
  const MutexLock lock(hub_.mutex_);
  if (window > 0) max_in_flight_ = static_cast<std::uint32_t>(std::min<std::uint64_t>(window, kNoLimit));
  const auto is_same = [](const auto& a, const auto& b) { return a->id == b->id && a->terms == b->terms; };
  if (contract == contract_ && std::ranges::equal(routes_, next, is_same)) return;
  routes_.swap(next);
  const auto is_gone = [&](RouteId id) { return std::ranges::count(routes_, id, &Route::id) == 0; };
  std::erase_if(failed_, is_gone);
  std::erase_if(warm_, is_gone);
  contract_ = contract;
  publish_routes();
}

void DispatchExecutor::abort(RouteId route) {
  MutexLock lock(hub_.mutex_);
  const auto found = std::ranges::find(routes_, route, &Route::id);
  if (found == routes_.end()) return;
  const CancelToken requests = (*found)->abort;
  fail(route);
  lock.unlock();
  requests.cancel();
}

std::string DispatchExecutor::note_result(const Route& winner, bool is_standby) {
  if (usable_.empty() || options_.choose) return {};
  const Route& first = *usable_.front();
  if (!is_standby) {
    standby_since_.reset();
    const std::optional<std::string> standby = std::exchange(standby_in_use_, std::nullopt);
    return standby && standby != winner.name ? fmt::format("{}results come from '{}' again", options_.log_prefix, winner.name)
                                             : "";
  }
  if (!standby_since_) standby_since_ = dispatch_now();
  if (dispatch_now() - *standby_since_ < kStandbyNotable || std::exchange(standby_in_use_, winner.name)) return {};
  return fmt::format("{}'{}' is overdue; results come from the standby '{}'", options_.log_prefix, first.name, winner.name);
}

void DispatchExecutor::warm_standbys(const InferRequest& request) {
  if (!options_.warms_standbys || !contract_.may_duplicate || request.frame.is_video) return;
  for (const auto& route : usable_) {
    if (route->terms.share > 0 || !warm_.insert(route->id).second) continue;
    const auto attempt = std::make_shared<Attempt>(*this, 0, 0, route, request);
    attempt->request.cancel = CancelToken();
    attempt->request.spare_rank = spare_rank_of(contract_.priority);
    attempt->ended_before = traffic_.started - traffic_.in_flight;
    attempt->by_abort.emplace(route->abort.source(), [cancel = attempt->request.cancel] { cancel.cancel(); });
    running_.insert(attempt.get());
    if (!hub_.run_in_pool(attempt)) running_.erase(attempt.get());
  }
}

Result<std::unique_ptr<Executor::Pending>> DispatchExecutor::start(const InferRequest& request) {
  auto pending = std::make_unique<Request>(*this, request);
  pending->begin();
  return std::unique_ptr<Pending>(std::move(pending));
}

bool DispatchExecutor::has_failed(RouteId route) const {
  const MutexLock lock(hub_.mutex_);
  return failed_.contains(route);
}

std::uint32_t DispatchExecutor::max_in_flight() const {
  const MutexLock lock(hub_.mutex_);
  return max_in_flight_;
}

std::optional<std::uint32_t> DispatchExecutor::active() const {
  const MutexLock lock(hub_.mutex_);
  return usable_.empty() ? std::nullopt : std::optional(usable_.front()->plan);
}

std::optional<std::string> DispatchExecutor::standby_in_use() const {
  const MutexLock lock(hub_.mutex_);
  return standby_in_use_;
}

DispatchExecutor::Traffic DispatchExecutor::traffic() const {
  const MutexLock lock(hub_.mutex_);
  return traffic_;
}

Millis DispatchExecutor::downtime(RouteId route) const {
  const MutexLock lock(hub_.mutex_);
  const auto found = downtimes_.find(route);
  return found == downtimes_.end() ? Millis(0) : found->second;
}

}  // namespace tideline::dispatch
