// A request of a DispatchExecutor, from its submission to its outcome, and its attempts. Internal to dispatch/.
#pragma once

#include <algorithm>
#include <cmath>
#include <utility>

#include <fmt/format.h>

#include "core/base/dropped_frame.h"
#include "core/base/guard.h"
#include "core/base/log.h"
#include "core/tensor/lists.h"
#include "runtime/dispatch/dispatch_executor.h"
#include "runtime/dispatch/lowered_quantiser.h"

namespace tideline::dispatch {

// All waiting requests check the dispatcher by their own timers, and one step serves them all.
inline constexpr Millis kTimerStepGap{2};
inline constexpr std::size_t kDowntimesKept = 100;
// Several threads cost more processor time, so a live frame takes one core if it then needs at most this share of its time left.
inline constexpr double kOneCoreTimeShare = 0.2;

// For the analysis of locks, which loses them in callbacks and in references to the same hub.
inline void assert_held([[maybe_unused]] Mutex& mutex) TIDELINE_THREAD_ATTRIBUTE(assert_capability(mutex)) {}

inline Millis dispatch_now() { return std::chrono::steady_clock::now().time_since_epoch(); }

inline SteadyTime steady_time_of(Millis time) {
  return time >= Millis(Nanos::max()) ? kNoDeadline : SteadyTime(std::chrono::ceil<Nanos>(time));
}

// Short enough to need no allocation.
inline Error out_of_memory() { return {ErrorCode::kOverloaded, "out of memory"}; }
inline Error interruption() { return {ErrorCode::kCancelled, "interrupted"}; }

// One request on one route. It may outlive its request.
struct DispatchHub::Attempt {
  DispatchExecutor& owner;
  AttemptId id = 0;  // 0: a warm-up, of which the dispatcher knows nothing
  FrameId frame = 0;
  std::shared_ptr<const Route> route = nullptr;  // until it has ended
  InferRequest request = {};
  Millis began = dispatch_now();
  std::uint64_t ended_before = 0;  // requests of the owner, when its own began
  bool is_standby = false;
  std::uint32_t cut = 0;  // as in Action
  // Of a standby attempt, which would starve once ordinary requests for its route queue on the node.
  std::optional<RouteId> queued_on = {};
  bool is_promoted = false;  // it was cancelled for that reason, or its cut has failed
  bool is_inline = false;    // its request's thread has started it, and may be waiting for it
  std::optional<CancelToken::Watch> by_abort = {};
  std::optional<Result<std::unique_ptr<Executor::Pending>>> pending = {};

  // The request is then retried on the planned cut, which shows whether the route or the request itself is at fault.
  bool has_failed_cut(const Result<InferResponse>& outcome) const {
    return cut > 0 && !outcome && !is_dropped_frame(outcome.error()) && outcome.error().code != ErrorCode::kDeadlineExceeded &&
           !request.cancel.cancelled();
  }

