#include "runtime/deploy/first_stage.h"

#include <array>
#include <span>

#include <gtest/gtest.h>

#include "models/zoo/onnx_builder.h"
#include "runtime/deploy/loss_check.h"

namespace tideline {
namespace {

// Prefers the first of ten classes by `margin`. A node returns only its outputs.
struct FixedClassifier final : BlockingExecutor {
  Result<InferResponse> execute(const InferRequest& /*request*/) override {
    const std::array<float, 10> scores{margin};
    InferResponse response;
    response.outputs.push_back({{"y", DType::kFloat32, {1, 10}}, Buffer::copy_of(std::as_bytes(std::span(scores)))});
    response.stages.emplace_back();
    if (is_local) response.details = ClassLogits{scores.size(), {scores.begin(), scores.end()}};
    return response;
  }
  float margin = 0;
  bool is_local = false;
};

TEST(FirstStage, LearnsItsErrorFromTheResultsOfAServer) {
  zoo::OnnxBuilder net("net");
  net.output(net.fully_connected("y", net.input("x", {1, 4}), 10));
  LoadedModel loaded = load_model_bytes(net.finish(1).value(), "net", {}, {}).value();
  loaded.result_parts = {{.name = "y", .type = ResultType::kClasses}};
  const auto quick = std::make_shared<FixedClassifier>(), server = std::make_shared<FixedClassifier>();
  quick->is_local = true;
  const auto check = std::make_shared<LossCheck>(CheckRules{.max_loss = 0.03}, nullptr);
  check->use_first_stage(std::make_shared<const FirstStage>(
      FirstStage{{.variant = kInt8Option, .noise = 0.1, .threshold = 0.1}, quick, 1, LogitReader::of_results(loaded)}));
  const std::shared_ptr<Executor> cascade = behind_first_stage(server, check, "gateway");
  const auto stage_for = [&](float quick_margin, float true_margin) {
    quick->margin = quick_margin;
    server->margin = true_margin;
    const InferRequest request{.inputs = share_inputs({}), .frame = {.arrived = std::chrono::steady_clock::now()}};
    return cascade->run(request).value().origin.variant;
  };
  EXPECT_EQ(stage_for(0.05F, 0.06F), "");
  EXPECT_EQ(stage_for(0.5F, 0.5F), kInt8Option);
  EXPECT_EQ(stage_for(0.05F, 3), "");
  EXPECT_EQ(stage_for(0.5F, 0.5F), "");
}

}  // namespace
}  // namespace tideline
