// ReplicaExecutor: gives requests to several executors of one model in turn. A pipeline delivers their results in frame order.
#pragma once

#include <atomic>
#include <memory>
#include <utility>
#include <vector>

#include "runtime/executors/executor.h"

namespace tideline {

class ReplicaExecutor final : public Executor {
 public:
  // REQUIRES: at least one replica; requests are not video, which only decodes after its predecessors.
  explicit ReplicaExecutor(std::vector<std::shared_ptr<Executor>> replicas) : replicas_(std::move(replicas)) {}

  // Strictly in turn, since admission has reserved an equal part of the rate for each replica.
  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override;
  std::uint32_t max_in_flight() const override;

 private:
  const std::vector<std::shared_ptr<Executor>> replicas_;
  std::atomic<std::uint64_t> started_{0};
};

}  // namespace tideline
