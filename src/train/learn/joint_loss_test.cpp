// Goal: a model with an exit is trained by BranchyNet's joint loss. Method: a net of six weights whose loss and gradient are
// written out by hand here.
#include <array>
#include <cmath>
#include <cstring>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "models/model/test_models.h"
#include "train/learn/net_learner.h"

namespace tideline::train {
namespace {

using Pair = std::array<double, 2>;

constexpr Pair kA{0.7, -0.3};                                 // h = x a, the exit's scores
constexpr std::array<Pair, 2> kC{{{0.5, -1.1}, {0.9, 0.2}}};  // z = h c, the answer's
constexpr double kX = 1.6, kWeight = 0.3;

std::string tiny_net() {
  onnx::ModelProto model = test::empty_model();
  test::add_input(model, "x", {1, 1});
  test::add_output(model, "y", {1, 2});
  test::add_output(model, "early", {1, 2});
  const auto add = [&](const char* name, const test::Dims& dims, std::initializer_list<double> numbers) {
    onnx::TensorProto* weight = test::add_weight(model, name, dims);
    weight->clear_float_data();
    weight->clear_raw_data();
    for (const double number : numbers) weight->add_float_data(static_cast<float>(number));
  };
  add("a", {1, 2}, {kA[0], kA[1]});
  add("c", {2, 2}, {kC[0][0], kC[0][1], kC[1][0], kC[1][1]});
  test::add_node(model, "MatMul", {"x", "a"}, {"h"});
  test::add_node(model, "Softmax", {"h"}, {"early"});
  test::add_node(model, "MatMul", {"h", "c"}, {"z"});
  test::add_node(model, "Softmax", {"z"}, {"y"});
  return model.SerializeAsString();
}

DataSet one_sample(std::int32_t label) {
  DataSet data{.samples = {.spec = {"", DType::kFloat32, {1, 1}}, .data = Buffer(sizeof(float))}, .labels = {label}};
  const auto x = static_cast<float>(kX);
  std::memcpy(data.samples.data.data(), &x, sizeof x);
  return data;
}

// softmax(z) - one-hot(label).
Pair error_of(const Pair& z, std::size_t label) {
  const double first = 1 / (1 + std::exp(z[1] - z[0]));
  Pair error{first, 1 - first};
  error[label] -= 1;
  return error;
}

TEST(JointLoss, IsTheWeightedSumOfTheClosedForm) {
  const std::vector<std::uint32_t> rows{0};
  for (const std::size_t label : {0U, 1U}) {
    const Pair h{kX * kA[0], kX * kA[1]};
    const Pair z{h[0] * kC[0][0] + h[1] * kC[1][0], h[0] * kC[0][1] + h[1] * kC[1][1]};
    const Pair of_exit = error_of(h, label), of_answer = error_of(z, label);
    const auto model = NetModel::load(tiny_net(), "tiny", {}, "", {{.output = "early", .weight = kWeight}});
    ASSERT_TRUE(model) << model.error().message;
    const auto batch = (*model)->gradient(one_sample(static_cast<std::int32_t>(label)), rows, 0);
    ASSERT_TRUE(batch) << batch.error().message;
    EXPECT_NEAR(batch->loss, -std::log(1 + of_answer[label]) - kWeight * std::log(1 + of_exit[label]), 1e-6);
    EXPECT_EQ(batch->correct, z[label] > z[1 - label] ? 1U : 0U);
    std::vector<float> expected;
    for (std::size_t i = 0; i < 2; ++i)
      expected.push_back(static_cast<float>(kX * (kWeight * of_exit[i] + kC[i][0] * of_answer[0] + kC[i][1] * of_answer[1])));
    for (std::size_t i = 0; i < 2; ++i)
      for (std::size_t j = 0; j < 2; ++j) expected.push_back(static_cast<float>(h[i] * of_answer[j]));
    const std::span<float> gradients = (*model)->net().gradients();
    EXPECT_THAT(std::vector<float>(gradients.begin(), gradients.end()), testing::Pointwise(testing::FloatNear(1e-6F), expected));
    EXPECT_EQ(*(*model)->classes(), 2U);
  }
}

TEST(JointLoss, TheFileKeepsItsOutputsAndTakesTheWeights) {
  const std::string file = tiny_net();
  const auto model = NetModel::load(file, "tiny", {}, "", {{.output = "early"}});
  ASSERT_TRUE(model);
  EXPECT_EQ(*(*model)->file_with((*model)->numbers()), file);
  std::vector<float> others = (*model)->numbers();
  others[0] += 1;
  const auto changed = NetModel::load(*(*model)->file_with(others), "tiny", {});
  ASSERT_TRUE(changed);
  EXPECT_EQ((*changed)->numbers(), others);
}

TEST(JointLoss, RefusesWhatCannotBeTrainedTogether) {
  const auto refusal = [](const std::string& output, const std::string& exit) {
    const auto model = NetModel::load(tiny_net(), "tiny", {}, output, {{.output = exit}});
    return model ? "" : model.error().message;
  };
  EXPECT_THAT(refusal("", "y"), testing::HasSubstr("'y' is trained already"));
  EXPECT_THAT(refusal("", "late"), testing::HasSubstr("no output 'late'; its outputs are: y, early"));
}

}  // namespace
}  // namespace tideline::train
