// FallbackExecutor: a stream's first plan and its fall-back plan as one executor. runtime/adapt does the work: it retries a
// failed request on the other plan, installs the first plan again with a back-off, and returns to it after a successful trial.
// Thread-safe.
#pragma once

#include <memory>
#include <string>

#include "runtime/adapt/route_offers.h"
#include "runtime/deploy/stream_plan.h"
#include "runtime/executors/executor.h"

namespace tideline {
class DividedExecutor;
}

namespace tideline::adapt {
class AdaptiveExecutor;
}

namespace tideline::streams {

class FallbackExecutor final : public Executor {
 public:
  // The caller has tried to install `first`; `fallback` is installed here. Fails only if neither is installed.
  static Result<std::shared_ptr<FallbackExecutor>> open(Transport& transport, const wire::StartStream& stream,
                                                        std::shared_ptr<StreamPlan> first, std::shared_ptr<StreamPlan> fallback,
                                                        std::optional<adapt::StandbyUse> standbys, const CancelToken& cancel);

  // The pending request keeps the plans, and may outlive this executor.
  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override;

  bool is_on_fallback() const;
  // The fall-back plan could not be installed; that is retried.
  bool lacks_fallback() const { return fallback_->error().has_value(); }
  // A plan cannot be installed until its segments are pushed again.
  bool lacks_segment() const;

 private:
  FallbackExecutor(std::shared_ptr<StreamPlan> first, std::shared_ptr<StreamPlan> fallback,
                   std::shared_ptr<adapt::AdaptiveExecutor> adaptive)
      : first_(std::move(first)), fallback_(std::move(fallback)), adaptive_(std::move(adaptive)) {}

  const std::shared_ptr<StreamPlan> first_;
  const std::shared_ptr<StreamPlan> fallback_;
  const std::shared_ptr<adapt::AdaptiveExecutor> adaptive_;
};

// The plans of one stream.
struct StreamPlans {
  std::shared_ptr<StreamPlan> first = {};       // null: none is installed
  std::shared_ptr<FallbackExecutor> both = {};  // null: there is no fall-back plan
  std::shared_ptr<DividedExecutor> tiles = {};  // null: there are none; otherwise `first` has only the blocks before them
  std::shared_ptr<Executor> two_party = {};     // of a private task, whose `first` computes nothing
  // Null if none is installed. Its pending requests keep the plans.
  std::shared_ptr<Executor> executor() const;
  // A node that the stream can do without needs its segments pushed again.
  bool lacks_segment() const;

  struct Caller {
    Transport& transport;
    std::string node;
    Address address;
    std::string owner;  // as StreamPlan takes it
    int workers = 1;
    bool may_drop = false;  // as in dispatch::Contract
  };
  // What must be installed for a change to succeed.
  enum class Start : std::uint8_t { kFirstPlan, kAnyPlan };
  // Installs the request's plans, within the present session where that is possible.
  Result<StreamPlans> successors(const wire::StartStream& request, const Caller& caller, Start start,
                                 const CancelToken& stop) const;
};

// The pending request keeps the executor.
Result<std::unique_ptr<Executor::Pending>> start_keeping(std::shared_ptr<Executor> executor, const InferRequest& request);

}  // namespace tideline::streams
