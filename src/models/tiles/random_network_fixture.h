// Random convolutional networks, and the engine's answers to hold against those of their parts. For tests only.
#pragma once

#include <cmath>
#include <cstring>
#include <random>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "models/engine/engine.h"
#include "models/engine/probe.h"
#include "models/model/test_models.h"

namespace tideline {

using test::Dims;
using test::Names;

class NetworkBuilder {
 public:
  explicit NetworkBuilder(std::uint32_t seed) : random_(seed) {}

  int any(int least, int most) { return std::uniform_int_distribution<int>(least, most)(random_); }
  bool maybe() { return any(0, 1) == 1; }
  std::string name() { return "t" + std::to_string(names_++); }

  // Returns the name of what it makes.
  std::string convolution(const std::string& from, std::int64_t channels, std::int64_t made, const Dims& kernel, const Dims& pads,
                          const Dims& strides = {1, 1}, const Dims& dilations = {1, 1}) {
    std::string out = name();
    onnx::TensorProto* weight = test::add_weight(model, out + ".w", {made, channels, kernel[0], kernel[1]});
    std::string bytes;
    std::normal_distribution<float> normal(0, 1.0F / std::sqrt(static_cast<float>(channels * kernel[0] * kernel[1])));
    for (std::int64_t i = 0; i < made * channels * kernel[0] * kernel[1]; ++i) {
      const float value = normal(random_);
      bytes.append(reinterpret_cast<const char*>(&value), sizeof(value));
    }
    weight->set_raw_data(bytes);
    test::add_weight(model, out + ".b", {made}, 0.3F);
    onnx::NodeProto* node = test::add_node(model, "Conv", {from, out + ".w", out + ".b"}, {out});
    test::set_ints(node, "kernel_shape", kernel);
    test::set_ints(node, "pads", pads);
    test::set_ints(node, "strides", strides);
    test::set_ints(node, "dilations", dilations);
    return out;
  }
  std::string pool(const std::string& type, const std::string& from, std::int64_t kernel, std::int64_t stride, const Dims& pads) {
    std::string out = name();
    onnx::NodeProto* node = test::add_node(model, type, {from}, {out});
    test::set_ints(node, "kernel_shape", {kernel, kernel});
    test::set_ints(node, "strides", {stride, stride});
    test::set_ints(node, "pads", pads);
    return out;
  }
  std::string op(const std::string& type, const Names& from) {
    std::string out = name();
    onnx::NodeProto* node = test::add_node(model, type, from, {out});
    if (type == "Concat") test::add_attribute(node, "axis", onnx::AttributeProto::INT)->set_i(1);
    return out;
  }

  onnx::ModelProto model = test::empty_model();

 private:
  std::mt19937 random_;
  int names_ = 0;
};

// A picture goes through it to a picture; blocks of every kind that can be cut.
inline onnx::ModelProto random_network(std::uint32_t seed) {
  NetworkBuilder network(seed);
  int channels = network.any(1, 4);
  test::add_input(network.model, "x", {1, channels, network.any(20, 45), network.any(20, 45)});
  std::string last = "x";
  for (int layer = 0, layers = network.any(2, 6), strides = 0; layer < layers; ++layer) {
    const int made = network.any(1, 6);
    const auto pads = [&](int kernel) {
      return Dims{network.any(0, kernel / 2), network.any(0, kernel / 2), network.any(0, kernel / 2), network.any(0, kernel / 2)};
    };
    switch (network.any(0, 6)) {
      case 0: {
        const int kernel = network.any(1, 5);
        const int stride = strides < 2 ? network.any(1, 2) : 1;
        strides += stride - 1;
        last = network.convolution(last, channels, made, {kernel, network.any(1, 3)}, pads(kernel), {stride, stride});
        channels = made;
        break;
      }
      case 1:
        last = network.convolution(last, channels, made, {3, 3}, {2, 2, 2, 2}, {1, 1}, {2, network.any(1, 2)});
        channels = made;
        break;
      case 2: {
        const int stride = strides < 2 ? 2 : 1;
        strides += stride - 1;
        last = network.pool("MaxPool", last, network.any(2, 3), stride, network.maybe() ? Dims{1, 1, 1, 1} : Dims{0, 0, 0, 0});
        break;
      }
      case 3: last = network.pool("AveragePool", last, 2, 1, {0, 0, 0, 0}); break;
      case 4: {  // a residual block
        const std::string inner = network.op("Relu", {network.convolution(last, channels, made, {3, 3}, {1, 1, 1, 1})});
        last = network.op("Add", {last, network.convolution(inner, made, channels, {3, 3}, {1, 1, 1, 1})});
        break;
      }
      case 5: {  // branches that see more and less
        const std::string wide = network.convolution(last, channels, made, {5, 5}, {2, 2, 2, 2});
        last = network.op("Concat", {wide, network.convolution(last, channels, 2, {1, 1}, {0, 0, 0, 0}), last});
        channels += made + 2;
        break;
      }
      default: last = network.op(network.maybe() ? "Sigmoid" : "LeakyRelu", {last});
    }
  }
  test::add_node(network.model, "Identity", {last}, {"y"});
  test::add_output(network.model, "y", {1, channels, -1, -1});
  return network.model;
}

inline std::vector<Tensor> run_all(Session& session, const std::vector<Tensor>& inputs) {
  std::vector<TensorView> views;
  for (const Tensor& input : inputs) views.push_back(view(input));
  std::vector<RunOutput> outputs(session.outputs().size());
  const Status done = session.run(views, outputs, {});
  EXPECT_TRUE(done) << done.error().message;
  std::vector<Tensor> tensors;
  for (const RunOutput& output : outputs) tensors.push_back({output.spec, Buffer::copy_of(output.bytes)});
  return tensors;
}

// The part's result, computed by the engine.
inline Tensor run(Engine& engine, const std::string& onnx, const std::vector<Tensor>& inputs) {
  auto session = engine.load_onnx(onnx, {});
  EXPECT_TRUE(session) << session.error().message;
  std::vector<TensorView> views;
  for (const Tensor& input : inputs) views.push_back(view(input));
  std::vector<RunOutput> outputs(1);
  const Status done = (*session)->run(views, outputs, {});
  EXPECT_TRUE(done) << done.error().message;
  return {.spec = outputs[0].spec, .data = Buffer::copy_of(outputs[0].bytes)};
}

// Infinite if either has a NaN.
inline double largest_difference(const Tensor& a, const Tensor& b) {
  EXPECT_EQ(a.data.size(), b.data.size());
  double most = 0;
  for (std::size_t i = 0; i < a.data.size() / sizeof(float); ++i) {
    float left = 0;
    float right = 0;
    std::memcpy(&left, a.data.data() + i * sizeof(float), sizeof(float));
    std::memcpy(&right, b.data.data() + i * sizeof(float), sizeof(float));
    const double difference = std::abs(static_cast<double>(left) - right);
    most = std::isnan(difference) ? HUGE_VAL : std::max(most, difference);
  }
  return most;
}

struct Known {
  Model model;
  Chain chain;
};
inline Result<Known> known(Engine& engine, const onnx::ModelProto& proto) {
  TIDELINE_TRY(Model model, test::parse(proto));
  TIDELINE_CHECK_OK(probe_shapes(engine, model));
  TIDELINE_TRY(Chain chain, make_chain(model.graph(), model.sha256(), {}));
  return Known{std::move(model), std::move(chain)};
}

}  // namespace tideline
