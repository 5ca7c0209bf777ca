#include "runtime/executors/executor.h"

namespace tideline {

Result<InferResponse> Executor::run(const InferRequest& request) {
  TIDELINE_TRY(const auto pending, start(request));
  return pending->wait();
}

class BlockingExecutor::Call final : public Executor::Pending {
 public:
  Call(BlockingExecutor& executor, InferRequest request) : executor_(executor), request_(std::move(request)) {}

  Result<InferResponse> wait() override {
    if (executor_.max_in_flight() > 1) return executor_.execute(request_);
    const SteadyTime began = std::chrono::steady_clock::now();
    const std::lock_guard lock(executor_.turn_);
    request_.timeout -= std::chrono::steady_clock::now() - began;
    if (request_.cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
    if (request_.timeout <= Nanos(0))
      return Error{ErrorCode::kDeadlineExceeded, "the request timed out while it waited for earlier requests"};
    return executor_.execute(request_);
  }

 private:
  BlockingExecutor& executor_;
  InferRequest request_;
};

Result<std::unique_ptr<Executor::Pending>> BlockingExecutor::start(const InferRequest& request) {
  return std::unique_ptr<Pending>(std::make_unique<Call>(*this, request));
}

}  // namespace tideline
