// For tests: an executor that calls a function.
#pragma once

#include <functional>
#include <utility>

#include "runtime/executors/executor.h"

namespace tideline {

class FunctionExecutor final : public BlockingExecutor {
 public:
  using Run = std::function<Result<InferResponse>(const InferRequest&)>;
  explicit FunctionExecutor(Run run) : run_(std::move(run)) {}

 private:
  Result<InferResponse> execute(const InferRequest& request) override { return run_(request); }
  Run run_;
};

}  // namespace tideline
