// Goal: a request leaves by the first exit that is sure, wherever the exit's node is, and its answer is that of the unsplit
// model's output; nothing behind the gate is asked then. Method: three nodes, B-AlexNet with its two exits, every placement of
// its trunk at some cuts; decisions are made once more here, in other words, from outputs that one session computes.
#include <cmath>
#include <map>

#include <fmt/format.h>
#include <gmock/gmock.h>

#include "core/platform/files.h"
#include "node/daemon/gates.h"
#include "node/daemon/nodes_fixture.h"
#include "planning/choose/gated_exits.h"

namespace tideline {
namespace {

using testing::HasSubstr;

class GatesTest : public NodesTest {
 protected:
  void SetUp() override {
    NodesTest::SetUp();
    reload("");
  }
  // `rest`: what stands beside the exits.
  void reload(const std::string& rest) {
    const std::string config = folder_ + "/model.yaml";
    ASSERT_TRUE(write_file_atomic(config,
                                  "accuracy: 1\nexits: [{output: exit1, accuracy: 1}, {output: exit2, accuracy: 1}]\n"
                                  "gates: [{exit: exit1, entropy: 0.5}, {exit: exit2, margin: 0.5}]\n" +
                                      rest));
    auto loaded = load_model_bytes(*zoo_model("branchy-alexnet", 1), "branchy", {.config = config}, {});
    ASSERT_TRUE(loaded) << loaded.error().message;
    loaded_ = std::make_unique<LoadedModel>(std::move(*loaded));
    outputs_ = unsplit(loaded_->sample);
  }
  // exit1, exit2 and prob, as the engine makes them in one run.
  std::vector<std::vector<float>> unsplit(const std::vector<Tensor>& inputs) {
    const auto session = *engine_->load_onnx(*loaded_->model.onnx_bytes(), {});
    std::vector<TensorView> views;
    for (const Tensor& input : inputs) views.push_back(view(input));
    std::vector<RunOutput> made(session->outputs().size());
    EXPECT_TRUE(session->run(views, made, {}));
    std::map<std::string, std::vector<float>> numbers;
    for (std::size_t i = 0; i < made.size(); ++i) {
      const auto* begin = reinterpret_cast<const float*>(made[i].bytes.data());
      // NOLINTNEXTLINE(bugprone-sizeof-expression): bytes become a number of floats
      numbers[session->outputs()[i].name] = {begin, begin + made[i].bytes.size() / sizeof(float)};
    }
    return {numbers["exit1"], numbers["exit2"], numbers["prob"]};
  }
  Plan plan_of(std::uint32_t first, std::uint32_t second) const {
    const Chain& chain = loaded_->chain;
    Plan plan{.planner = "test", .model_sha256 = chain.model_sha256, .chain_sha256 = chain.sha256};
    const std::uint32_t ends[] = {0, first, second, chain.block_count()};
    for (std::uint32_t i = 0; i < 3; ++i)
      if (ends[i] < ends[i + 1])
        plan.segments.push_back({.node = cluster_.nodes[i].name, .first_block = ends[i], .last_block = ends[i + 1] - 1});
    return plan;
  }
  Status deploy_gated(ClusterClient& client, const Plan& plan, double entropy, double margin) {
    loaded_->exit_gates[0].rule.threshold = entropy;
    loaded_->exit_gates[1].rule.threshold = margin;
    const auto report = client.deploy(loaded_->model, loaded_->chain, plan, CancelToken(), {}, {}, gated_exits(*loaded_));
    return report ? Status() : report.error();
  }
  static std::vector<float> numbers_of(const Tensor& tensor) {
    const auto* begin = reinterpret_cast<const float*>(tensor.data.data());
    // NOLINTNEXTLINE(bugprone-sizeof-expression): bytes become a number of floats
    return {begin, begin + tensor.data.size() / sizeof(float)};
  }

