#include "runtime/adapt/switching_executor.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/base/log.h"
#include "core/tensor/lists.h"
#include "runtime/adapt/adapt_report.h"

namespace tideline::adapt {
namespace {

using SwitchClock = std::chrono::steady_clock;

// A shorter suspension, as after a lost packet, is not reported.
constexpr Millis kSuspensionNotable{2000};
// An overdue request that finds no open route checks again after a quarter of its age, within these limits. At a fixed
// interval, the checks of a backlog would take the processor time that is needed to clear it.
constexpr Nanos kHedgeRecheckMin = std::chrono::milliseconds(25);
constexpr Nanos kHedgeRecheckMax = std::chrono::milliseconds(500);
// Of the deadline.
constexpr double kCaughtUpWait = 0.25;

Millis router_now() { return SwitchClock::now().time_since_epoch(); }

// One for all tasks of the process, so that an idle task holds no thread.
std::shared_ptr<ThreadPool> hedge_pool() {
  static std::mutex mutex;
  static std::weak_ptr<ThreadPool> known;
  const std::scoped_lock lock(mutex);
  std::shared_ptr<ThreadPool> pool = known.lock();
  if (!pool) known = pool = std::make_shared<ThreadPool>();
  return pool;
}

// An early exit or a cache at the first node says nothing about the route's links.
bool has_used_route(const InferResponse& response) {
  return response.stages.size() > 1 || (response.ending == 0 && response.caches.empty());
}

}  // namespace

// One request on one route. A hedged attempt runs in the pool, and may outlive its request.
struct SwitchingExecutor::Attempt {
  std::shared_ptr<const Route> route = nullptr;  // until it has ended
  InstallId id = 0;
  InferRequest request = {};  // with a token of its own
  SteadyTime began = SwitchClock::now();
  SteadyTime due = {};
  std::uint64_t ended_before = 0;  // requests of this executor, when its own began
  std::optional<CancelToken::Watch> by_abort = {};
  std::optional<Result<std::unique_ptr<Pending>>> pending = {};
  // Guarded by the executor's mutex:
  std::condition_variable_any* waiter = nullptr;  // null: its request has ended
  bool is_overdue = false;
  bool is_trial = false;
  bool is_retried = false;  // the route is at fault
  std::optional<Result<InferResponse>> outcome = {};
};

class SwitchingExecutor::Request final : public Executor::Pending {
 public:
  Request(SwitchingExecutor& owner, InferRequest request)
      : owner_(owner), request_(std::move(request)), may_hedge_(!request_.frame.is_video) {
    const Lock lock(owner_.mutex_);
    ended_before_ = owner_.traffic_.started++ - owner_.traffic_.in_flight++;
  }
  ~Request() override {
    by_request_.reset();
    Lock lock(owner_.mutex_);
    --owner_.traffic_.in_flight;
    guarded("ending a request", [&] { release(lock, nullptr); });
  }
  Request(const Request&) = delete;
  Request& operator=(const Request&) = delete;

  void begin() {
    Lock lock(owner_.mutex_);
    if (owner_.traffic_.in_flight == 1) note_wait({});
    if (!owner_.router_.routes().empty()) begin_round(lock);
  }

  Result<InferResponse> wait() override {
    while (true) {
      if (attempts_.empty()) TIDELINE_CHECK_OK(wait_for_route());
      if (!is_hedged_) owner_.complete(*attempts_.front());
      by_request_.reset();
      Lock lock(owner_.mutex_);
      const std::shared_ptr<Attempt> last = race(lock);
      if (last && *last->outcome) return finish(lock, *last);
      const bool is_retried = last && last->is_retried;
      // A standby without spare capacity fails no request.
      const bool was_refused =
          !last || (last->request.spare_rank > 0 && last->outcome->error().code == ErrorCode::kOverloaded && !is_retried);
      if (last) last_error_ = last->outcome->error();
      if (is_retried && !failed_on_) failed_on_ = last->id;
      release(lock, nullptr);
      if (request_.cancel.cancelled()) return last_error_.value_or(Error{ErrorCode::kCancelled, "interrupted"});
      if (was_refused) may_hedge_ = false;
      if (last && !was_refused && (!is_retried || rounds_ >= kAttemptsMax || request_.frame.is_video)) return *last_error_;
    }
  }

