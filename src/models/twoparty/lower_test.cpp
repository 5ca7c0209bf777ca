// Goal: a lowered model gives the results of the ONNX model, at the predicted cost; what cannot run is refused by name.
// Method: seeded random graphs and the zoo's LeNets through the protocol, plain fixed point and ONNX Runtime.
#include "models/twoparty/lower.h"

#include <array>
#include <cmath>
#include <random>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "models/engine/engine.h"
#include "models/engine/test_models.h"
#include "models/model/onnx_nodes.h"
#include "models/twoparty/geometry.h"
#include "models/twoparty/onnx_operands.h"
#include "models/twoparty/plain.h"
#include "models/twoparty/run_fixture.h"
#include "models/zoo/zoo.h"

namespace tideline::twoparty {
namespace {

using namespace fixture;
using testing::HasSubstr;

// A chain of nodes from the input "x".
class TestGraph {
 public:
  explicit TestGraph(const Shape& input, std::uint32_t seed = 1) : random_(seed) {
    model_.set_ir_version(8);
    model_.add_opset_import()->set_version(13);
    graph().set_name("test");
    test::add_value(graph().add_input(), "x", onnx::TensorProto::FLOAT, input);
  }

  onnx::GraphProto& graph() { return *model_.mutable_graph(); }
  const std::string& last() const { return last_; }
  std::int64_t pick(std::int64_t least, std::int64_t most) {
    return least + static_cast<std::int64_t>(random_() % (most - least + 1));
  }
  std::vector<float> numbers(std::size_t count, float least, float most) {
    std::vector<float> result(count);
    for (float& number : result) number = least + (most - least) * static_cast<float>(pick(0, 99999)) / 99999;
    return result;
  }
  template <class Number>
  std::string stored(const std::vector<Number>& values, const Shape& shape) {
    std::string name = "c" + std::to_string(graph().initializer_size());
    add_constant(graph(), name, values, shape);
    return name;
  }
  std::string weights(const Shape& shape, float least = -0.5F, float most = 0.5F) {
    return stored(numbers(element_count(shape), least, most), shape);
  }
  onnx::NodeProto& node(const char* type, const std::vector<std::string>& inputs) {
    last_ = "n" + std::to_string(graph().node_size());
    return tideline::add_node(graph(), type, inputs, last_);
  }
  onnx::NodeProto& then(const char* type, std::vector<std::string> others = {}) {
    others.insert(others.begin(), last_);
    return node(type, others);
  }
  void output() {
    onnx::ValueInfoProto& value = *graph().add_output();
    value.set_name(last_);
    value.mutable_type()->mutable_tensor_type()->set_elem_type(onnx::TensorProto::FLOAT);
  }
  std::string bytes() {
    if (graph().output().empty() || graph().output().rbegin()->name() != last_) output();
    return model_.SerializeAsString();
  }

