#include "runtime/executors/replica_executor.h"

#include <algorithm>
#include <limits>
#include <map>

namespace tideline {

ReplicaExecutor::ReplicaExecutor(std::vector<std::shared_ptr<Executor>> replicas, const std::vector<std::uint32_t>& turns)
    : replicas_(std::move(replicas)) {
  // Each replica's turns are spread evenly over the round.
  std::multimap<double, std::size_t> by_phase;
  for (std::size_t replica = 0; replica < turns.size(); ++replica)
    for (std::uint32_t turn = 0; turn < turns[replica]; ++turn) by_phase.emplace((turn + 0.5) / turns[replica], replica);
  for (const auto& [phase, replica] : by_phase) round_.push_back(replica);
}

Result<std::unique_ptr<Executor::Pending>> ReplicaExecutor::start(const InferRequest& request) {
  return replicas_[round_[started_++ % round_.size()]]->start(request);
}

std::uint32_t ReplicaExecutor::max_in_flight() const {
  std::uint64_t sum = 0;
  for (const auto& replica : replicas_) sum += replica->max_in_flight();
  return static_cast<std::uint32_t>(std::min<std::uint64_t>(sum, std::numeric_limits<std::uint32_t>::max()));
}

}  // namespace tideline
