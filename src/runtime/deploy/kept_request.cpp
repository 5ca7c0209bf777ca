#include "runtime/deploy/kept_request.h"

#include <utility>

namespace tideline::streams {
namespace {

class KeepingRequest final : public Executor::Pending {
 public:
  KeepingRequest(std::shared_ptr<Executor> executor, std::unique_ptr<Pending> pending)
      : executor_(std::move(executor)), pending_(std::move(pending)) {}
  Result<InferResponse> wait() override { return pending_->wait(); }

 private:
  const std::shared_ptr<Executor> executor_;
  const std::unique_ptr<Pending> pending_;  // destroyed before its executor
};

class KeptByRequests final : public Executor {
 public:
  explicit KeptByRequests(std::shared_ptr<Executor> executor) : executor_(std::move(executor)) {}
  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override { return start_keeping(executor_, request); }

 private:
  const std::shared_ptr<Executor> executor_;
};

}  // namespace

Result<std::unique_ptr<Executor::Pending>> start_keeping(std::shared_ptr<Executor> executor, const InferRequest& request) {
  TIDELINE_TRY(auto pending, executor->start(request));
  return std::unique_ptr<Executor::Pending>(std::make_unique<KeepingRequest>(std::move(executor), std::move(pending)));
}

std::shared_ptr<Executor> kept_by_requests(std::shared_ptr<Executor> executor) {
  return std::make_shared<KeptByRequests>(std::move(executor));
}

}  // namespace tideline::streams
