// Goal: the parts of a group's model make what the whole makes, whichever devices are missing, also where features do not fill
// their last byte; what is no such model is refused by a sentence. Method: every part and the whole run in one engine.
#include "runtime/multiview/group_parts.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <random>

#include <gtest/gtest.h>
#include <onnx/onnx_pb.h>

#include "models/engine/engine.h"
#include "models/load/load.h"
#include "models/zoo/onnx_builder.h"
#include "models/zoo/zoo.h"
#include "runtime/multiview/zero_features.h"

namespace tideline {
namespace {

using zoo::Value;

Tensor tensor_of(const TensorSpec& spec, const std::vector<float>& numbers) {
  return {spec, Buffer::copy_of(std::as_bytes(std::span(numbers)))};
}

std::vector<Tensor> run(Engine& engine, const std::string& onnx, const std::vector<const Tensor*>& inputs) {
  const auto session = engine.load_onnx(onnx, {});
  EXPECT_TRUE(session) << session.error().message;
  if (!session) return {};
  std::vector<TensorView> views;
  for (const Tensor* input : inputs) views.push_back(view(*input));
  std::vector<RunOutput> outputs((*session)->outputs().size());
  const Status status = (*session)->run(views, outputs, {});
  EXPECT_TRUE(status) << status.error().message;
  std::vector<Tensor> made;
  for (const RunOutput& output : outputs) made.push_back({output.spec, Buffer::copy_of(output.bytes)});
  return made;
}

void expect_same(const Tensor& got, const Tensor& expected) {
  ASSERT_EQ(got.data.size(), expected.data.size());
  for (std::size_t i = 0; i < got.data.size(); i += sizeof(float)) {
    float a = 0, b = 0;
    std::memcpy(&a, got.data.data() + i, sizeof a);
    std::memcpy(&b, expected.data.data() + i, sizeof b);
    ASSERT_NEAR(a, b, 1e-5) << i / sizeof(float);
  }
}

void expect_parts_as_whole(const std::string& onnx, std::int64_t feature_bytes) {
  const auto loaded = load_model_bytes(onnx, "group", {}, {});
  ASSERT_TRUE(loaded) << loaded.error().message;
  const auto parts = take_apart(loaded->model, *loaded->engine);
  ASSERT_TRUE(parts) << parts.error().message;
  Engine& engine = *loaded->engine;
  std::mt19937 draw(7);
  for (int tries = 0; tries < 4; ++tries) {
    // At last nobody, as it happens in training.
    std::vector<float> there;
    for (std::size_t i = 0; i < parts->devices.size(); ++i)
      there.push_back(tries < 3 && (i == 0 || draw() % 3 > 0) ? 1.0F : 0.0F);
    const Tensor present = tensor_of(parts->present, there);
    std::vector<Tensor> pictures, scores;
    std::vector<std::byte> bits;
    for (const GroupDevice& device : parts->devices) {
      std::vector<float> points(static_cast<std::size_t>(device.picture.shape[2] * device.picture.shape[3]));
      for (float& point : points) point = static_cast<float>(draw() % 1000) / 300 - 1.5F;
      // A black band.
      if (tries == 1) std::fill_n(points.begin(), 3 * device.picture.shape[3], 0.0F);
      pictures.push_back(tensor_of(device.picture, points));
      std::vector<Tensor> made = run(engine, device.onnx, {&pictures.back()});
      ASSERT_EQ(made.size(), 2U);
      const auto sent = made[1].data.span();
      EXPECT_EQ(static_cast<std::int64_t>(sent.size()), device.bits.shape.back());
      EXPECT_EQ(device.bits.shape.back(), feature_bytes);
      bits.insert(bits.end(), sent.begin(), sent.end());
      scores.push_back(std::move(made[0]));
    }
    const Tensor all_bits{{kGroupBits, DType::kUint8, {1, static_cast<std::int64_t>(bits.size())}}, Buffer::copy_of(bits)};
    std::vector<const Tensor*> of_scores{&present}, of_pictures{&present};
    for (const Tensor& one : scores) of_scores.push_back(&one);
    for (const Tensor& one : pictures) of_pictures.push_back(&one);
    const std::vector<Tensor> whole = run(engine, parts->whole, of_pictures);
    std::vector<Tensor> split = run(engine, parts->local, of_scores);
    for (Tensor& one : run(engine, parts->behind, {&all_bits, &present})) split.push_back(std::move(one));
    ASSERT_EQ(split.size(), whole.size());
    for (std::size_t i = 0; i < whole.size(); ++i) expect_same(split[i], whole[i]);
  }
}

TEST(GroupPartsTest, MakeWhatTheWholeMakes) {
  for (const char* network : {"ddnn", "ddnn-concat", "ddnn-mean"}) {
    SCOPED_TRACE(network);
    expect_parts_as_whole(*zoo_model(network, 5), 32);
  }
}

struct SmallGroup {
  std::string binary = "Sign";  // makes the features
  bool bias = true;
  bool relu = false;  // in front of `binary`
  bool answer_reads_present = true;
};

// Two devices with 5x5 pictures: 9 features each.
std::string small_group(const SmallGroup& shape) {
  zoo::OnnxBuilder b("small");
  const Value views = b.input("input", {1, 2, 5, 5});
  const Value present = b.clip("present", b.global_average_pool("mean", views), 1, 1);
  std::vector<Value> scores, maps;
  for (std::int64_t i = 0; i < 2; ++i) {
    const std::string device = "device" + std::to_string(i + 1);
    const Value picture = b.slice_channels(device + ".picture", views, i, i + 1);
    Value map = b.conv(device + ".conv", picture, {.channels = 1, .kernel = {3, 3}, .bias = shape.bias});
    if (shape.relu) map = b.relu(device + ".relu", map);
    maps.push_back(b.unary(shape.binary, device + ".features", map));
    const Value row = b.fully_connected(device + ".scores", b.flatten(device + ".row", maps.back()), 3, zoo::kLinearGain);
    scores.push_back(b.reshape(device + ".stacked", row, {1, 1, 1, 3}));
  }
  const Value known = b.binary("Mul", "known", b.concat("all", scores), present);
  b.early_output(b.softmax("local", b.flatten("local.row", b.reduce_max("local.max", known, 1))));
  const Value all = b.concat("maps", maps);
  const Value masked = b.binary("Mul", "seen", all, present);
  b.early_output(b.softmax("edge", b.fully_connected("edge.fc", b.flatten("edge.row", masked), 3, zoo::kLinearGain)));
  const Value seen = shape.answer_reads_present ? masked : all;
  b.output(b.softmax("answer", b.fully_connected("fc", b.flatten("seen.row", seen), 3, zoo::kLinearGain)));
  return *b.finish(11);
}

TEST(GroupPartsTest, FeaturesNeedNotFillTheirBytes) { expect_parts_as_whole(small_group({}), 2); }

TEST(GroupPartsTest, FeaturesThatCanBeZeroTakeTwoBits) {
  expect_parts_as_whole(small_group({.bias = false}), 3);
  expect_parts_as_whole(small_group({.relu = true}), 3);
  // Biases of zero show only when the model is run.
  onnx::ModelProto model;
  ASSERT_TRUE(model.ParseFromString(small_group({})));
  for (const onnx::NodeProto& node : model.graph().node())
    for (onnx::TensorProto& weight : *model.mutable_graph()->mutable_initializer())
      if (node.op_type() == "Conv" && weight.name() == node.input(2)) weight.set_raw_data(std::string(sizeof(float), '\0'));
  expect_parts_as_whole(model.SerializeAsString(), 3);
}

// With weights of 1 and that bias in each device's convolution.
std::string summing_group(float bias) {
  onnx::ModelProto model;
  EXPECT_TRUE(model.ParseFromString(small_group({})));
  const auto bytes = [](const std::vector<float>& values) {
    std::string raw(values.size() * sizeof(float), '\0');
    std::memcpy(raw.data(), values.data(), raw.size());
    return raw;
  };
  for (const onnx::NodeProto& node : model.graph().node())
    for (onnx::TensorProto& weight : *model.mutable_graph()->mutable_initializer()) {
      if (node.op_type() == "Conv" && weight.name() == node.input(1)) weight.set_raw_data(bytes(std::vector<float>(9, 1)));
      if (node.op_type() == "Conv" && weight.name() == node.input(2)) weight.set_raw_data(bytes({bias}));
    }
  return model.SerializeAsString();
}

TEST(GroupPartsTest, LayersOfWholeNumbersTakeTwoBits) { expect_parts_as_whole(summing_group(-3), 3); }

TEST(GroupPartsTest, AZeroThatNoProbeFoundFailsTheRequestByName) {
  const auto loaded = load_model_bytes(summing_group(-900), "group", {}, {});
  ASSERT_TRUE(loaded) << loaded.error().message;
  const auto parts = take_apart(loaded->model, *loaded->engine);
  ASSERT_TRUE(parts) << parts.error().message;
  const GroupDevice& device = parts->devices.back();
  ASSERT_FALSE(device.has_zeros);
  const auto session = loaded->engine->load_onnx(device.onnx, {});
  ASSERT_TRUE(session) << session.error().message;
  const auto run_with_corner = [&](float corner) {
    std::vector<float> pixels(25, 101);
    pixels.back() = corner;
    const Tensor picture = tensor_of(device.picture, pixels);
    std::vector<RunOutput> outputs(2);
    return (*session)->run(std::vector{view(picture)}, outputs, {});
  };
  // 8 x 101 + 92 - 900 = 0, in the last feature alone.
  const Status refused = run_with_corner(92);
  ASSERT_FALSE(refused);
  const std::string cause = "a feature is 0, which one bit cannot carry (docs/guides/parallel.md)";
  EXPECT_EQ(cause_of(refused.error()), cause);
  EXPECT_EQ(explain_zero_features(with_context(refused.error(), "loading")).message, cause);
  EXPECT_TRUE(run_with_corner(91));
  EXPECT_TRUE(run_with_corner(93));
}

TEST(GroupPartsTest, OtherModelsAreRefused) {
  const auto refusal = [](const std::string& onnx) {
    const auto loaded = load_model_bytes(onnx, "group", {}, {});
    EXPECT_TRUE(loaded);
    const auto parts = take_apart(loaded->model, *loaded->engine);
    return parts ? std::string() : parts.error().message;
  };
  EXPECT_NE(refusal(*zoo_model("lenet5", 1)).find("has no tensor 'present'"), std::string::npos);
  EXPECT_NE(refusal(small_group({.binary = "Sigmoid"})).find("'device1.features' is not produced by Sign"), std::string::npos);
  EXPECT_NE(refusal(small_group({.answer_reads_present = false})).find("'answer' does not read 'present'"), std::string::npos);
}

}  // namespace
}  // namespace tideline
