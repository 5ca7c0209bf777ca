#include "runtime/deploy/fallback_executor.h"

#include <atomic>
#include <utility>

#include <fmt/format.h>

#include "core/base/log.h"
#include "core/base/text.h"
#include "runtime/adapt/adaptive_executor.h"
#include "runtime/executors/divided_executor.h"

namespace tideline::streams {
namespace {

constexpr adapt::PlanId kFirstPlanId = 0, kFallbackPlanId = 1;
// The controller's back-off for a failed plan grows to eight times this.
constexpr Millis kReturnInterval{2000};

// A node has no profiles. It knows only that its coordinator prefers the first plan, which needs a link more.
class FixedPreference final : public adapt::Replanner {
 public:
  explicit FixedPreference(const wire::StartStream::Hedging& times) : times_(times) {}
  std::vector<adapt::PlanId> propose(const adapt::Conditions& /*conditions*/) override { return {kFirstPlanId, kFallbackPlanId}; }
  std::optional<adapt::Outlook> outlook(adapt::PlanId plan, const adapt::Conditions& conditions) override {
    if (plan == kFallbackPlanId) return adapt::Outlook{.cost = 2, .latency = Millis(times_.fallback_ms)};
    adapt::Outlook first{.cost = 1, .latency = Millis(times_.first_ms)};
    if (!conditions.links.empty()) first.links.push_back(static_cast<std::uint32_t>(conditions.links.size() - 1));
    return first;
  }
  std::string name(adapt::PlanId plan) const override { return plan == kFirstPlanId ? "first plan" : "fall-back plan"; }

 private:
  const wire::StartStream::Hedging times_;
};

std::optional<adapt::StandbyUse> standby_use(const wire::StartStream& stream, const StreamPlans::Caller& caller) {
  if (!stream.hedging) return std::nullopt;
  const bool falls_back_here = stream.fallback_parts.size() == 1;
  return adapt::StandbyUse{.contract = {.priority = dispatch::priority_of(stream.hedging->spare_rank),
                                        .guaranteed_hz = 1e6 / static_cast<double>(stream.interval_us),
                                        .deadline = Millis(stream.hedging->deadline_ms),
                                        .may_drop = caller.may_drop,
                                        .may_duplicate = stream.hedging->duplicates},
                           .is_last_resort = stream.fallback_variant != stream.variant,
                           .workers = falls_back_here ? std::optional(caller.workers) : std::nullopt};
}

class PendingOnEither final : public Executor::Pending {
 public:
  PendingOnEither(std::shared_ptr<Executor> executor, std::unique_ptr<Pending> pending)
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

Result<std::shared_ptr<FallbackExecutor>> FallbackExecutor::open(Transport& transport, const wire::StartStream& stream,
                                                                 std::shared_ptr<StreamPlan> first,
                                                                 std::shared_ptr<StreamPlan> fallback,
                                                                 std::optional<adapt::StandbyUse> standbys,
                                                                 const CancelToken& cancel) {
  const std::string name = fmt::format("task '{}'", printable(stream.task));
  const auto is_opening = std::make_shared<std::atomic<bool>>(true);
  const auto install = [=](adapt::PlanId plan, const CancelToken& abort) -> Result<std::shared_ptr<Executor>> {
    if (plan == kFirstPlanId && is_opening->exchange(false)) {
      // Whatever has failed, the stream starts on its fall-back plan.
      if (const auto error = first->error()) return Error{ErrorCode::kDisconnected, error->message};
      return first->executor();
    }
    StreamPlan& wanted = plan == kFirstPlanId ? *first : *fallback;
    const bool has_failed_before = wanted.error().has_value();
    const Status installed = wanted.install(abort);
    if (installed) return wanted.executor();
    if (plan == kFallbackPlanId && !has_failed_before && !abort.cancelled())
      log(LogLevel::kWarning, fmt::format("{}: cannot install the fall-back plan: {}", name, installed.error().message));
    return installed.error();
  };
  // No probes, which would cost every stream further connections to the server: heartbeats end the requests to a frozen node, and
  // installing the first plan again finds out that it is back.
  auto adaptive = adapt::AdaptiveExecutor::open(
      transport,
      {.cluster = first->cluster(),
       .control = {.switch_interval = kReturnInterval, .probes = false},
       .planner = std::make_shared<FixedPreference>(stream.hedging.value_or(wire::StartStream::Hedging())),
       .first = kFirstPlanId,
       .install = install,
       .name = name,
       .standbys = std::move(standbys)},
      cancel);
  // With its own code, by which the coordinator learns of a lost segment.
  if (!adaptive) return first->error().value_or(adaptive.error());
  return std::shared_ptr<FallbackExecutor>(new FallbackExecutor(std::move(first), std::move(fallback), std::move(*adaptive)));
}

Result<std::unique_ptr<Executor::Pending>> FallbackExecutor::start(const InferRequest& request) {
  return start_keeping(adaptive_, request);
}

Result<std::unique_ptr<Executor::Pending>> start_keeping(std::shared_ptr<Executor> executor, const InferRequest& request) {
  TIDELINE_TRY(auto pending, executor->start(request));
  return std::unique_ptr<Executor::Pending>(std::make_unique<PendingOnEither>(std::move(executor), std::move(pending)));
}

std::shared_ptr<Executor> StreamPlans::executor() const {
  if (tiles) return std::make_shared<KeptByRequests>(tiles);
  if (two_party) return std::make_shared<KeptByRequests>(two_party);
  if (both) return both;
  return first ? first->executor() : nullptr;
}

bool StreamPlans::lacks_segment() const { return (both && both->lacks_segment()) || (tiles && tiles->lacks_segment()); }

Result<StreamPlans> StreamPlans::successors(const wire::StartStream& request, const Caller& caller, Start start,
                                            const CancelToken& stop) const {
  TIDELINE_TRY(Cluster cluster, cluster_of(caller.node, caller.address, request.parts));
  PlanParts parts{.parts = request.parts,
                  .roots = request.roots,
                  .outputs = request.outputs,
                  .endings = request.endings,
                  .variant = request.variant};
  StreamPlans plans{.first = tiles ? nullptr : first};
  Status installed;
  if (plans.first && plans.first->has_session_for(cluster, caller.owner)) {
    installed = plans.first->replace(parts, stop);
  } else {
    plans.first = std::make_shared<StreamPlan>(caller.transport, std::move(cluster), parts, caller.owner);
    installed = plans.first->install(stop);
  }
  if (!installed && (start == Start::kFirstPlan || request.fallback_parts.empty())) return installed.error();
  if (request.fallback_parts.empty()) return plans;
  TIDELINE_TRY(Cluster remaining, cluster_of(caller.node, caller.address, request.fallback_parts));
  parts.parts = request.fallback_parts;
  parts.roots = request.fallback_roots;
  parts.variant = request.fallback_variant;
  const auto fallback = std::make_shared<StreamPlan>(caller.transport, std::move(remaining), std::move(parts), caller.owner);
  TIDELINE_TRY(plans.both,
               FallbackExecutor::open(caller.transport, request, plans.first, fallback, standby_use(request, caller), stop));
  return plans;
}

bool FallbackExecutor::is_on_fallback() const { return adaptive_->active() == kFallbackPlanId || adaptive_->is_on_standby(); }

bool FallbackExecutor::lacks_segment() const {
  const auto is_missing = [](const std::optional<Error>& error) { return error && error->code == ErrorCode::kNotFound; };
  return is_missing(first_->error()) || is_missing(fallback_->error());
}

}  // namespace tideline::streams