 private:
  // With the lock. The frame has waited since its arrival, except while these stages worked on it.
  void note_wait(std::span<const StageReport> stages) {
    if (!owner_.has_backlog_) return;
    Millis waited = SwitchClock::now() - request_.frame.arrived;
    for (const StageReport& stage : stages) waited -= stage.compute + stage.send + stage.decode + stage.encode;
    owner_.has_backlog_ = waited / kCaughtUpWait > owner_.options_.deadline;
  }

  // With the lock. REQUIRES: an id.
  InstallId choose(const std::vector<InstallId>& ids) const {
    if (!owner_.options_.choose) return ids.front();
    std::vector<PlanId> plans;
    plans.reserve(ids.size());
    for (const InstallId id : ids) plans.push_back(owner_.routes_.at(id)->plan);
    return ids.at(owner_.options_.choose(request_, plans));
  }

  // With the lock.
  std::shared_ptr<Attempt> make_attempt(InstallId id) {
    auto attempt = std::make_shared<Attempt>();
    attempt->route = owner_.routes_.at(id);
    attempt->id = id;
    attempt->ended_before = ended_before_;
    attempt->waiter = &has_outcome_;
    attempt->request = request_;
    attempt->request.timeout -= attempt->began - (owner_.options_.renews_timeout ? round_began_ : began_);
    if (owner_.has_backlog_) attempt->request.timeout += request_.timeout;
    attempt->request.cancel = CancelToken();
    attempt->by_abort.emplace(attempt->route->abort.source(), [cancel = attempt->request.cancel] { cancel.cancel(); });
    if (!is_hedged_) return attempt;
    attempt->due = attempt->began + std::chrono::duration_cast<Nanos>(owner_.router_.hedge_delay(id));
    if (id != preferred_ && !owner_.is_retired_) attempt->request.spare_rank = policy().spare_rank;
    return attempt;
  }

  HedgePolicy policy() const { return owner_.options_.hedging.value_or(HedgePolicy()); }

  bool post(const std::shared_ptr<Attempt>& attempt) {
    return owner_.pool_->post([&owner = owner_, attempt] { owner.complete(*attempt); });
  }

  // With the lock. False: there is no thread for it.
  bool launch(const std::shared_ptr<Attempt>& attempt) {
    attempts_.reserve(attempts_.size() + 1);
    if (!post(attempt)) return false;
    if (!attempts_.empty()) ++owner_.options_.extra->hedges;
    attempts_.push_back(attempt);
    return true;
  }

  // The first attempt, or the first after a failure. Releases the lock. REQUIRES: a route.
  void begin_round(Lock& lock) {
    Router& router = owner_.router_;
    round_began_ = SwitchClock::now();
    if (rounds_ > 0 && owner_.options_.deadline) owner_.has_backlog_ = true;
    if (rounds_++ > 0) ++owner_.options_.extra->retries;
    const auto starved = std::ranges::find_if(router.routes(), [&](InstallId id) { return id == starved_on_; });
    preferred_ = starved != router.routes().end() ? *starved : choose(router.routes());
    is_hedged_ = may_hedge_ && router.has_standby(preferred_);
    const std::vector<InstallId> open = is_hedged_ ? router.open_routes() : std::vector<InstallId>();
    const bool skips = !open.empty() && std::ranges::find(open, preferred_) == open.end();
    const std::shared_ptr<Attempt> first = make_attempt(skips ? choose(open) : preferred_);
    lock.unlock();
    // Borrowed inputs end with their request.
    if (is_hedged_ && request_.inputs && request_.inputs.use_count() == 0)
      first->request.inputs = request_.inputs = share_inputs(copies_of(*request_.inputs));
    by_request_.emplace(request_.cancel.source(), [cancel = first->request.cancel] { cancel.cancel(); });
    first->pending = first->route->executor->start(first->request);
    if (is_hedged_) {
      lock.lock();
      is_hedged_ = launch(first);
      if (is_hedged_ && skips && router.has_standby(preferred_)) begin_trial();
      lock.unlock();
    }
    if (!is_hedged_) attempts_.push_back(first);
  }

  // With the lock.
  void begin_trial() {
    const std::shared_ptr<Attempt> trial = make_attempt(preferred_);
    trial->is_trial = owner_.router_.begin_trial(preferred_, router_now());
    if (trial->is_trial && !launch(trial)) owner_.router_.end_trial(preferred_, std::nullopt, router_now());
  }

