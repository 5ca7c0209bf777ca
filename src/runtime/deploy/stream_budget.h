// StreamBudget: the accuracy budget of a stream on its node. A LossCheck follows boxes and checks results as in a caller. This
// adds what the distance from the coordinator needs: it replaces the plan of a withdrawn option, and picks frames for fits.
// Thread-safe.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "core/base/mutex.h"
#include "runtime/deploy/loss_check.h"
#include "runtime/deploy/stream_routes.h"
#include "runtime/events/hosted_budget.h"

namespace tideline::streams {

class StreamBudget {
 public:
  // `exact` runs budget.exact, which `caller` has installed.
  StreamBudget(const HostedBudget& budget, std::shared_ptr<Executor> exact, const StreamCaller& caller, std::string task);

  // Whether the two differ at most in their orders.
  bool can_serve(const HostedBudget& budget, const StreamCaller& caller) const;
  void set_orders(CheckOrders orders);

  // LossCheck::watch(). The following goes on from one plan to the next.
  std::shared_ptr<Executor> watch(std::shared_ptr<Executor> plan) const {
    return check_->watch(std::move(plan), follower_, takes_quantiser_);
  }
  // Whether one of the plans has an option that has left the budget. Call it for each frame.
  bool has_withdrawn(const HostedDispatch& terms);
  // Replaces such plans by the exact one, and makes all results name their options. `workers`: of this node.
  void restrict_plans(wire::StartStream& request, HostedDispatch& terms, int workers);

  // For each request that has a result, in their order.
  SampledFrame sample(const InferRequest& request);
  CheckReport report() const { return check_->report(); }

 private:
  const std::string node_, owner_, task_;
  const wire::StartStream exact_;
  const std::shared_ptr<LossCheck> check_;
  const std::shared_ptr<SourceGates> follower_;
  std::atomic<bool> takes_quantiser_ = false;
  Mutex mutex_;
  std::uint64_t sample_ TIDELINE_GUARDED_BY(mutex_) = 0;  // as in CheckOrders
  std::size_t sampled_ TIDELINE_GUARDED_BY(mutex_) = 0;   // frames of the present sample
  std::int64_t last_sampled_ms_ TIDELINE_GUARDED_BY(mutex_) = 0;
};

}  // namespace tideline::streams
