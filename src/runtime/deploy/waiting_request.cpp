#include "runtime/deploy/waiting_request.h"

#include <utility>

#include "core/base/backoff.h"
#include "core/base/error_kinds.h"

namespace tideline::streams {
namespace {

constexpr std::chrono::milliseconds kOutageRetryFirst{100}, kOutageRetryMost{2000};

class WaitingRequest final : public Executor::Pending {
 public:
  WaitingRequest(Executor& plan, const InferRequest& request, PlanForRetry next_plan, CancelToken stop)
      : request_(request), next_plan_(std::move(next_plan)), stop_(std::move(stop)), first_(plan.start(request)) {}

  Result<InferResponse> wait() override {
    Result<InferResponse> response = first_ ? std::exchange(*first_, nullptr)->wait() : first_.error();
    if (response) return response;
    Backoff backoff(kOutageRetryFirst, kOutageRetryMost);
    while (!response && is_outage(response.error()) && !stop_.wait_for(backoff.next()))
      if (const auto plan = next_plan_(response.error())) response = plan->run(request_);
    return response;
  }

 private:
  const InferRequest request_;
  const PlanForRetry next_plan_;
  const CancelToken stop_;
  Result<std::unique_ptr<Executor::Pending>> first_;
};

class WaitingStart final : public Executor {
 public:
  WaitingStart(std::shared_ptr<Executor> plan, PlanForRetry next_plan, CancelToken stop)
      : plan_(std::move(plan)), next_plan_(std::move(next_plan)), stop_(std::move(stop)) {}

  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override {
    const std::shared_ptr<Executor> plan = std::exchange(plan_, nullptr);
    return std::unique_ptr<Pending>(std::make_unique<WaitingRequest>(*plan, request, next_plan_, stop_));
  }

 private:
  std::shared_ptr<Executor> plan_;
  const PlanForRetry next_plan_;
  const CancelToken stop_;
};

}  // namespace

std::shared_ptr<Executor> waiting_out_outages(std::shared_ptr<Executor> plan, PlanForRetry next_plan, CancelToken stop) {
  return std::make_shared<WaitingStart>(std::move(plan), std::move(next_plan), std::move(stop));
}

}  // namespace tideline::streams