  // With the lock. No request waits for these attempts.
  void warm_standbys() {
    for (const InstallId id : owner_.router_.open_routes({&preferred_, 1})) {
      const std::shared_ptr<Attempt> attempt = make_attempt(id);
      attempt->waiter = nullptr;
      if (post(attempt)) owner_.trials_.emplace(attempt.get(), attempt->request.cancel);
    }
  }

  // With the lock. The attempt that decides the round: the first result, or an error once all have failed.
  std::shared_ptr<Attempt> decisive() const {
    std::shared_ptr<Attempt> failed;
    bool is_running = false;
    for (const auto& attempt : attempts_) {
      is_running = is_running || !attempt->outcome;
      if (!attempt->outcome) continue;
      if (*attempt->outcome) return attempt;
      if (!failed || attempt->is_retried) failed = attempt;
    }
    return is_running ? nullptr : failed;
  }

  // Null: the request is cancelled, or should start again as an ordinary one.
  std::shared_ptr<Attempt> race(Lock& lock) {
    while (true) {
      if (auto last = decisive()) return last;
      if (request_.cancel.cancelled()) return nullptr;
      const SteadyTime now = SwitchClock::now();
      SteadyTime next = kNoDeadline;
      std::vector<InstallId> tried;
      for (const auto& attempt : attempts_) {
        tried.push_back(attempt->id);
        if (attempt->outcome) continue;
        if (now < attempt->due)
          next = std::min(next, attempt->due);
        else if (!std::exchange(attempt->is_overdue, true))
          owner_.router_.count_overdue(attempt->id, 1);
      }
      if (next == kNoDeadline) {
        if (policy().duplicates && !hedge(tried)) return nullptr;
        next = now + std::clamp<Nanos>((now - round_began_) / 4, kHedgeRecheckMin, kHedgeRecheckMax);
      }
      has_outcome_.wait_until(lock, request_.cancel.source().get_token(), next, [&] { return decisive() != nullptr; });
    }
  }

  // With the lock; all attempts are overdue. False: the standby now takes ordinary requests, which would starve a hedge.
  bool hedge(const std::vector<InstallId>& tried) {
    const std::vector<InstallId>& routes = owner_.router_.routes();
    if (routes.empty()) return true;
    if (!owner_.options_.choose) preferred_ = routes.front();
    const auto is_starved = [&](const auto& attempt) {
      return !attempt->outcome && attempt->request.spare_rank > 0 &&
             (owner_.is_retired_ || (attempt->id == preferred_ && owner_.traffic_.in_flight > 1));
    };
    if (const auto starved = std::ranges::find_if(attempts_, is_starved); starved != attempts_.end()) {
      starved_on_ = (*starved)->id;
      return false;
    }
    const std::vector<InstallId> open = owner_.router_.open_routes(tried);
    if (!open.empty() && attempts_.size() < kAttemptsMax) (void)launch(make_attempt(choose(open)));
    return true;
  }

  // Ends the round: running attempts are cancelled, or go on as trials. Releases the lock.
  void release(Lock& lock, const Attempt* winner) {
    const std::vector<std::shared_ptr<Attempt>> attempts = std::exchange(attempts_, {});
    for (const auto& attempt : attempts) attempt->waiter = nullptr;
    std::vector<CancelToken> losers;
    for (const auto& attempt : attempts) {
      if (attempt->outcome || !is_hedged_) continue;
      owner_.trials_.emplace(attempt.get(), attempt->request.cancel);
      const bool was_overdue = std::exchange(attempt->is_overdue, false);
      if (was_overdue) owner_.router_.count_overdue(attempt->id, -1);
      if (winner != nullptr && was_overdue && owner_.router_.lost(attempt->id, winner->id, router_now()))
        attempt->is_trial = true;
      if (winner == nullptr || !attempt->is_trial) losers.push_back(attempt->request.cancel);
    }
    lock.unlock();
    for (const CancelToken& loser : losers) loser.cancel();
  }

  Status wait_for_route() {
    const SteadyTime deadline = (owner_.options_.renews_timeout ? SwitchClock::now() : began_) +
                                std::min<Nanos>(request_.timeout, limits::kRequestDeadlineMax);
    Lock lock(owner_.mutex_);
    const bool has_route = owner_.has_route_.wait_until(lock, request_.cancel.source().get_token(),
                                                        owner_.options_.waits_for_route ? deadline : began_,
                                                        [&] { return !owner_.router_.routes().empty(); });
    // One that has failed before is a failure, whoever gives up on it.
    if (request_.cancel.cancelled()) return last_error_.value_or(Error{ErrorCode::kCancelled, "interrupted"});
    if (!has_route && !owner_.options_.waits_for_route && last_error_) return *last_error_;
    if (!has_route || SwitchClock::now() >= deadline)
      return Error{ErrorCode::kDisconnected, fmt::format("[adapt] no route was available before the request's timeout{}",
                                                         last_error_ ? ": " + last_error_->message : "")};
    begin_round(lock);
    return {};
  }

