#include "runtime/adapt/switching_executor.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "runtime/adapt/adapt_report.h"

namespace tideline::adapt {

class SwitchingExecutor::Request final : public Executor::Pending {
 public:
  Request(SwitchingExecutor& owner, InferRequest request) : owner_(owner), request_(std::move(request)) {
    const Lock lock(owner_.mutex_);
    others_ = owner_.traffic_.in_flight++;
    number_ = ++owner_.traffic_.started;
  }
  ~Request() override {
    attempt_.reset();
    const Lock lock(owner_.mutex_);
    --owner_.traffic_.in_flight;
  }
  Request(const Request&) = delete;
  Request& operator=(const Request&) = delete;

  void begin() {
    Lock lock(owner_.mutex_);
    if (!owner_.router_.routes().empty()) begin_attempt(lock);
  }

  Result<InferResponse> wait() override {
    while (true) {
      if (!attempt_) TIDELINE_CHECK_OK(wait_for_route());
      Result<InferResponse> response = attempt_->pending ? (*attempt_->pending)->wait() : attempt_->pending.error();
      if (response) return finish(std::move(*response));
      if (request_.cancel.cancelled() || !owner_.options_.retries || !is_worth_a_retry(response.error())) return response;
      last_error_ = std::move(response).error();
      if (last_error_->code == ErrorCode::kCancelled)
        last_error_ = Error{ErrorCode::kDisconnected, "[adapt] a node or a link on the request's route is down"};
      if (!note_failure() || request_.frame.is_video) return *last_error_;
    }
  }

 private:
  using Clock = std::chrono::steady_clock;

  // Ends when the request is cancelled, or its route aborted.
  struct Attempt {
    Attempt(std::shared_ptr<const Route> taken, const CancelToken& of_request)
        : route(std::move(taken)),
          by_request(of_request.source(), [this] { cancel.cancel(); }),
          by_abort(route->abort.source(), [this] { cancel.cancel(); }) {}
    const std::shared_ptr<const Route> route;
    const SteadyTime began = Clock::now();
    const CancelToken cancel;
    const CancelToken::Watch by_request;
    const CancelToken::Watch by_abort;
    Result<std::unique_ptr<Pending>> pending = Error{};
  };

  // Releases the lock. REQUIRES: a route.
  void begin_attempt(Lock& lock) {
    const std::vector<InstallId>& ids = owner_.router_.routes();
    std::size_t position = 0;
    if (owner_.options_.choose) {
      std::vector<PlanId> plans;
      for (const InstallId id : ids) plans.push_back(owner_.routes_.at(id)->plan);
      position = owner_.options_.choose(request_, plans);
    }
    std::shared_ptr<const Route> route = owner_.routes_.at(ids.at(position));
    owner_.traffic_.retries += attempts_++ > 0 ? 1 : 0;
    lock.unlock();
    attempt_.emplace(std::move(route), request_.cancel);
    InferRequest rest = request_;
    if (!owner_.options_.renews_timeout) rest.timeout -= attempt_->began - began_;
    rest.cancel = attempt_->cancel;
    attempt_->pending = attempt_->route->executor->start(rest);
  }

  Status wait_for_route() {
    const SteadyTime deadline =
        (owner_.options_.renews_timeout ? Clock::now() : began_) + std::min<Nanos>(request_.timeout, limits::kRequestDeadlineMax);
    Lock lock(owner_.mutex_);
    const bool has_route = owner_.has_route_.wait_until(lock, request_.cancel.source().get_token(), deadline,
                                                        [&] { return !owner_.router_.routes().empty(); });
    // One that has failed before is a failure, whoever gives up on it.
    if (request_.cancel.cancelled()) return last_error_.value_or(Error{ErrorCode::kCancelled, "interrupted"});
    if (!has_route || Clock::now() >= deadline)
      return Error{ErrorCode::kDisconnected, fmt::format("[adapt] no route was available before the request's timeout{}",
                                                         last_error_ ? ": " + last_error_->message : "")};
    begin_attempt(lock);
    return {};
  }

  bool is_worth_a_retry(const Error& error) const {
    if (error.code != ErrorCode::kDeadlineExceeded || !owner_.options_.renews_timeout) return is_route_failure(error);
    // The route that was too slow has been replaced.
    const Lock lock(owner_.mutex_);
    return !owner_.routes_.contains(attempt_->route->id);
  }

  // Whether to retry.
  bool note_failure() {
    const std::shared_ptr<const Route> route = attempt_->route;
    if (!failed_on_) failed_on_ = route->id;
    attempt_.reset();
    Lock lock(owner_.mutex_);
    const bool retries = owner_.router_.fail(route->id, attempts_);
    lock.unlock();
    if (owner_.options_.on_failure) owner_.options_.on_failure(*route, *last_error_);
    return retries;
  }

  InferResponse finish(InferResponse response) {
    const Millis lost = attempt_->began - began_;
    response.plan = attempt_->route->plan;
    Lock lock(owner_.mutex_);
    const auto others = static_cast<std::uint32_t>(others_ + (owner_.traffic_.started - number_));
    if (failed_on_) {
      Millis& downtime = owner_.downtimes_[*failed_on_];
      downtime = std::max(downtime, lost);
      if (owner_.downtimes_.size() > kSwitchesKept) owner_.downtimes_.erase(owner_.downtimes_.begin());
    }
    lock.unlock();
    if (owner_.options_.on_result) owner_.options_.on_result(*attempt_->route, request_, response, others);
    response.latency += lost;
    return response;
  }

  SwitchingExecutor& owner_;
  const InferRequest request_;
  const SteadyTime began_ = Clock::now();
  std::uint64_t number_ = 0;
  std::uint32_t others_ = 0;  // in flight when it began
  std::uint32_t attempts_ = 0;
  std::optional<InstallId> failed_on_;
  std::optional<Error> last_error_;
  std::optional<Attempt> attempt_;
};

void SwitchingExecutor::set_routes(const std::vector<std::shared_ptr<const Route>>& routes) {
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
  router_.follow(std::move(ids));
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
  return traffic_;
}

Millis SwitchingExecutor::downtime(InstallId route) const {
  const Lock lock(mutex_);
  const auto found = downtimes_.find(route);
  return found == downtimes_.end() ? Millis(0) : found->second;
}

}  // namespace tideline::adapt
