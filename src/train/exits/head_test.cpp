// Goal: an exit's head learns by its true gradients, and stands in the model as it was trained. Method: central differences of
// the loss that the inference engine computes, which shares no code with the one that trains; the same head alone and in its
// place.
#include "train/exits/head.h"

#include <cstring>
#include <numeric>
#include <random>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "models/evaluate/evaluate.h"
#include "models/zoo/zoo.h"
#include "train/learn/net_learner.h"

namespace tideline::train {
namespace {

using Dims = std::vector<std::int64_t>;

DataSet drawn(Dims shape, std::int32_t classes, unsigned seed) {
  DataSet data;
  std::size_t count = 1;
  for (const std::int64_t dim : shape) count *= static_cast<std::size_t>(dim);
  for (std::int64_t i = 0; i < shape.front(); ++i) data.labels.push_back(static_cast<std::int32_t>(i) % classes);
  data.samples = {.spec = {"", DType::kFloat32, std::move(shape)}, .data = Buffer(count * sizeof(float))};
  std::mt19937 random(seed);
  std::normal_distribution<float> normal(0, 1);
  auto* const numbers = reinterpret_cast<float*>(data.samples.data.data());
  for (std::size_t i = 0; i < count; ++i) numbers[i] = normal(random);
  return data;
}

TEST(Head, GradientsAreThoseOfTheLossThatTheEngineComputes) {
  const auto engine = make_engine({.threads = 1});
  ASSERT_TRUE(engine);
  for (const auto& [features, samples] : {std::pair<Dims, Dims>{{2, 5, 4}, {6, 2, 5, 4}}, {{7}, {6, 7}}}) {
    const auto head = make_head(features, 3, 1);
    ASSERT_TRUE(head) << head.error().message;
    const DataSet data = drawn(samples, 3, 5);
    const auto model = NetModel::load(*head, "head", {});
    ASSERT_TRUE(model) << model.error().message;
    std::vector<std::uint32_t> rows(data.size());
    std::iota(rows.begin(), rows.end(), 0U);
    const auto batch = (*model)->gradient(data, rows, 0);
    ASSERT_TRUE(batch) << batch.error().message;
    const std::vector<float> gradients((*model)->net().gradients().begin(), (*model)->net().gradients().end());
    const std::vector<float> start = (*model)->numbers();
    const auto loss_of = [&](const std::vector<float>& numbers) {
      const auto file = Model::parse(*(*model)->file_with(numbers), "head", "");
      return *evaluate(**engine, *file, data, {}, {})->loss;
    };
    EXPECT_NEAR(batch->loss, loss_of(start), 1e-5);
    std::size_t tried = 0;
    for (std::size_t i = 0; i < start.size(); i += 1 + start.size() / 60, ++tried) {
      constexpr float kStep = 1.0F / 2048;  // few ReLUs and pools change their mind within it
      std::vector<float> above = start, below = start;
      above[i] += kStep;
      below[i] -= kStep;
      EXPECT_NEAR(gradients[i], (loss_of(above) - loss_of(below)) / (2 * kStep), 2e-3) << i;
    }
    EXPECT_GT(tried, 20U);
  }
}

TEST(Head, StandsInTheModelAsItWasAlone) {
  const auto engine = make_engine({.threads = 1});
  ASSERT_TRUE(engine);
  const std::string trunk = *zoo_model("lenet5", 3);
  const Dims features{6, 28, 28};  // of c1, which the first pool makes 7x7
  const std::string head = *make_head(features, 10, 2);
  const auto whole = with_head(trunk, "c1.tanh", features, head, "exit1");
  ASSERT_TRUE(whole) << whole.error().message;
  const DataSet data = drawn({5, 1, 32, 32}, 10, 7);
  std::vector<std::uint32_t> rows(data.size());
  std::iota(rows.begin(), rows.end(), 0U);
  const auto says = [&](const std::string& file, const DataSet& samples, const std::vector<std::string>& outputs) {
    const auto model = Model::parse(file, "model", "", {.outputs = outputs});
    EXPECT_TRUE(model) << model.error().message;
    return *answers(**engine, *model, samples, rows, {}, {});
  };
  EXPECT_EQ(says(*whole, data, {"prob"}), says(trunk, data, {}));
  const auto model = Model::parse(*whole, "model", "");
  ASSERT_TRUE(model) << model.error().message;
  const auto made = tideline::train::features(**engine, *model, head_input("c1.tanh", features, "exit1"), data, {}, {});
  ASSERT_TRUE(made) << made.error().message;
  ASSERT_EQ(made->size(), 5U * 6 * 7 * 7);
  DataSet at_cut{.samples = {.spec = {"", DType::kFloat32, {5, 6, 7, 7}}, .data = Buffer(made->size() * sizeof(float))},
                 .labels = data.labels};
  std::memcpy(at_cut.samples.data.data(), made->data(), made->size() * sizeof(float));
  EXPECT_THAT(says(*whole, data, {"exit1"}), testing::Pointwise(testing::FloatNear(1e-5F), says(head, at_cut, {})));
}

TEST(Head, IsOfMapsAndRowsOnly) {
  EXPECT_TRUE(check_features({64, 7, 7}));
  EXPECT_TRUE(check_features({100}));
  for (const Dims& dims : {Dims{197, 768}, Dims{}, Dims{0, 3, 3}}) EXPECT_FALSE(check_features(dims));
}

}  // namespace
}  // namespace tideline::train