 private:
  onnx::ModelProto model_;
  std::mt19937 random_;
  std::string last_ = "x";
};

void set_real(onnx::NodeProto& node, const char* name, float value) {
  onnx::AttributeProto& attribute = *node.add_attribute();
  attribute.set_name(name);
  attribute.set_type(onnx::AttributeProto::FLOAT);
  attribute.set_f(value);
}

// Gives `node` a random window and `shape` its output's sizes. Returns the kernel.
Shape add_window(TestGraph& g, onnx::NodeProto& node, Shape& shape) {
  const std::size_t axes = shape.size() - 2;
  const bool is_conv = node.op_type() == "Conv";
  const bool same = is_conv && g.pick(0, 3) == 0;
  const bool round_up = node.op_type() == "MaxPool" && g.pick(0, 1) == 1;
  Shape kernel(axes), strides(axes), dilations(axes, 1), pads(2 * axes);
  for (std::size_t i = 0; i < axes; ++i) {
    std::int64_t& size = shape[2 + i];
    kernel[i] = g.pick(1, std::min<std::int64_t>(size, 3));
    strides[i] = g.pick(1, std::min<std::int64_t>(kernel[i], 2));
    if (node.op_type() != "AveragePool" && !same && size >= 5) dilations[i] = g.pick(1, 2);
    pads[i] = g.pick(0, is_conv ? 2 : kernel[i] - 1);
    pads[axes + i] = round_up ? 0 : g.pick(0, is_conv ? 2 : kernel[i] - 1);
    const std::int64_t slack = same ? size - 1 : size + pads[i] + pads[axes + i] - (kernel[i] - 1) * dilations[i] - 1;
    size = (slack + (round_up ? strides[i] - 1 : 0)) / strides[i] + 1;
  }
  set_attribute(node, "kernel_shape", kernel);
  set_attribute(node, "strides", strides);
  if (round_up) set_attribute(node, "ceil_mode", 1);
  if (node.op_type() == "AveragePool") {
    set_attribute(node, "count_include_pad", g.pick(0, 1));
  } else {
    set_attribute(node, "dilations", dilations);
  }
  if (!same) {
    set_attribute(node, "pads", pads);
    return kernel;
  }
  onnx::AttributeProto& mode = *node.add_attribute();
  mode.set_name("auto_pad");
  mode.set_type(onnx::AttributeProto::STRING);
  mode.set_s(g.pick(0, 1) == 0 ? "SAME_UPPER" : "SAME_LOWER");
  return kernel;
}

void add_conv(TestGraph& g, Shape& shape) {
  onnx::NodeProto& node = g.then("Conv");
  Shape filters = add_window(g, node, shape);
  const std::int64_t groups = std::array<std::int64_t, 3>{1, shape[1], 2 - shape[1] % 2}[g.pick(0, 2)];
  filters.insert(filters.begin(), {groups * g.pick(1, groups > 2 ? 1 : 3), shape[1] / groups});
  shape[1] = filters[0];
  set_attribute(node, "group", groups);
  node.add_input(g.weights(filters));
  if (g.pick(0, 1) == 1) node.add_input(g.weights({shape[1]}));
}

// A constant that varies along random axes.
std::string broadcast_weights(TestGraph& g, Shape shape, float least, float most) {
  for (std::int64_t& dim : shape)
    if (g.pick(0, 1) == 0) dim = 1;
  shape.erase(shape.begin(), shape.begin() + g.pick(0, 2));
  return g.weights(shape, least, most);
}

void add_layer(TestGraph& g, Shape& shape) {
  const std::string x = g.last();
  const Shape channels{shape[1]};
  switch (g.pick(0, 14)) {
    case 0:
    case 1:
    case 2: add_conv(g, shape); break;
    case 3: g.then("Relu"); [[fallthrough]];
    case 4: add_window(g, g.then("MaxPool"), shape); break;
    case 5: add_window(g, g.then("AveragePool"), shape); break;
    case 6: g.then("Clip", {g.pick(0, 2) == 0 ? "" : g.weights({}, -1, 0), g.pick(0, 2) == 0 ? "" : g.weights({}, 0, 1)}); break;
    case 7:
      g.then("BatchNormalization",
             {g.weights(channels, -2, 2), g.weights(channels), g.weights(channels), g.weights(channels, 1, 2)});
      break;
    case 8: g.then(std::array{"Add", "Sub", "Mul", "Div"}[g.pick(0, 3)], {broadcast_weights(g, shape, 0.5F, 2)}); break;
    case 9: g.node(std::array{"Add", "Sub", "Mul"}[g.pick(0, 2)], {broadcast_weights(g, shape, -1, 1), x}); break;
    case 10:
      // x has a second reader, so the factor must not be folded into it.
      g.then("Identity");
      g.then("Mul", {g.weights({})});
      g.then("Relu");
      g.then(std::array{"Add", "Sub", "Sum"}[g.pick(0, 2)], {x});
      break;
    case 11: {
      set_real(g.then("LeakyRelu"), "alpha", 0.1F);
      const std::int64_t axis = g.pick(0, 2);
      set_attribute(g.then("Concat", {x}), "axis", axis);
      shape[axis] *= 2;
      break;
    }
    case 12: {
      const std::int64_t width = g.pick(2, 6);
      g.then("MatMul", {g.weights({shape.back(), width})});
      shape.back() = width;
      break;
    }
    case 13:
      g.then("Unsqueeze", {g.stored(Shape{1}, {1})});
      g.then("Dropout");
      g.then("Squeeze", {g.stored(Shape{1}, {1})});
      break;
    default: g.then("Relu"); g.output();
  }
}

void add_head(TestGraph& g, const Shape& shape) {
  std::int64_t features = shape[1];
  switch (g.pick(0, 3)) {
    case 0: g.then("GlobalAveragePool"); break;
    case 1: g.then("GlobalMaxPool"); break;
    case 2: {
      onnx::NodeProto& mean = g.then("ReduceMean");
      set_attribute(mean, "axes", shape.size() == 3 ? Shape{-1} : Shape{2, 3});
      set_attribute(mean, "keepdims", g.pick(0, 1));
      break;
    }
    default: features = static_cast<std::int64_t>(element_count(shape)) / shape[0];
  }
  if (g.pick(0, 1) == 0) {
    g.then("Flatten");
  } else {
    g.then("Reshape", {g.stored(Shape{0, -1}, {2})});
  }
  const bool transposed = g.pick(0, 1) == 1;
  onnx::NodeProto& gemm = g.then(
      "Gemm", {g.weights(transposed ? Shape{5, features} : Shape{features, 5}), broadcast_weights(g, {shape[0], 5}, -1, 1)});
  set_attribute(gemm, "transB", transposed ? 1 : 0);
  set_real(gemm, "alpha", 0.5F);
  set_real(gemm, "beta", 2);
  if (const std::int64_t end = g.pick(0, 2); end > 0)
    set_attribute(g.then(end == 1 ? "Softmax" : "LogSoftmax"), "axis", g.pick(0, 1));
}

// Protocol, plain fixed point and ONNX Runtime on one input; the counted bytes against the predicted ones.
void expect_agreement(Engine& engine, const std::string& onnx, const std::vector<float>& input, double tolerance) {
  const Result<Lowered> lowered = lower(onnx);
  ASSERT_TRUE(lowered) << lowered.error().message;
  const Circuit circuit = decode_circuit(encode_circuit(lowered->circuit)).value();
  ASSERT_TRUE(circuit == lowered->circuit);
  const Tensor x = tensor_of(circuit.inputs[0], input);
  const std::array inputs{view(x)};
  const std::vector<Tensor> scaled = scale_inputs(circuit, lowered->scales, inputs).value();
  const std::array secret{view(scaled[0])};
  ASSERT_TRUE(decode_scales(encode_scales(lowered->scales), circuit).value() == lowered->scales);

  const Cost cost = cost_of(circuit);
  Deal dealt = deal(circuit).value();
  EXPECT_EQ(dealt.device.bytes().size(), cost.device_material);
  EXPECT_EQ(dealt.server.bytes().size(), cost.server_material);
  const auto run = run_parties(circuit, lowered->weights, std::move(dealt), secret);
  ASSERT_TRUE(run) << run.error().message;
  std::vector<Round> rounds;
  Round total;
  for (std::size_t i = 0; i < run->requests.size(); ++i) {
    rounds.push_back({run->requests[i].size(), run->responses[i].size()});
    total = {total.request + rounds.back().request, total.response + rounds.back().response};
  }
  EXPECT_TRUE(rounds == cost.rounds);
  EXPECT_TRUE(total == (Round{cost.request_bytes, cost.response_bytes}));
  EXPECT_TRUE(identical(run->outputs, evaluate_plain(circuit, lowered->weights, secret).value()));
  const auto outputs = unscale_outputs(circuit, lowered->scales, scaled, run->outputs);
  ASSERT_TRUE(outputs) << outputs.error().message;

  const auto session = engine.load_onnx(onnx, {.optimize = false});
  ASSERT_TRUE(session) << session.error().message;
  std::vector<RunOutput> expected(outputs->size());
  const Status ran = (*session)->run(inputs, expected, {});
  ASSERT_TRUE(ran) << ran.error().message;
  for (std::size_t i = 0; i < expected.size(); ++i) {
    ASSERT_EQ(describe((*outputs)[i].spec), describe(expected[i].spec));
    const std::vector<float> got = floats_of((*outputs)[i].data.span());
    const std::vector<float> wanted = floats_of(expected[i].bytes);
    for (std::size_t at = 0; at < got.size(); ++at) ASSERT_NEAR(got[at], wanted[at], tolerance) << "output " << i << " at " << at;
  }
}

TEST(TwoPartyLowering, RandomGraphsAgreeWithPlainFixedPointAndOnnxRuntime) {
  const auto engine = make_engine({}).value();
  for (std::uint32_t seed = 0; seed < 300 && !HasFailure(); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    Shape shape{1 + seed % 2, 1 + seed % 4, 5 + seed % 3};
    if (seed % 5 != 0) shape.push_back(7);
    TestGraph g(shape, seed);
    const std::vector<float> input = g.numbers(element_count(shape), -2, 2);
    for (std::int64_t layers = g.pick(1, 6); layers > 0; --layers) add_layer(g, shape);
    if (g.pick(0, 1) == 1) add_head(g, shape);
    expect_agreement(*engine, g.bytes(), input, 1e-3);
  }
}

TEST(TwoPartyLowering, TanhAndSigmoidStayWithinTheirStatedErrors) {
  const auto engine = make_engine({}).value();
  std::vector<float> input{-2e6F, -100, 100, 2e6F};
  for (int i = -2048; i <= 2048; ++i) input.push_back(static_cast<float>(i) / 256);
  for (const auto& [type, error] : {std::pair{"Tanh", 0.002}, std::pair{"Sigmoid", 0.001}}) {
    TestGraph g({static_cast<std::int64_t>(input.size())});
    g.then(type);
    g.then("Add", {g.stored(std::vector{0.0F}, {})});
    expect_agreement(*engine, g.bytes(), input, error);
    EXPECT_THAT(lower(g.bytes())->approximations.at(0), HasSubstr(type));
  }
}

TEST(TwoPartyLowering, TheDeviceComputesAFinalSigmoidOrTanh) {
  const auto engine = make_engine({}).value();
  for (const char* type : {"Sigmoid", "Tanh"}) {
    TestGraph g({1, 8});
    g.then("MatMul", {g.weights({8, 20}, -4, 4)});
    g.then(type);
    g.then("Flatten");
    expect_agreement(*engine, g.bytes(), g.numbers(8, -2, 2), 1e-4);
    EXPECT_TRUE(lower(g.bytes())->approximations.empty());
  }
}

TEST(TwoPartyLowering, LeNetsAgreeAndLeaveTimeToComputeWithinASecond) {
  const auto engine = make_engine({}).value();
  for (const auto& [name, tolerance] : {std::pair{"lenet5", 3e-3}, std::pair{"lenet5-caffe", 1e-4}}) {
    SCOPED_TRACE(name);
    const std::string onnx = zoo_model(name, 1).value();
    const Circuit circuit = lower(onnx)->circuit;
    expect_agreement(*engine, onnx, TestGraph({}).numbers(circuit.gates[0].size, -1, 2), tolerance);
    EXPECT_TRUE(circuit == lower(zoo_model(name, 2).value())->circuit) << "the circuit depends on the weights";
    // All bytes on one link of 100 Mbit/s and 4 ms each way, with a round trip to the dealer for each party.
    const Cost cost = cost_of(circuit);
    const std::uint64_t bytes = cost.request_bytes + cost.response_bytes + cost.device_material + cost.server_material;
    EXPECT_LT(static_cast<double>(bytes) / 12.5e6 + static_cast<double>(cost.rounds.size() + 2) * 0.008, 0.8);
  }
}

TEST(TwoPartyLowering, PoolsBeforeReluAndFoldsBatchNorm) {
  TestGraph g({1, 2, 4, 4});
  g.then("Conv", {g.weights({3, 2, 1, 1})});
  g.then("BatchNormalization", {g.weights({3}), g.weights({3}), g.weights({3}), g.weights({3}, 1, 2)});
  g.then("Relu");
  set_attribute(g.then("MaxPool"), "kernel_shape", Shape{4, 4});
  const Cost cost = cost_of(lower(g.bytes())->circuit);
  EXPECT_EQ(cost.comparisons, 3 * (15 + 1));
  EXPECT_EQ(cost.truncations, 0);
  EXPECT_EQ(cost.weights, 6);
}

TEST(TwoPartyLowering, TakesOpenShapesFromTheCallerAndComputedTargetsFromTheGraph) {
  TestGraph g({-1, 6});
  set_attribute(g.node("Concat", {g.stored(Shape{3}, {1}), g.stored(Shape{4}, {1})}), "axis", 0);
  g.node("Reshape", {"x", g.last()});
  const std::array given{TensorSpec{"x", DType::kFloat32, {2, 6}}};
  EXPECT_THAT(lower(g.bytes()).error().message, HasSubstr("tensor 'x' cannot be shared: its shape must be known"));
  EXPECT_THAT(lower(g.bytes(), given).error().message, HasSubstr("made by operator Concat (node 'n0')"));
  test::add_value(g.graph().mutable_output(0), g.last(), onnx::TensorProto::FLOAT, {3, 4});
  EXPECT_EQ(lower(g.bytes(), given)->circuit.outputs[0].spec.shape, (Shape{3, 4}));
}

TEST(TwoPartyLowering, AbsorbsPadsAndTransposes) {
  const auto engine = make_engine({}).value();
  TestGraph g({2, 2, 5, 4});
  g.then("Pad", {g.stored(Shape{0, 0, 1, 0, 0, 0, 2, 1}, {8})});
  set_attribute(g.then("Conv", {g.weights({3, 2, 3, 3})}), "pads", Shape{1, 0, 0, 1});
  set_attribute(g.then("Cast"), "to", onnx::TensorProto::FLOAT);
  set_attribute(g.then("Transpose"), "perm", Shape{0, 2, 3, 1});
  g.then("Flatten");
  g.then("MatMul", {g.weights({std::int64_t{7} * 4 * 3, 5})});
  expect_agreement(*engine, g.bytes(), g.numbers(80, -2, 2), 1e-3);
}

TEST(TwoPartyLowering, PReluHardSigmoidReduceMaxAndLogOfSoftmax) {
  const auto engine = make_engine({}).value();
  TestGraph g({2, 3, 6});
  g.then("Conv", {g.weights({4, 3, 2})});
  g.then("PRelu", {g.weights({4, 1}, -2, 2)});
  set_real(g.then("HardSigmoid"), "alpha", 0.6F);
  g.output();
  set_attribute(g.then("ReduceMax"), "axes", Shape{2});
  set_attribute(g.then("Softmax"), "axis", 1);
  g.then("Log");
  expect_agreement(*engine, g.bytes(), g.numbers(36, -2, 2), 1e-4);
}

// The private result's largest error as a share of the largest magnitude, or why there is none.
Result<double> private_error(Engine& engine, const std::string& onnx, const std::vector<float>& input) {
  TIDELINE_TRY(const Lowered model, lower(onnx));
  const Tensor x = tensor_of(model.circuit.inputs[0], input);
  const std::array inputs{view(x)};
  const auto evaluate = [&](std::span<const TensorView> scaled) -> Result<std::vector<Tensor>> {
    TIDELINE_TRY(Transcript run, run_parties(model.circuit, model.weights, deal(model.circuit).value(), scaled));
    return std::move(run.outputs);
  };
  TIDELINE_TRY(const std::vector<Tensor> outputs, with_scales(model.circuit, model.scales, inputs, evaluate));
  std::vector<RunOutput> expected(1);
  const auto session = engine.load_onnx(onnx, {.optimize = false}).value();
  TIDELINE_CHECK_OK(session->run(inputs, expected, {}));
  const std::vector<float> got = floats_of(outputs[0].data.span()), wanted = floats_of(expected[0].bytes);
  double error = 0, largest = 0;
  for (std::size_t i = 0; i < got.size(); ++i) {
    error = std::max<double>(error, std::abs(got[i] - wanted[i]));
    largest = std::max<double>(largest, std::abs(wanted[i]));
  }
  return error == 0 ? 0 : error / largest;
}

std::vector<float> times(std::vector<float> numbers, const std::vector<float>& factors) {
  for (std::size_t i = 0; i < numbers.size(); ++i) numbers[i] *= factors[i % factors.size()];
  return numbers;
}

TEST(TwoPartyScales, InputsAndOutputsMayHaveAnyUnit) {
  const auto engine = make_engine({}).value();
  const std::vector<float> units[] = {{2e-6F, 2e-6F, 2e-6F, 2e-6F}, {3e9F, 3e9F, 3e9F, 3e9F}, {1e5F, 1e-7F, 1, 40}};
  for (const std::vector<float>& unit : units)
    for (const char* activation : {"Relu", "HardSigmoid"}) {
      SCOPED_TRACE(std::string(activation) + " " + std::to_string(unit[0]));
      TestGraph g({1, 4});
      g.then("Sub", {g.stored(times({3, 3, 3, 3}, unit), {4})});
      g.then("Div", {g.stored(unit, {4})});
      g.then("Gemm", {g.weights({4, 16}), g.weights({16})});
      g.then(activation);
      g.then("Gemm", {g.weights({16, 4}), g.weights({4})});
      g.then("Mul", {g.stored(unit, {4})});
      const Result<double> error = private_error(*engine, g.bytes(), times(g.numbers(4, 1, 5), unit));
      ASSERT_TRUE(error) << error.error().message;
      EXPECT_LT(*error, 1e-3);
    }
}

// Layers that each gain 8 keep their scale, so that large inputs overflow behind the first of them.
TEST(TwoPartyScales, ARequestOfAnyMagnitudeIsRightOrRefused) {
  const auto engine = make_engine({}).value();
  for (std::uint32_t seed = 0; seed < 12; ++seed) {
    const std::int64_t width = seed % 4 == 0 ? 128 : 12;
    const float weight = (seed < 6 ? 14.0F : 1.7F) / std::sqrt(static_cast<float>(width));
    TestGraph g({1, width}, seed);
    for (int layer = 0; layer < 4; ++layer) {
      g.then("MatMul", {g.weights({width, width}, -weight, weight)});
      if (seed % 2 == 1) g.then("Add", {g.weights({width})});
      if (layer < 3) g.then(seed % 3 == 1 ? "LeakyRelu" : "Relu");
    }
    std::string refusals;
    for (int exponent = -30; exponent <= 30; exponent += 3) {
      SCOPED_TRACE("seed " + std::to_string(seed) + ", 2^" + std::to_string(exponent));
      const std::vector<float> input = times(g.numbers(static_cast<std::size_t>(width), -1, 1), {std::ldexp(1.0F, exponent)});
      const Result<double> error = private_error(*engine, g.bytes(), input);
      if (error) {
        EXPECT_LT(*error, 0.01);
      } else {
        EXPECT_GT(std::abs(exponent), 3) << error.error().message;
        refusals += error.error().message;
      }
    }
    EXPECT_THAT(refusals, HasSubstr("has an element that is not finite or too large"));
    EXPECT_TRUE(seed >= 6 || refusals.find("a hidden value") != std::string::npos) << "seed " << seed;
    EXPECT_TRUE(seed % 2 == 1 || refusals.find("too small") != std::string::npos) << "seed " << seed;
    EXPECT_TRUE(private_error(*engine, g.bytes(), std::vector(static_cast<std::size_t>(width), 0.0F)));
  }
}

// Equal weights and equal inputs reach the worst case, so twice the limit must overflow.
TEST(TwoPartyRange, IsTightForTheWorstCase) {
  using Step = void (*)(TestGraph&);
  const Step steps[] = {[](TestGraph& g) { g.then("Relu"); },
                        [](TestGraph& g) { set_real(g.then("LeakyRelu"), "alpha", -5.5F); },
                        [](TestGraph& g) {
                          g.then("Sum", {g.last(), g.last()});
                        },
                        [](TestGraph& g) { g.then("Add", {g.stored(std::vector{4e3F}, {})}); },
                        [](TestGraph& g) {
                          set_attribute(g.node("Concat", {"x", g.last()}), "axis", 1);
                        },
                        [](TestGraph& g) { g.then("GlobalAveragePool"); },
                        [](TestGraph& g) { g.then("GlobalMaxPool"); }};
  for (std::size_t i = 0; i < std::size(steps); ++i) {
    TestGraph g({1, 2, 3});
    g.then("Conv", {g.stored(std::vector{1.0F, 1.0F, 3.0F, 4.0F}, {2, 2, 1})});
    steps[i](g);
    const Lowered lowered = lower(g.bytes()).value();
    const auto works = [&](double input) {
      const Tensor x = tensor_of(lowered.circuit.inputs[0], std::vector(6, static_cast<float>(input)));
      return evaluate_plain(lowered.circuit, lowered.weights, std::array{view(x)}).has_value();
    };
    const double safe = std::ldexp(1.0, lowered.scales.limit);
    EXPECT_TRUE(works(safe) && works(-safe)) << "step " << i;
    EXPECT_FALSE(works(2 * safe) && works(-2 * safe)) << "step " << i;
  }
  TestGraph g({1});
  g.then("Add", {g.stored(std::vector{3e6F}, {})});
  g.then("Add", {g.last()});
  EXPECT_THAT(lower(g.bytes()).error().message, HasSubstr("no scales keep the values"));
}

TEST(TwoPartyLowering, RefusesByOperatorAndNode) {
  const auto refusal = [](auto build) {
    TestGraph g({1, 2, 4, 4});
    g.then("Relu");
    build(g);
    const Result<Lowered> lowered = lower(g.bytes());
    return lowered ? "accepted" : lowered.error().message;
  };
  EXPECT_THAT(refusal([](TestGraph& g) { g.then("Erf"); }), HasSubstr("operator Erf (node 'n1') cannot run privately"));
  // Only the loop's body reads the input.
  EXPECT_THAT(refusal([](TestGraph& g) {
                onnx::NodeProto& loop = g.then("Loop");
                loop.set_input(0, g.stored(Shape{1}, {}));
                onnx::AttributeProto& body = *loop.add_attribute();
                body.set_name("body");
                body.set_type(onnx::AttributeProto::GRAPH);
                add_node(*body.mutable_g(), "Relu", {"x"}, "inner");
              }),
              HasSubstr("operator Loop (node 'n1') cannot run privately"));
  EXPECT_THAT(refusal([](TestGraph& g) { g.then("Log"); }), HasSubstr("only behind a final Softmax"));
  EXPECT_THAT(refusal([](TestGraph& g) { g.then("Relu").set_domain("other"); }), HasSubstr("Relu (node 'n1')"));
  EXPECT_THAT(refusal([](TestGraph& g) { g.then("Transpose"); }), HasSubstr("Transpose (node 'n1') cannot run privately"));
  EXPECT_THAT(refusal([](TestGraph& g) {
                set_attribute(g.then("Transpose"), "perm", Shape{0, 1, 3, 2});
                g.then("MatMul", {g.weights({4, 4})});
              }),
              HasSubstr("reads operator Transpose (node 'n1')"));
  EXPECT_THAT(refusal([](TestGraph& g) {
                g.then("Pad", {g.stored(Shape{0, 0, 1, 1, 0, 0, 1, 1}, {8})});
              }),
              HasSubstr("before a Conv or AveragePool"));
  EXPECT_THAT(refusal([](TestGraph& g) { g.then("Mul", {"x"}); }), HasSubstr("Mul (node 'n1')"));
  EXPECT_THAT(refusal([](TestGraph& g) { g.then("MatMul", {"x"}); }), HasSubstr("input 2 must be a constant"));
  EXPECT_THAT(refusal([](TestGraph& g) { g.then("Add", {g.weights({3, 1, 1, 1})}); }), HasSubstr("must broadcast"));
  EXPECT_THAT(refusal([](TestGraph& g) { g.then("Conv", {g.weights({1, 3, 1, 1})}); }), HasSubstr("do not fit"));
  EXPECT_THAT(refusal([](TestGraph& g) {
                g.then("Softmax");
                g.then("Identity");
                g.then("Relu");
              }),
              HasSubstr("Softmax (node 'n1'), which is supported only at the end"));
  EXPECT_THAT(refusal([](TestGraph& g) { g.then("Mul", {g.stored(std::vector{NAN}, {})}); }),
              HasSubstr("Mul (node 'n1') has a weight that is not finite"));
  EXPECT_THAT(refusal([](TestGraph& g) { g.then("Add", {g.stored(std::vector{5e6F}, {})}); }),
              HasSubstr("Add (node 'n1') has a weight that is too large"));
  TestGraph large({1, 64, 400, 400});
  large.then("Relu");
  EXPECT_THAT(lower(large.bytes()).error().message, HasSubstr("bytes from the dealer, above the limit"));
  EXPECT_EQ(lower("not a model").error().code, ErrorCode::kCorrupt);
}

}  // namespace
}  // namespace tideline::twoparty