  // Releases the lock.
  InferResponse finish(Lock& lock, Attempt& winner) {
    InferResponse response = std::move(**winner.outcome);
    const Millis lost = winner.began - began_;
    response.latency += lost;
    // A request from before the backlog says nothing about it.
    if (winner.request.timeout > request_.timeout) note_wait(response.stages);
    if (!owner_.overtaken_.empty()) response.overtaken = std::exchange(owner_.overtaken_, {});
    if (!failed_on_ && winner.id != attempts_.front()->id) failed_on_ = attempts_.front()->id;
    if (failed_on_) {
      Millis& downtime = owner_.downtimes_[*failed_on_];
      downtime = std::max(downtime, lost);
      if (owner_.downtimes_.size() > kSwitchesKept) owner_.downtimes_.erase(owner_.downtimes_.begin());
    }
    const auto route = owner_.routes_.find(winner.id);
    const std::string news = route == owner_.routes_.end() ? "" : owner_.note_winner(*route->second);
    if (is_hedged_ && policy().duplicates && std::exchange(owner_.has_cold_standbys_, false) && attempts_.size() == 1)
      warm_standbys();
    release(lock, &winner);
    if (!news.empty()) log(LogLevel::kInfo, news);
    return response;
  }

  SwitchingExecutor& owner_;
  InferRequest request_;
  const SteadyTime began_ = SwitchClock::now();
  std::uint64_t ended_before_ = 0;
  std::uint32_t rounds_ = 0;
  bool may_hedge_;
  std::optional<InstallId> failed_on_;
  std::optional<InstallId> starved_on_;
  std::optional<Error> last_error_;
  std::condition_variable_any has_outcome_;
  // Of the present round:
  SteadyTime round_began_;
  InstallId preferred_ = 0;
  bool is_hedged_ = false;  // its attempts run in the pool; otherwise there is one, on the waiting thread
  std::vector<std::shared_ptr<Attempt>> attempts_;
  std::optional<CancelToken::Watch> by_request_;
};

SwitchingExecutor::SwitchingExecutor(SwitchingOptions options)
    : options_(std::move(options)), pool_(options_.hedging ? hedge_pool() : nullptr), router_(options_.hedging) {}

void SwitchingExecutor::complete(Attempt& attempt) {
  Result<InferResponse> outcome = Error{ErrorCode::kOverloaded, "out of memory"};
  bool is_retried = false;
  guarded("running a request", [&] {
    if (!attempt.pending) attempt.pending = attempt.route->executor->start(attempt.request);
    outcome = *attempt.pending ? (**attempt.pending)->wait() : attempt.pending->error();
    is_retried = report(attempt, outcome);
  });
  const Millis took = SwitchClock::now() - attempt.began;
  // What the route refers to may end as soon as the outcome is known.
  attempt.pending.reset();
  attempt.by_abort.reset();
  attempt.route.reset();
  const bool is_measured = outcome && has_used_route(*outcome);
  const Lock lock(mutex_);
  attempt.is_retried = is_retried;
  Result<InferResponse>& kept = attempt.outcome.emplace(std::move(outcome));
  if (std::exchange(attempt.is_overdue, false)) router_.count_overdue(attempt.id, -1);
  if (attempt.is_trial) router_.end_trial(attempt.id, is_measured ? std::optional(took) : std::nullopt, router_now());
  if (attempt.waiter != nullptr) {
    attempt.waiter->notify_all();
    if (is_measured) router_.won(attempt.id, took);
    return;
  }
  if (attempt.is_trial && kept && kept->ending == 0 && kept->caches.empty()) overtaken_ = std::move(kept->stages);
  trials_.erase(&attempt);
  has_ended_trial_.notify_all();
}

bool SwitchingExecutor::report(const Attempt& attempt, Result<InferResponse>& outcome) {
  const Route& route = *attempt.route;
  Lock lock(mutex_);
  if (outcome) {
    outcome->plan = route.plan;
    const auto others = static_cast<std::uint32_t>(traffic_.started - attempt.ended_before - 1);
    lock.unlock();
    if (options_.on_result) options_.on_result(route, attempt.request, *outcome, others);
    return false;
  }
  if (!options_.retries || (attempt.request.cancel.cancelled() && !route.abort.cancelled())) return false;
  const ErrorCode code = outcome.error().code;
  // A timeout counts if the route that was too slow has been replaced.
  const bool is_renewed = code == ErrorCode::kDeadlineExceeded && options_.renews_timeout && !routes_.contains(route.id);
  if (!is_renewed && !is_route_failure(outcome.error())) return false;
  router_.fail(route.id);
  lock.unlock();
  if (code == ErrorCode::kCancelled)
    outcome = Error{ErrorCode::kDisconnected, "[adapt] a node or a link on the request's route is down"};
  if (options_.on_failure) options_.on_failure(route, outcome.error());
  return true;
}

std::string SwitchingExecutor::note_winner(const Route& winner) {
  if (router_.routes().empty() || options_.choose) return {};
  const Route& first = *routes_.at(router_.routes().front());
  if (winner.id == first.id) {
    const std::optional<std::string> standby = std::exchange(standby_in_use_, std::nullopt);
    return standby && standby != first.name ? fmt::format("{}results come from '{}' again", options_.log_prefix, first.name) : "";
  }
  const std::optional<Millis> since = router_.suspended_since(first.id);
  if (!since || router_now() - *since < kSuspensionNotable || std::exchange(standby_in_use_, winner.name)) return {};
  return fmt::format("{}'{}' is overdue; results come from the standby '{}'", options_.log_prefix, first.name, winner.name);
}

void SwitchingExecutor::abort(InstallId route) {
  Lock lock(mutex_);
  const CancelToken requests = routes_.at(route)->abort;
  router_.fail(route);
  lock.unlock();
  requests.cancel();
}

bool SwitchingExecutor::has_lost_route() const {
  const Lock lock(mutex_);
  return router_.routes().size() < routes_.size();
}

void SwitchingExecutor::end_trials() {
  Lock lock(mutex_);
  while (!trials_.empty()) {
    const auto running = std::ranges::find_if(trials_, [](const auto& trial) { return !trial.second.cancelled(); });
    if (running == trials_.end()) {
      has_ended_trial_.wait(lock);
      continue;
    }
    const CancelToken token = running->second;
    lock.unlock();
    token.cancel();
    lock.lock();
  }
}

std::optional<std::string> SwitchingExecutor::standby_in_use() const {
  const Lock lock(mutex_);
  return standby_in_use_;
}

void SwitchingExecutor::set_routes(const std::vector<std::shared_ptr<const Route>>& routes,
                                   const std::map<InstallId, RouteFacts>& facts) {
  std::vector<InstallId> ids;
  // The previous ones are destroyed after the lock.
  std::map<InstallId, std::shared_ptr<const Route>> by_id;
  for (const auto& route : routes) {
    ids.push_back(route->id);
    by_id[route->id] = route;
  }
  const std::uint32_t window = routes.empty() ? 0 : routes.front()->executor->max_in_flight();
  const Lock lock(mutex_);
  if (window > 0) max_in_flight_ = window;
  routes_.swap(by_id);
  router_.follow(std::move(ids), facts);
  has_route_.notify_all();
}

Result<std::unique_ptr<Executor::Pending>> SwitchingExecutor::start(const InferRequest& request) {
  auto pending = std::make_unique<Request>(*this, request);
  pending->begin();
  return std::unique_ptr<Pending>(std::move(pending));
}

std::uint32_t SwitchingExecutor::max_in_flight() const {
  const Lock lock(mutex_);
  return max_in_flight_;
}

std::optional<PlanId> SwitchingExecutor::active() const {
  const Lock lock(mutex_);
  if (router_.routes().empty()) return std::nullopt;
  return routes_.at(router_.routes().front())->plan;
}

SwitchingExecutor::Traffic SwitchingExecutor::traffic() const {
  const Lock lock(mutex_);
  return {traffic_.started, traffic_.in_flight, options_.extra->retries, options_.extra->hedges};
}

Millis SwitchingExecutor::downtime(InstallId route) const {
  const Lock lock(mutex_);
  const auto found = downtimes_.find(route);
  return found == downtimes_.end() ? Millis(0) : found->second;
}

}  // namespace tideline::adapt
