// Goal: the same classifier has the same accuracy and loss however its file ends and whatever its numbers are kept in. Method: 2
// x as scores, behind every tail that exporters write; the loss computed here.
#include "models/evaluate/evaluate.h"

#include <cmath>
#include <limits>
#include <random>

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "models/model/test_models.h"

namespace tideline::train {
namespace {

using namespace test;
using testing::HasSubstr;
using testing::IsEmpty;

constexpr std::size_t kSamples = 150, kClasses = 4;

struct Expected {
  double loss = 0;
  std::size_t correct = 0;
};

class Evaluate : public testing::Test {
 protected:
  void SetUp() override {
    std::mt19937 random(7);
    std::normal_distribution<float> normal(0, 1);
    data_.samples = Tensor{TensorSpec{"", DType::kFloat32, {kSamples, kClasses}}, Buffer(kSamples * kClasses * sizeof(float))};
    auto* x = reinterpret_cast<float*>(data_.samples.data.data());
    for (std::size_t i = 0; i < kSamples; ++i, x += kClasses) {
      double sum = 0;
      // Numbers that float16 has.
      for (std::size_t k = 0; k < kClasses; ++k) sum += std::exp(2 * (x[k] = std::round(normal(random) * 64) / 64));
      data_.labels.push_back(static_cast<std::int32_t>(random() % kClasses));
      const auto label = static_cast<std::size_t>(data_.labels.back());
      expected_.loss += (std::log(sum) - 2 * x[label]) / kSamples;
      expected_.correct += std::max_element(x, x + kClasses) == x + label ? 1 : 0;
    }
  }

  // x -> 2 x -> the tail, which `add` makes; its last tensor is "y".
  static onnx::ModelProto model(const std::function<void(onnx::ModelProto&)>& add, int input = onnx::TensorProto::FLOAT,
                                std::int64_t batch = -1) {
    onnx::ModelProto proto = empty_model();
    add_input(proto, "x", {batch, kClasses}, input);
    add_node(proto, "Cast", {"x"}, {"f"});
    set_int(proto.mutable_graph()->mutable_node(0), "to", onnx::TensorProto::FLOAT);
    add_weight(proto, "two", {1}, 2);
    add_node(proto, "Mul", {"f", "two"}, {"z"});
    add(proto);
    auto* output = proto.mutable_graph()->add_output();
    output->set_name("y");
    output->mutable_type()->mutable_tensor_type()->set_elem_type(type_of_output_);
    return proto;
  }
  static void set_int(onnx::NodeProto* node, const std::string& name, std::int64_t value) {
    add_attribute(node, name, onnx::AttributeProto::INT)->set_i(value);
  }
  static void shape_weight(onnx::ModelProto& proto, const std::vector<std::int64_t>& dims) {
    auto* shape = proto.mutable_graph()->add_initializer();
    shape->set_name("shape");
    shape->set_data_type(onnx::TensorProto::INT64);
    shape->add_dims(static_cast<std::int64_t>(dims.size()));
    for (const std::int64_t dim : dims) shape->add_int64_data(dim);
  }

  Result<Evaluation> evaluate_of(const onnx::ModelProto& proto) {
    notes_.clear();
    TIDELINE_TRY(const Model model, Model::parse(proto.SerializeAsString(), "m", ""));
    TIDELINE_TRY(const auto engine, make_engine({.threads = 1}));
    return evaluate(*engine, model, data_, {},
                    {.cancel = {}, .progress = {}, .note = [&](const std::string& text) { notes_.push_back(text); }});
  }
  void expect_same(const onnx::ModelProto& proto, double tolerance = 1e-5) {
    const auto result = evaluate_of(proto);
    ASSERT_TRUE(result) << result.error().message;
    EXPECT_EQ(result->correct, expected_.correct);
    EXPECT_EQ(result->samples, kSamples);
    EXPECT_EQ(result->confusion.size(), kClasses);
    ASSERT_TRUE(result->loss);
    EXPECT_NEAR(*result->loss, expected_.loss, tolerance);
  }

