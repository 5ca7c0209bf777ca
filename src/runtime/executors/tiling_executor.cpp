#include "runtime/executors/tiling_executor.h"

#include "runtime/executors/strip_model.h"
#include "runtime/executors/tiled_model.h"

namespace tideline {
namespace {

template <typename Divided>
class DividedExecutor final : public BlockingExecutor {
 public:
  explicit DividedExecutor(std::unique_ptr<Divided> model) : model_(std::move(model)) {}
  std::uint32_t max_in_flight() const override { return 1; }

 private:
  Result<InferResponse> execute(const InferRequest& request) override {
    TIDELINE_TRY(auto answer, model_->run(*request.inputs, deadline_in(request.timeout), request.cancel));
    return InferResponse(RunAnswer{.outputs = std::move(answer.outputs), .stages = {}, .latency = answer.latency});
  }

  const std::unique_ptr<Divided> model_;
};

}  // namespace

Result<std::shared_ptr<Executor>> open_tiling_executor(const LoadedModel& loaded, const Cluster& cluster, Transport& transport,
                                                       const Plan& plan, const NodeShares& /*shares*/, const Control& control,
                                                       DeployReport& /*deployed*/) {
  const PlanTiling& tiling = *plan.tiling;
  if (tiling.kind == PlanTiling::Kind::kStrips) {
    TIDELINE_TRY(auto strips, StripModel::open(loaded, cluster, transport, {tiling.last_block, tiling.nodes}, control));
    return std::shared_ptr<Executor>(std::make_shared<DividedExecutor<StripModel>>(std::move(strips)));
  }
  const TilingChoice choice{{.rows = tiling.rows, .columns = tiling.columns}, tiling.last_block, tiling.nodes, tiling.reuse};
  TIDELINE_TRY(auto tiles, TiledModel::open(loaded, cluster, transport, choice, control));
  return std::shared_ptr<Executor>(std::make_shared<DividedExecutor<TiledModel>>(std::move(tiles)));
}

}  // namespace tideline