  // Gives it a token of its own, which the route's abort cancels. Spare work is not charged to a node's reservation, and
  // yields there to guaranteed frames and to higher priorities.
  void prepare(bool is_spare, std::int64_t priority) {
    request.cancel = CancelToken();
    if (is_spare) request.spare_rank = spare_rank_of(priority);
    by_abort.emplace(route->abort.source(), [cancel = request.cancel] { cancel.cancel(); });
  }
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
      if (std::exchange(is_shortfall_, false) && owner_.options_.on_shortfall) {
        const MutexPause pause(hub_.mutex_);
        owner_.options_.on_shortfall();
        continue;
      }
      hub_.adopt_unattended();
      const Millis now = dispatch_now();
      // A rate limit may keep a request from all routes too.
      const bool has_route = !owner_.usable_.empty() && (first_route_ || owner_.contract_.may_drop);
      const Millis route_due = running_ > 0 || has_route ? Millis::max() : timeout_from_ + timeout();
      if (now >= route_due) {
        fail({ErrorCode::kDisconnected, fmt::format("no route was available before the request's timeout{}",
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
    Submission submitted{.arrived = arrived(),
                         .forced_at = began_ + timeout() / 2,
                         .is_ordered = request_.frame.is_video,
                         .is_replaceable = !request_.frame.is_video && request_.frame.sequence == 0,
                         .timeout_at = owner_.options_.renews_timeout ? Millis::max() : timeout_from_ + timeout()};
    if (!owner_.options_.choose || owner_.usable_.empty()) return submitted;
    std::vector<std::uint32_t> plans;
    for (const auto& route : owner_.usable_) plans.push_back(route->plan);
    submitted.preferred = owner_.usable_.at(owner_.options_.choose(request_, plans))->id;
    return submitted;
  }

  Millis arrived() const {
    return request_.frame.arrived != SteadyTime() ? Millis(request_.frame.arrived.time_since_epoch()) : began_;
  }

  bool is_overdue() const { return owner_.contract_.deadline && dispatch_now() > arrived() + *owner_.contract_.deadline; }

  wire::Urgency urgency_of(const Action& action, const Attempt& attempt) const {
    const Contract& contract = owner_.contract_;
    if (!contract.deadline) return {};
    // As in the dispatcher, the age of a backlog that may not be dropped gives it no precedence.
    const Millis due = (contract.may_drop ? arrived() : began_) + *contract.deadline;
    const Millis grace = attempt.began + std::min<Nanos>(attempt.request.timeout, limits::kRequestDeadlineMax) - due;
    const RouteTerms& terms = attempt.route->terms;
    const bool is_unhurried = contract.may_drop && terms.cores == CoreUse::kIdle && terms.latency > Millis(0) &&
                              terms.latency <= kOneCoreTimeShare * (due - attempt.began);
    return {.has_deadline = true,
            // A window of readings or sound has no successor that could replace it.
            .may_drop = contract.may_drop && !contract.keeps_late_results && request_.frame.sequence == 0,
            .is_guaranteed = action.is_guaranteed && !action.is_standby,
            .grace_ms = static_cast<std::uint32_t>(std::clamp<double>(std::round(grace.count()), 0, UINT32_MAX)),
            .priority = static_cast<std::int16_t>(contract.priority),
            .fleet = contract.fleet,
            .cores = is_unhurried ? CoreUse::kOne : terms.cores};
  }

  std::shared_ptr<Attempt> make_attempt(const Action& action) {
    auto attempt = std::make_shared<Attempt>(owner_, action.attempt, frame_);
    attempt->route = *std::ranges::find(owner_.usable_, action.route, &Route::id);
    assert_held(owner_.hub_.mutex_);
    if (!attempt->route->terms.cuts.others.empty()) owner_.follow_cuts();
    if (const auto cut = owner_.cuts_.find({action.route, action.cut}); cut != owner_.cuts_.end() && cut->second->route) {
      attempt->route = cut->second->route;
      attempt->cut = action.cut;
    }
    attempt->ended_before = ended_before_;
    attempt->is_standby = action.is_standby;
    // As spare work, the coding for a link would starve behind the reserved local runs that it replaces.
    const RouteTerms& terms = attempt->route->terms;
    const bool may_be_spare = terms.share > 0 || terms.link.empty() || owner_.contract_.guaranteed_hz <= 0;
    if (action.is_standby && may_be_spare && owner_.contract_.may_duplicate && !owner_.options_.choose)
      attempt->queued_on = action.route;
    attempt->request = request_;
    const std::uint8_t congested = action.is_congested ? request_.congested_quantiser : std::uint8_t{0};
    attempt->request.quantiser = at_level(request_.quantiser, action.quantiser, congested);
    if (!owner_.options_.renews_timeout && !outlasts_timeout())
      attempt->request.timeout -= std::chrono::duration_cast<Nanos>(attempt->began - timeout_from_);
    const Contract& contract = owner_.contract_;
    // The deadline may have grown since the task's stream began.
    if (owner_.options_.renews_timeout && contract.deadline)
      attempt->request.timeout = std::max<Nanos>(attempt->request.timeout, std::chrono::ceil<Nanos>(*contract.deadline));
    if (must_finish() && terms.link.empty()) attempt->request.timeout = std::max(attempt->request.timeout, owner_.local_timeout_);
    const bool exceeds_guarantee = !action.is_guaranteed && contract.may_drop && contract.guaranteed_hz > 0;
    attempt->prepare(may_be_spare && (action.is_standby || exceeds_guarantee), contract.priority);
    attempt->request.urgency = urgency_of(action, *attempt);
    if (action.is_hedge) ++owner_.traffic_.hedges;
    if (!action.is_hedge && last_error_) ++owner_.traffic_.retries;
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
    // The dispatcher decides whether another route gets the frame.
    if (is_dropped_frame(outcome.error())) return;
    // A standby without spare capacity fails no request.
    const bool was_refused = attempt.is_standby && outcome.error().code == ErrorCode::kOverloaded && !is_route_at_fault;
    if (was_refused || (attempt.is_promoted && !is_route_at_fault)) return;
    last_error_ = outcome.error();
    if (is_route_at_fault) ++failures_;
    if (outlasts_timeout() && last_error_->reason != ErrorReason::kShed && is_local(route.id))
      owner_.local_timeout_ = 2 * std::min<Nanos>(attempt.request.timeout, Nanos(limits::kRequestDeadlineMax) / 2);
    if (running_ > 0) return;
    if (!may_retry(route.id, is_route_at_fault)) return fail(*last_error_);
    is_shortfall_ = is_shortfall_ || outlasts_timeout();
    if (owner_.options_.renews_timeout || outlasts_timeout()) timeout_from_ = dispatch_now();
  }

  bool must_finish() const { return owner_.options_.outlasts_overload && !owner_.contract_.may_drop; }
  bool outlasts_timeout() const {
    return must_finish() && last_error_ &&
           (last_error_->reason == ErrorReason::kShed || last_error_->code == ErrorCode::kDeadlineExceeded);
  }

  // Whether its frame stays with the dispatcher, which decides where and when it runs again.
  bool may_retry(RouteId tried, bool is_route_at_fault) TIDELINE_REQUIRES(hub_.mutex_) {
    using enum ErrorCode;
    const Contract& contract = owner_.contract_;
    if (request_.frame.is_video) return false;
    if (is_route_at_fault) return failures_ < kAttemptsMax;
    if (!contract.may_duplicate) return false;
    if (outlasts_timeout() && last_error_->reason == ErrorReason::kShed) return true;
    if (is_local(tried)) return outlasts_timeout() && ++failures_ < kAttemptsMax;
    // The route stays in use: a server may refuse one request, and a silence is no proof that it is down.
    if (!owner_.options_.retries || !has_local_alternative(tried)) return false;
    const ErrorCode code = last_error_->code;
    if (code == kDeadlineExceeded) return owner_.options_.renews_timeout && !contract.may_drop && ++failures_ < kAttemptsMax;
    return contract.deadline && (code == kOverloaded || code == kInternal || code == kPermissionDenied) && failures_++ == 0;
  }

  bool is_local(RouteId id) const {
    return std::ranges::any_of(owner_.usable_, [&](const auto& route) { return route->id == id && route->terms.link.empty(); });
  }

  bool has_local_alternative(RouteId tried) const {
    return std::ranges::count(owner_.usable_, tried, &Route::id) > 0 &&
           std::ranges::any_of(owner_.usable_, [](const auto& route) { return route->terms.link.empty(); });
  }

  void finish(const Attempt& winner, const Route& route, InferResponse response) TIDELINE_REQUIRES(hub_.mutex_) {
    const Millis lost = winner.began - began_;
    response.latency += lost;
    if (is_overdue()) ++owner_.traffic_.lost;
    if (!owner_.overtaken_.empty()) response.overtaken = std::exchange(owner_.overtaken_, {});
    outcome_ = std::move(response);
    if (is_local(route.id) && dispatch_now() - winner.began < timeout() / 2) owner_.local_timeout_ = {};
    if (first_route_ != route.id) {
      Millis& downtime = owner_.downtimes_[*first_route_];
      downtime = std::max(downtime, lost);
      if (owner_.downtimes_.size() > kDowntimesKept) owner_.downtimes_.erase(owner_.downtimes_.begin());
    }
    news_ = owner_.note_result(route, winner.is_standby);
    if (news_.empty() && winner.request.quantiser != request_.quantiser && !std::exchange(owner_.has_lowered_quality_, true))
      news_ = owner_.options_.log_prefix + "frames that wait for the link are sent at a lower quality, within the budget";
    cancel_dependents();
    owner_.warm_.insert(route.id);
    if (!is_borrowing()) owner_.warm_standbys(request_);
  }

  void fail(Error error) TIDELINE_REQUIRES(hub_.mutex_) {
    if (error.code == ErrorCode::kDeadlineExceeded || is_overdue()) ++owner_.traffic_.lost;
    outcome_ = std::move(error);
    withdraw();
    changed_.notify_all();
  }

  void drop(bool is_guaranteed) TIDELINE_REQUIRES(hub_.mutex_) {
    changed_.notify_all();
    ++owner_.traffic_.lost;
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

}  // namespace tideline::dispatch
