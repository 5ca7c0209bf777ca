#include "runtime/deploy/first_stage.h"

#include <utility>

#include "runtime/deploy/loss_check.h"
#include "runtime/executors/local_executor.h"

namespace tideline {
namespace {

// A route in this process returns them beside the result.
std::optional<ClassLogits> logits_in(const InferResponse& exact, const FirstStage& stage) {
  if (const auto* const logits = std::any_cast<ClassLogits>(&exact.details)) return *logits;
  const bool is_computed = !exact.gate && !exact.origin.is_repeated && !exact.origin.is_shared;
  return is_computed && stage.results ? stage.results->read(exact.outputs) : std::nullopt;
}

class StagedExecutor final : public BlockingExecutor {
 public:
  StagedExecutor(std::shared_ptr<Executor> routes, std::shared_ptr<LossCheck> check, std::string source)
      : routes_(std::move(routes)), check_(std::move(check)), source_(std::move(source)) {}

 protected:
  Result<InferResponse> execute(const InferRequest& request) override {
    const std::shared_ptr<const FirstStage> stage = check_->first_stage();
    // A warm-up is for the route.
    if (!stage || request.frame.arrived == SteadyTime()) return routes_->run(request);
    const SteadyTime began = std::chrono::steady_clock::now();
    Result<InferResponse> quick = stage->model->run(request);
    const auto* const logits = quick ? std::any_cast<ClassLogits>(&quick->details) : nullptr;
    if (quick && (logits == nullptr || check_->is_confident(stage->option.variant, *logits))) {
      quick->origin.variant = stage->option.variant;
      quick->stages.front().node = source_;
      // Its time says nothing of that node's.
      quick->stages.front().work = 0;
      return quick;
    }
    // After an error too: only the original model can say that an input is bad.
    const Nanos spent = std::chrono::steady_clock::now() - began;
    if (spent >= request.timeout) return Error{ErrorCode::kDeadlineExceeded, "the request timed out in the first stage"};
    InferRequest passed = request;
    passed.timeout -= spent;
    TIDELINE_TRY(InferResponse exact, routes_->run(passed));
    // That makes it a check which costs nothing.
    if (const std::optional<ClassLogits> reference = logits_in(exact, *stage); logits != nullptr && reference)
      check_->take_passed_result(*logits, *reference);
    exact.latency += spent;
    // A dispatcher counts it as the source's time, and a slowdown is still that of the node alone.
    if (StageReport* const first = exact.stages.empty() ? nullptr : &exact.stages.front();
        first != nullptr && first->compute > Millis(0)) {
      first->work *= 1 + spent / first->compute;
      first->compute += spent;
    }
    return exact;
  }

 private:
  const std::shared_ptr<Executor> routes_;
  const std::shared_ptr<LossCheck> check_;
  const std::string source_;
};

}  // namespace

Result<std::shared_ptr<const FirstStage>> FirstStage::open(const FirstStageOption& option, const LoadedModel& loaded,
                                                           EngineChoice engine, double passed_max, const CancelToken& cancel) {
  engine.uses_bfloat16 = option.variant == kBfloat16Option;
  TIDELINE_TRY(std::shared_ptr<Executor> model, open_local_for_budget(loaded, engine, cancel));
  return std::make_shared<const FirstStage>(FirstStage{option, std::move(model), passed_max, LogitReader::of_results(loaded)});
}

std::shared_ptr<Executor> behind_first_stage(std::shared_ptr<Executor> routes, std::shared_ptr<LossCheck> check,
                                             std::string source) {
  return std::make_shared<StagedExecutor>(std::move(routes), std::move(check), std::move(source));
}

}  // namespace tideline