  std::unique_ptr<LoadedModel> loaded_;
  std::vector<std::vector<float>> outputs_;
};

// The same measures by another way: bits instead of nats, logits shifted by their sum's logarithm, and sorted.
double entropy_of(const std::vector<float>& logits) {
  long double sum = 0;
  for (const float x : logits) sum += std::exp2(static_cast<long double>(x) * std::log2(std::exp(1.0L)));
  long double bits = 0;
  for (const float x : logits) {
    const long double log = (x - std::log(sum)) / std::log(2.0L);
    bits -= std::exp2(log) * log;
  }
  return static_cast<double>(bits / std::log2(static_cast<long double>(logits.size())));
}
double margin_of(std::vector<float> logits) {
  std::sort(logits.begin(), logits.end(), std::greater<>());
  long double sum = 0;
  for (const float x : logits) sum += std::exp(static_cast<long double>(x) - logits[0]);
  return static_cast<double>((1 - std::exp(static_cast<long double>(logits[1]) - logits[0])) / sum);
}

std::vector<float> logarithms(std::vector<float> numbers) {
  for (float& number : numbers) number = std::log(number);
  return numbers;
}

TEST(MayLeave, LogitsAreJudgedByTheirSoftmaxAndABatchByItsWorst) {
  const std::vector<float> sure{9, 0, 0, 0};
  const std::vector<float> unsure{1, 0.9F, 0, 0};
  std::vector<float> both = sure;
  both.insert(both.end(), unsure.begin(), unsure.end());
  const auto leaves = [](const std::vector<float>& numbers, std::int64_t rows, const ExitRule& rule) {
    const TensorSpec spec{"x", DType::kFloat32, {rows, static_cast<std::int64_t>(numbers.size()) / rows}};
    return may_leave(rule, false, {&spec, std::as_bytes(std::span(numbers))}).value();
  };
  const double entropy = entropy_of(unsure);
  for (const double little : {-1e-4, 1e-4}) {
    const ExitRule rule{.measure = ExitMeasure::kEntropy, .threshold = entropy + little};
    EXPECT_TRUE(leaves(sure, 1, rule));
    EXPECT_EQ(leaves(unsure, 1, rule), little > 0);
    EXPECT_EQ(leaves(both, 2, rule), little > 0);
    EXPECT_EQ(leaves(unsure, 1, {.measure = ExitMeasure::kMargin, .threshold = margin_of(unsure) + little}), little < 0);
  }
  const TensorSpec whole{"x", DType::kInt64, {1, 1}};
  const std::int64_t number = 3;
  EXPECT_FALSE(may_leave({}, false, {&whole, std::as_bytes(std::span(&number, 1))}));
}

TEST_F(GatesTest, ARequestLeavesByTheFirstExitThatIsSure) {
  // These exits end with Softmax: the logarithms of their numbers are logits.
  const double entropy = entropy_of(logarithms(outputs_[0]));
  const double margin = margin_of(logarithms(outputs_[1]));
  ASSERT_GT(entropy, 0.01);
  ASSERT_GT(margin, 1e-4);
  const std::uint32_t count = loaded_->chain.block_count();
  for (const auto& [first, second] : std::vector<std::pair<std::uint32_t, std::uint32_t>>{
           {0, 0}, {count, count}, {0, count}, {2, 5}, {3, count}, {0, 4}, {count / 2, count - 1}, {1, 2}, {4, 4}}) {
    for (const int wanted : {0, 1, 2}) {
      SCOPED_TRACE(fmt::format("cuts {} {}, ending {}", first, second, wanted));
      ClusterClient client(*transport_, cluster_);
      const double little = 1e-3;
      const Status deployed = deploy_gated(client, plan_of(first, second), wanted == 1 ? entropy + little : entropy - little,
                                           wanted == 2 ? margin - little / 100 : margin + little / 100);
      ASSERT_TRUE(deployed) << deployed.error().message;
      for (int again = 0; again < 2; ++again) {
        const auto answer = client.run(loaded_->sample_views(), {});
        ASSERT_TRUE(answer) << answer.error().message;
        EXPECT_EQ(answer->ending, wanted);
        ASSERT_EQ(answer->outputs.size(), 1u);
        const std::vector<float> numbers = numbers_of(answer->outputs[0]);
        const std::vector<float>& expected = outputs_[wanted == 0 ? 2 : static_cast<std::size_t>(wanted - 1)];
        ASSERT_EQ(numbers.size(), expected.size());
        for (std::size_t i = 0; i < numbers.size(); ++i) EXPECT_NEAR(numbers[i], expected[i], 1e-5);
        EXPECT_EQ(answer->outputs[0].spec.name, wanted == 0 ? "prob" : wanted == 1 ? "exit1" : "exit2");
      }
    }
  }
}

// The gateway has the exit, and the server is not there any more.
TEST_F(GatesTest, AnExitAnswersWhileTheServerIsGone) {
  ClusterClient client(*transport_, cluster_);
  const std::uint32_t count = loaded_->chain.block_count();
  ASSERT_TRUE(deploy_gated(client, plan_of(1, count - 2), 1, 1));
  ASSERT_EQ(client.run(loaded_->sample_views(), {})->ending, 1);
  nodes_[2].reset();
  for (int i = 0; i < 5; ++i) {
    const auto answer = client.run(loaded_->sample_views(), {});
    ASSERT_TRUE(answer) << answer.error().message;
    EXPECT_EQ(answer->ending, 1);
    EXPECT_LT(answer->stages.size(), 3u);
  }
}

TEST_F(GatesTest, OutputStepsStandBehindAnExitToo) {
  reload("output: {steps: [{topk: {k: 3}}]}\n");
  ClusterClient client(*transport_, cluster_);
  ASSERT_TRUE(deploy_gated(client, plan_of(1, 4), 1, 1));
  const auto answer = client.run(loaded_->sample_views(), {});
  ASSERT_TRUE(answer) << answer.error().message;
  EXPECT_EQ(answer->ending, 1);
  ASSERT_EQ(answer->outputs.size(), 2u);
  const std::vector<float> best = numbers_of(answer->outputs[0]);
  ASSERT_EQ(best.size(), 3u);
  EXPECT_NEAR(best[0], *std::max_element(outputs_[0].begin(), outputs_[0].end()), 1e-5);
}

TEST_F(GatesTest, CodecsOfTheHopsAreThoseOfThePlan) {
  Plan plan = plan_of(1, 4);
  plan = *complete_plan(plan, cluster_);
  plan.codecs.assign(plan.route.size() - 1, "int8c+zstd");
  plan.codecs.back() = "fp16";
  for (const double entropy : {1.0, 0.0}) {
    ClusterClient client(*transport_, cluster_);
    const Status deployed = deploy_gated(client, plan, entropy, 1);
    ASSERT_TRUE(deployed) << deployed.error().message;
    const auto answer = client.run(loaded_->sample_views(), {});
    ASSERT_TRUE(answer) << answer.error().message;
    EXPECT_EQ(answer->ending, entropy == 1 ? 1 : 0);
  }
}

TEST_F(GatesTest, AnAnswerThatIsWantedElsewhereComesByNoGate) {
  ClusterClient client(*transport_, cluster_);
  Plan plan = *complete_plan(plan_of(1, 4), cluster_);
  plan.result_to = {"server"};
  const Status refused = deploy_gated(client, plan, 1, 1);
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, ErrorCode::kUnsupported);
  EXPECT_THAT(refused.error().message, HasSubstr("omit --result-to"));
}

}  // namespace
}  // namespace tideline
