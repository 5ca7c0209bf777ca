#include "runtime/executors/replica_executor.h"

#include <algorithm>
#include <limits>

namespace tideline {

Result<std::unique_ptr<Executor::Pending>> ReplicaExecutor::start(const InferRequest& request) {
  return replicas_[started_++ % replicas_.size()]->start(request);
}

std::uint32_t ReplicaExecutor::max_in_flight() const {
  std::uint64_t sum = 0;
  for (const auto& replica : replicas_) sum += replica->max_in_flight();
  return static_cast<std::uint32_t>(std::min<std::uint64_t>(sum, std::numeric_limits<std::uint32_t>::max()));
}

}  // namespace tideline
