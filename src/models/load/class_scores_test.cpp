// Goal: the margins of a classifier can be recovered from its results. Method: real output steps on logits written by hand.
#include "models/load/class_scores.h"

#include <array>
#include <string>

#include <gtest/gtest.h>

#include "core/tensor/lists.h"
#include "models/output/output_steps.h"
#include "models/zoo/onnx_builder.h"

namespace tideline {
namespace {

constexpr std::array<float, 10> kWrittenLogits{0, 1, 7, -2, 4.5F, 0, 3, 0, 0, 0};

// Nothing: the reader refuses these steps.
std::optional<ClassLogits> logits_behind(const std::string& steps) {
  zoo::OnnxBuilder net("net");
  net.output(net.fully_connected("y", net.input("x", {1, 4}), 10));
  LoadedModel loaded = load_model_bytes(net.finish(1).value(), "net", {}, {}).value();
  loaded.result_parts = {{.name = "y", .type = ResultType::kClasses}};
  std::vector<Tensor> tensors;
  tensors.push_back({{"y", DType::kFloat32, {1, 10}}, Buffer::copy_of(std::as_bytes(std::span(kWrittenLogits)))});
  loaded.chain.output_steps = parse_output_steps(steps).value();
  for (const OutputStep& step : loaded.chain.output_steps) {
    loaded.chain.blocks.emplace_back();
    tensors = run_output_step(step, views_of(tensors)).value();
  }
  const std::optional<LogitReader> reader = LogitReader::of_results(loaded);
  return reader ? reader->read(tensors) : std::nullopt;
}

TEST(LogitReader, FindsTheMarginInEveryResultWithTwoScores) {
  for (const char* const steps : {R"(["softmax"])", R"([{"topk": {"k": 2}}])", R"(["softmax", {"topk": {"k": 5}}])",
                                  R"(["softmax", {"topk": {"k": 5, "score": 0.5}}])"}) {
    const std::vector<double> logits = logits_behind(steps).value_or(ClassLogits()).values;
    ASSERT_EQ(logits.size(), kWrittenLogits.size()) << steps;
    EXPECT_NEAR(logits[2] - logits[4], 2.5, 1e-5) << steps;
    EXPECT_LE(logits[3], logits[4]) << steps;
  }
}

TEST(LogitReader, RefusesResultsThatHideTheMargin) {
  for (const char* const steps : {R"(["argmax"])", R"(["softmax", {"topk": {"k": 1}}])", R"(["softmax", "softmax"])"})
    EXPECT_FALSE(logits_behind(steps)) << steps;
}

}  // namespace
}  // namespace tideline
