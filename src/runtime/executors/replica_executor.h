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
  // `turns`: by replica, its requests in each round.
  ReplicaExecutor(std::vector<std::shared_ptr<Executor>> replicas, const std::vector<std::uint32_t>& turns);

  // In a fixed order, since admission has reserved each replica's part of the rate.
  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override;
  std::uint32_t max_in_flight() const override;

 private:
  const std::vector<std::shared_ptr<Executor>> replicas_;
  std::vector<std::size_t> round_;  // replicas
  std::atomic<std::uint64_t> started_{0};
};

}  // namespace tideline