  DataSet data_;
  Expected expected_;
  std::vector<std::string> notes_;
  inline static int type_of_output_ = onnx::TensorProto::FLOAT;
};

TEST_F(Evaluate, WhatStandsBehindTheScoresChangesNothing) {
  for (const char* end : {"Identity", "Softmax", "LogSoftmax"}) {
    SCOPED_TRACE(end);
    const auto with = [&](const char* move, const std::function<void(onnx::ModelProto&)>& more) {
      SCOPED_TRACE(move);
      expect_same(model([&](onnx::ModelProto& proto) {
        add_node(proto, end, {"z"}, {"p"});
        more(proto);
      }));
    };
    with("nothing", [](auto& proto) { add_node(proto, "Identity", {"p"}, {"y"}); });
    with("Flatten", [](auto& proto) { add_node(proto, "Flatten", {"p"}, {"y"}); });
    with("Reshape", [](auto& proto) {
      shape_weight(proto, {-1, 1, 1, kClasses});
      add_node(proto, "Reshape", {"p", "shape"}, {"y"});
    });
    with("Unsqueeze, Squeeze", [](auto& proto) {
      shape_weight(proto, {2});
      add_node(proto, "Unsqueeze", {"p", "shape"}, {"u"});
      add_node(proto, "Squeeze", {"u", "shape"}, {"y"});
    });
    with("Cast to double", [](auto& proto) {
      type_of_output_ = onnx::TensorProto::DOUBLE;
      set_int(add_node(proto, "Cast", {"p"}, {"y"}), "to", onnx::TensorProto::DOUBLE);
    });
    type_of_output_ = onnx::TensorProto::FLOAT;
  }
}

TEST_F(Evaluate, ProbabilitiesThatAreNotMadeBySoftmaxAreSeenByTheirNumbers) {
  // exp(z) / sum exp(z), op by op.
  expect_same(model([](onnx::ModelProto& proto) {
    add_node(proto, "Exp", {"z"}, {"e"});
    shape_weight(proto, {1});
    add_node(proto, "ReduceSum", {"e", "shape"}, {"s"});
    add_node(proto, "Div", {"e", "s"}, {"y"});
  }));
}

TEST_F(Evaluate, AnAnswerThatIsNoNumberIsSaid) {
  const auto plain = [](onnx::ModelProto& proto) { add_node(proto, "Identity", {"z"}, {"y"}); };
  ASSERT_TRUE(evaluate_of(model(plain)));
  EXPECT_TRUE(notes_.empty());
  reinterpret_cast<float*>(data_.samples.data.data())[kClasses] = std::numeric_limits<float>::quiet_NaN();
  ASSERT_TRUE(evaluate_of(model(plain)));
  ASSERT_EQ(notes_.size(), 1U);
  EXPECT_NE(notes_[0].find(fmt::format("NaN for 1 of {} samples", kSamples)), std::string::npos) << notes_[0];
}

TEST_F(Evaluate, AnswersMayBeOfAnyType) {
  type_of_output_ = onnx::TensorProto::INT64;
  const auto argmax = [](onnx::ModelProto& proto) { set_int(add_node(proto, "ArgMax", {"z"}, {"y"}), "axis", 1); };
  expect_same(model(argmax));
  type_of_output_ = onnx::TensorProto::INT32;
  expect_same(model([](onnx::ModelProto& proto) {
    auto* node = add_node(proto, "ArgMax", {"z"}, {"a"});
    set_int(node, "axis", 1);
    set_int(node, "keepdims", 0);
    set_int(add_node(proto, "Cast", {"a"}, {"y"}), "to", onnx::TensorProto::INT32);
  }));
  type_of_output_ = onnx::TensorProto::FLOAT16;
  expect_same(
      model([](onnx::ModelProto& proto) { set_int(add_node(proto, "Cast", {"z"}, {"y"}), "to", onnx::TensorProto::FLOAT16); }),
      1e-2);
  // Classes whose scores the file does not show: accuracy, and no loss.
  type_of_output_ = onnx::TensorProto::INT64;
  const auto hidden = evaluate_of(model([](onnx::ModelProto& proto) {
    set_int(add_node(proto, "ArgMax", {"z"}, {"a"}), "axis", 1);
    shape_weight(proto, {1});
    add_node(proto, "Mul", {"a", "shape"}, {"y"});
  }));
  type_of_output_ = onnx::TensorProto::FLOAT;
  ASSERT_TRUE(hidden) << hidden.error().message;
  EXPECT_EQ(hidden->correct, expected_.correct);
  EXPECT_FALSE(hidden->loss);
}

TEST_F(Evaluate, ScoresInStepsHaveAnAccuracyAndNoLoss) {
  type_of_output_ = onnx::TensorProto::UINT8;
  const auto result = evaluate_of(model([](onnx::ModelProto& proto) {
    add_weight(proto, "twenty", {1}, 20);
    add_weight(proto, "hundred", {1}, 120);
    add_node(proto, "Mul", {"z", "twenty"}, {"m"});
    add_node(proto, "Add", {"m", "hundred"}, {"a"});
    set_int(add_node(proto, "Cast", {"a"}, {"q"}), "to", onnx::TensorProto::UINT8);
    add_node(proto, "Max", {"q", "q"}, {"y"});
  }));
  type_of_output_ = onnx::TensorProto::FLOAT;
  ASSERT_TRUE(result) << result.error().message;
  EXPECT_NEAR(static_cast<double>(result->correct), static_cast<double>(expected_.correct), 3);  // steps may make equals
  EXPECT_FALSE(result->loss);
}

TEST_F(Evaluate, SamplesBecomeWhatTheModelTakes) {
  const auto plain = [](onnx::ModelProto& proto) { add_node(proto, "Softmax", {"z"}, {"y"}); };
  expect_same(model(plain, onnx::TensorProto::FLOAT16));
  expect_same(model(plain, onnx::TensorProto::DOUBLE));
  // Bytes as they are, however they would be normalised.
  Tensor bytes{TensorSpec{"", DType::kUint8, {2, kClasses}}, Buffer(2 * kClasses)};
  const std::uint8_t values[] = {0, 200, 3, 0, 255, 0, 0, 254};
  std::memcpy(bytes.data.data(), values, sizeof values);
  data_ = DataSet{.samples = std::move(bytes), .labels = {1, 3}};
  const auto result = evaluate_of(model(plain, onnx::TensorProto::UINT8));
  ASSERT_TRUE(result) << result.error().message;
  EXPECT_EQ(result->correct, 1U);
  EXPECT_NEAR(*result->loss, (0 + 2 + std::log1p(std::exp(-2.0))) / 2, 1e-4);
}

TEST_F(Evaluate, ABatchThatIsFixedInsideIsFoundOut) {
  const auto fixed = [](onnx::ModelProto& proto) {
    shape_weight(proto, {1, kClasses});
    add_node(proto, "Reshape", {"z", "shape"}, {"r"});
    add_node(proto, "Softmax", {"r"}, {"y"});
  };
  expect_same(model(fixed));
  ASSERT_EQ(notes_.size(), 1U);
  EXPECT_THAT(notes_[0], HasSubstr("one sample at a time"));
  expect_same(model(fixed, onnx::TensorProto::FLOAT, 1));
  EXPECT_THAT(notes_, IsEmpty());
}

TEST_F(Evaluate, OneSigmoidStandsForTwoClasses) {
  std::size_t correct = 0;
  double loss = 0;
  auto* x = reinterpret_cast<const float*>(data_.samples.data.data());
  for (std::size_t i = 0; i < kSamples; ++i, x += kClasses) {
    data_.labels[i] %= 2;
    const double z = 2 * (static_cast<double>(x[0]) + x[1] + x[2] + x[3]);
    correct += (z > 0) == (data_.labels[i] == 1) ? 1 : 0;
    loss += std::log1p(std::exp(data_.labels[i] == 1 ? -z : z)) / kSamples;
  }
  const auto result = evaluate_of(model([](onnx::ModelProto& proto) {
    shape_weight(proto, {1});
    add_node(proto, "ReduceSum", {"z", "shape"}, {"s"});
    add_node(proto, "Sigmoid", {"s"}, {"y"});
  }));
  ASSERT_TRUE(result) << result.error().message;
  EXPECT_EQ(result->correct, correct);
  EXPECT_NEAR(*result->loss, loss, 1e-5);
}

TEST_F(Evaluate, WhatIsNoRowOfClassesIsRefused) {
  const auto refused = evaluate_of(model([](onnx::ModelProto& proto) {
    shape_weight(proto, {-1, 2, 2});
    add_node(proto, "Reshape", {"z", "shape"}, {"y"});
  }));
  ASSERT_FALSE(refused);
  EXPECT_THAT(refused.error().message, HasSubstr("one row of classes for each sample"));
}

}  // namespace
}  // namespace tideline::train
