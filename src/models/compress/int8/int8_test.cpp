#include "models/compress/int8/int8.h"

#include <algorithm>
#include <cstring>
#include <limits>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "models/compress/int8/test_networks.h"
#include "models/model/segment.h"

namespace tideline::compression::testing {
namespace {

using ::testing::ElementsAre;
using ::testing::Field;
using ::testing::HasSubstr;
using Counts = std::map<std::string, int>;

const Dims kImage{1, 3, 12, 12};

// Six convolutions and a Gemm, with a residual block, a depthwise layer and two branches.
Network branching_network(std::int64_t opset = 13) {
  Network n(kImage, opset);
  n.conv("x", "stem", 3, 16);
  n.add("Relu", {"stem"}, "stem.relu");
  onnx::NodeProto& pool = n.add("MaxPool", {"stem.relu"}, "pool");
  set_attribute(pool, "kernel_shape", Dims{2, 2});
  set_attribute(pool, "strides", Dims{2, 2});
  n.conv("pool", "depthwise", 16, 16, 16);
  n.add("Clip", {"depthwise", n.constant("zero", {}, {0}), n.constant("six", {}, {6})}, "clipped");
  n.conv("clipped", "project", 16, 16);
  n.add("Add", {"project", "pool"}, "sum");
  n.add("Relu", {"sum"}, "block");
  n.conv("block", "left", 16, 8);
  n.conv("block", "right", 16, 8);
  set_attribute(n.add("Concat", {"left", "right"}, "both"), "axis", 1);
  n.conv("both", "last", 16, 16);
  n.add("GlobalAveragePool", {"last"}, "mean");
  n.add("Flatten", {"mean"}, "features");
  n.add("Gemm", {"features", n.weights("fc.w", {16, 10}, 16), n.weights("fc.b", {10}, 100)}, "y");
  return n;
}

// The method at work on one model.
class Trial {
 public:
  Trial(Network network, const Dims& input, Settings options = {}, float deviation = 1, float mean = 0)
      : model(std::move(network.model)),
        bytes(model.SerializeAsString()),
        loaded(load_model_bytes(bytes, "test", {}, {}).value()),
        settings(std::move(options)) {
    for (int i = 0; i < 16; ++i) samples.push_back(sample_of(input, normal_values(network.random, input, deviation, mean)));
  }
  Result<std::unique_ptr<Compressor>> prepare() const {
    return int8_method().prepare({model, loaded, bytes, samples, settings, nullptr, 1, control});
  }
  Candidate make() const {
    const auto compressor = prepare().value();
    return compressor->make(compressor->default_level()).value();
  }
  onnx::ModelProto quantised() const { return parse_onnx(make().onnx).value(); }

  // Squared error over squared output.
  double error(const std::string& onnx) const {
    Observer original = Observer::load(*loaded.engine, model, {"y"}).value();
    Observer changed = Observer::load(*loaded.engine, parse_onnx(onnx).value(), {"y"}).value();
    double errors = 0, squares = 0;
    for (const Sample& sample : samples) {
      const std::vector<Tensor> wanted = original.run(sample, {}).value(), found = changed.run(sample, {}).value();
      for (std::size_t i = 0; i < floats_of(wanted[0]).size(); ++i) {
        errors += std::pow(floats_of(wanted[0])[i] - floats_of(found[0])[i], 2);
        squares += std::pow(floats_of(wanted[0])[i], 2);
      }
    }
    return errors / squares;
  }

  onnx::ModelProto model;
  std::string bytes;
  LoadedModel loaded;
  Settings settings;
  std::vector<Sample> samples;
  Control control;
};

// Runs segments one after the other, each with only what its cut carries. Counts the kernels by type.
std::vector<float> run_split(const LoadedModel& loaded, const Sample& sample, const std::vector<std::uint32_t>& cuts,
                             Counts& kernels) {
  std::map<std::string, Tensor> values;
  values["x"] = {sample.inputs[0].spec, Buffer::copy_of(sample.inputs[0].data.span())};
  for (std::size_t i = 0; i <= cuts.size(); ++i) {
    const std::uint32_t first = i == 0 ? 0 : cuts[i - 1], end = i < cuts.size() ? cuts[i] : loaded.chain.block_count();
    std::erase_if(values, [&](const auto& value) {
      return std::ranges::count(loaded.chain.cuts[first].tensors, value.first, &TensorSpec::name) == 0;
    });
    const Segment segment = extract_segment(loaded.model, loaded.chain, first, end - 1).value();
    const auto session = loaded.engine->load(segment.bytes, {.kernel_profile = true}).value();
    std::vector<TensorView> inputs;
    for (const TensorSpec& spec : session->inputs()) inputs.push_back(view(values.at(spec.name)));
    std::vector<RunOutput> outputs(session->outputs().size());
    EXPECT_TRUE(session->run(inputs, outputs, {}));
    for (const RunOutput& output : outputs) values[output.spec.name] = {output.spec, Buffer::copy_of(output.bytes)};
    const std::vector<KernelTime> times = session->kernel_times().value();
    for (const KernelTime& kernel : times) ++kernels[kernel.op_type];
  }
  return {floats_of(values.at("y")).begin(), floats_of(values.at("y")).end()};
}

Counts kernels_of(const std::string& onnx, const Sample& sample) {
  Counts kernels;
  run_split(load_model_bytes(onnx, "test", {}, {}).value(), sample, {}, kernels);
  return kernels;
}

TEST(Int8, EveryOperatorBecomesAnIntegerKernel) {
  for (const std::int64_t opset : {11, 13, 21}) {
    SCOPED_TRACE(opset);
    const Trial trial(branching_network(opset), kImage);
    const Candidate candidate = trial.make();
    EXPECT_EQ(candidate.changed_layers, 7U);
    EXPECT_TRUE(candidate.kept.empty());
    EXPECT_LT(trial.error(candidate.onnx), 1e-3);
    Counts kernels = kernels_of(candidate.onnx, trial.samples[0]);
    EXPECT_EQ(kernels["QLinearConv"], 6);
    for (const char* type : {"QuantizeLinear", "QLinearAdd", "QLinearConcat", "QLinearGlobalAveragePool", "QGemm"})
      EXPECT_EQ(kernels[type], 1) << type;
    EXPECT_EQ(kernels["DequantizeLinear"], 0);
    EXPECT_EQ(candidate.onnx, trial.make().onnx);
    const auto work = [](const LoadedModel& loaded) { return std::ranges::max(loaded.model.graph().ops, {}, &Op::flops).flops; };
    EXPECT_EQ(work(load_model_bytes(candidate.onnx, "test", {}, {}).value()), work(trial.loaded));
  }
}

TEST(Int8, AProductIsExactInInt32) {
  constexpr std::size_t kInputs = 512, kOutputs = 24;
  Network network({1, kInputs});
  network.add("Gemm", {"x", network.weights("w", {kInputs, kOutputs}, kInputs), network.weights("b", {kOutputs}, 1)}, "y");
  const Trial trial(std::move(network), {1, kInputs});
  const onnx::ModelProto model = trial.quantised();
  const auto stored = [&](const char* name) { return find_initializer(model.graph(), name)->raw_data(); };
  const std::string weights = stored("w.int8");
  std::vector<std::int32_t> sums(kOutputs);
  std::memcpy(sums.data(), stored("b.int32").data(), kOutputs * sizeof(std::int32_t));
  const int zero = static_cast<std::uint8_t>(stored("x.zero")[0]);
  const Tensor input = tensor_of(*trial.loaded.engine, model, trial.samples[0], "x.int8");
  for (std::size_t i = 0; i < weights.size(); ++i)
    sums[i % kOutputs] += (static_cast<int>(input.data.data()[i / kOutputs]) - zero) * static_cast<std::int8_t>(weights[i]);
  const std::vector<float> scales = floats_of(*find_initializer(model.graph(), "b.scale"));
  const std::vector<float> found = output_of(*trial.loaded.engine, model, trial.samples[0]);
  for (std::size_t i = 0; i < kOutputs; ++i) EXPECT_EQ(std::lround(found[i] / scales[i]), sums[i]);
}

TEST(Int8, AMatMulBeforeAnAddStaysAnIntegerKernel) {
  Network network({4, 32});
  network.add("MatMul", {"x", network.weights("w", {32, 8}, 32)}, "product");
  network.add("Add", {"product", network.weights("b", {8}, 1)}, "y");
  const Trial trial(std::move(network), {4, 32});
  const Candidate candidate = trial.make();
  EXPECT_LT(trial.error(candidate.onnx), 1e-3);
  EXPECT_EQ(kernels_of(candidate.onnx, trial.samples[0])["DequantizeLinear"], 0);
}

TEST(Int8, BiasCorrectionRemovesTheMeanErrorDespitePadding) {
  // On one pixel only the middle of the kernel counts. The large weights on the padding make the rounding coarse.
  const Dims pixel{1, 32, 1, 1};
  const auto error = [&](double corrects) {
    Network network(pixel);
    network.conv("x", "y", 32, 32, 2);
    std::vector<float> weights = floats_of(*find_initializer(network.graph(), "y.w"));
    for (std::size_t i = 0; i < weights.size(); i += 9) weights[i] *= 30;
    network.constant("y.w", {32, 16, 3, 3}, weights);
    const Trial trial(std::move(network), pixel, {.numbers = {{"bias-correction", corrects}}}, 0.05F, 1);
    return trial.error(trial.make().onnx);
  };
  EXPECT_LT(error(1), error(0) / 20);
}

// "c" has one output channel that is 1000 times as large as the others, and that "d" ignores.
Network network_with_outlier(int more_layers) {
  Network n(kImage);
  n.conv("x", "a", 3, 4);
  n.conv("a", "b", 4, 4);
  n.conv("b", "c", 4, 4);
  n.conv("c", "d", 4, 4);
  n.constant("c.b", {4}, {1000, 0, 0, 0});
  std::vector<float> weights = floats_of(*find_initializer(n.graph(), "d.w"));
  for (std::size_t i = 0; i < weights.size(); ++i) weights[i] *= i % 36 < 9 ? 0 : 1;
  n.constant("d.w", {4, 4, 3, 3}, weights);
  std::string last = "d";
  for (int i = 0; i < more_layers; ++i) {
    const std::string name = "copy" + std::to_string(i);
    n.add("Conv", {last, n.constant(name + ".w", {4, 4, 1, 1}, {1, 0, 0, 0, 0, 1, 0, 0, 0, 0, 1, 0, 0, 0, 0, 1})}, name);
    last = name;
  }
  n.conv(last, "y", 4, 4);
  return n;
}

TEST(Int8, LevelsLeaveTheSensitiveLayersInFloat) {
  const Trial trial(network_with_outlier(0), kImage);
  const auto compressor = trial.prepare().value();
  ASSERT_EQ(compressor->levels(), 5U);
  EXPECT_GT(trial.error(compressor->make(4).value().onnx), 0.05);
  const Candidate two = compressor->make(2).value();
  EXPECT_THAT(two.kept, ::testing::UnorderedElementsAre(Field(&KeptLayer::name, "c"), Field(&KeptLayer::name, "d")));
  EXPECT_LT(trial.error(two.onnx), 2e-3);
  EXPECT_EQ(compressor->make(0).value().changed_layers, 1U);
}

TEST(Int8, RankingTakesABoundedNumberOfRuns) {
  Trial trial(network_with_outlier(115), kImage, {.numbers = {{"float-layers", 4}}});
  std::size_t runs = 0;
  trial.control.on_progress = [&](const Step& step) { runs += step.what == "Ranking layers" ? 1 : 0; };
  EXPECT_THAT(trial.make().kept, ::testing::IsSupersetOf({Field(&KeptLayer::name, "c"), Field(&KeptLayer::name, "d")}));
  EXPECT_EQ(runs, 192U);
}

TEST(Int8, TheEngineDoesNotQuantiseAKeptLayer) {
  const Trial trial(branching_network(), kImage, {.texts = {{"keep", "last"}}});
  Network network(kImage);
  network.conv("x", "a", 3, 8);
  network.conv("a", "b", 8, 8);
  network.conv("b", "y", 8, 8);
  const Candidate candidate = Trial(std::move(network), kImage, {.texts = {{"keep", "b"}}}).make();
  EXPECT_THAT(candidate.kept, ElementsAre(Field(&KeptLayer::name, "b")));
  EXPECT_EQ(kernels_of(candidate.onnx, trial.samples[0])["QLinearConv"], 2);
  EXPECT_LT(trial.error(trial.make().onnx), 1e-3);
}

TEST(Int8, ALayerWithInfiniteValuesIsNamedAndKept) {
  Network network({1, 2});
  network.add("Gemm", {"x", network.weights("w1", {2, 2}, 2)}, "first");
  network.add("Add", {"first", network.constant("mask", {2}, {0, -std::numeric_limits<float>::infinity()})}, "masked");
  network.add("Gemm", {"masked", network.weights("w2", {2, 2}, 2)}, "y");
  const Candidate candidate = Trial(std::move(network), {1, 2}).make();
  EXPECT_EQ(candidate.changed_layers, 1U);
  EXPECT_THAT(candidate.kept, ElementsAre(Field(&KeptLayer::reason, HasSubstr("not finite"))));
}

TEST(Int8, QuantisesComputedWeightsAndKeepsTheirZeros) {
  Network network({1, 4});
  network.add("Mul", {network.weights("dense", {4, 2}, 4), network.constant("mask", {4, 1}, {1, 0, 0, 1})}, "w");
  network.add("Gemm", {"x", "w"}, "y");
  const Trial trial(std::move(network), {1, 4});
  const Candidate candidate = trial.make();
  EXPECT_EQ(candidate.changed_layers, 1U);
  EXPECT_LT(trial.error(candidate.onnx), 1e-3);
  const onnx::ModelProto model = parse_onnx(candidate.onnx).value();
  EXPECT_EQ(find_initializer(model.graph(), "dense"), nullptr);
  EXPECT_EQ(find_initializer(model.graph(), "w_2.int8")->raw_data().substr(2, 4), std::string(4, 0));
}

TEST(Int8, RefusesWhatItCannotDo) {
  const auto refusal = [](Network network, Settings settings) {
    return Trial(std::move(network), kImage, std::move(settings)).prepare().error().message;
  };
  EXPECT_THAT(refusal(branching_network(), {.texts = {{"keep", "stem,pool"}}}), HasSubstr("int8.keep names 'pool'"));
  EXPECT_THAT(refusal(branching_network(), {.numbers = {{"float-layers", 7}}}), HasSubstr("must be below 7"));
  Network twice(kImage);
  twice.model = Trial(branching_network(), kImage).quantised();
  EXPECT_THAT(refusal(std::move(twice), {}), HasSubstr("already compressed"));
}

// The same model with int8 activations, the default of ONNX Runtime's quantiser.
onnx::ModelProto with_signed_activations(onnx::ModelProto model) {
  for (onnx::TensorProto& tensor : *model.mutable_graph()->mutable_initializer()) {
    if (tensor.data_type() != onnx::TensorProto::UINT8) continue;
    tensor.set_data_type(onnx::TensorProto::INT8);
    tensor.set_raw_data(std::string(1, static_cast<char>(static_cast<std::uint8_t>(tensor.raw_data()[0]) - 128)));
  }
  return model;
}

TEST(QuantisedCuts, CarryIntegersAndKeepKernelsAndResults) {
  const Trial trial(branching_network(), kImage);
  const onnx::ModelProto model = trial.quantised();
  for (const DType type : {DType::kUint8, DType::kInt8})
    for (const auto& [width, blocks] : {std::pair(1U, 9U), std::pair(2U, 13U)}) {
      const std::string bytes = (type == DType::kInt8 ? with_signed_activations(model) : model).SerializeAsString();
      const LoadedModel loaded = load_model_bytes(bytes, "test", {.cut_width = width}, {}).value();
      EXPECT_EQ(loaded.chain.block_count(), blocks);
      Counts whole;
      const std::vector<float> expected = run_split(loaded, trial.samples[0], {}, whole);
      std::vector<std::vector<std::uint32_t>> splits(1);
      for (std::uint32_t cut = 1; cut < loaded.chain.block_count(); ++cut) {
        EXPECT_THAT(loaded.chain.cuts[cut].tensors, ::testing::Each(Field(&TensorSpec::dtype, type)));
        splits.front().push_back(cut);
        splits.push_back({cut});
      }
      for (const std::vector<std::uint32_t>& cuts : splits) {
        SCOPED_TRACE(std::string(to_string(type)) + ", width " + std::to_string(width) + ", " + ::testing::PrintToString(cuts));
        Counts split;
        const std::vector<float> found = run_split(loaded, trial.samples[0], cuts, split);
        EXPECT_GE(split["QLinearConv"], whole["QLinearConv"]);
        // On x86 the engine leaves int8 tensors with two readers in float, unless a cut separates the readers.
        if (type == DType::kInt8 && width > 1) continue;
        EXPECT_EQ(found, expected);
      }
    }
}

TEST(QuantisedCuts, AStoredProfileKeepsItsOldCuts) {
  Network network({1, 4});
  const std::uint8_t zero = 128;
  set_initializer(network.graph(), "zero", onnx::TensorProto::UINT8, {}, std::as_bytes(std::span(&zero, 1)));
  network.add("Tanh", {"x"}, "a");
  network.add("QuantizeLinear", {"a", network.constant("scale", {}, {0.5}), "zero"}, "b");
  network.add("DequantizeLinear", {"b", "scale", "zero"}, "c");
  network.add("Tanh", {"c"}, "y");
  const std::string bytes = network.model.SerializeAsString();
  EXPECT_EQ(load_model_bytes(bytes, "test", {}, {}).value().chain.block_count(), 2U);
  // As release 15130bc3 computes it.
  const Sha256 released = parse_sha256("1959f77acda017c0c3d4a69888efc0e1b05e33920f4543d68ece04fb1a89bd61").value();
  for (const std::optional<std::uint32_t> width : {std::optional<std::uint32_t>(), std::optional(1U)}) {
    const LoadedModel loaded = load_model_bytes(bytes, "test", {.cut_width = width, .known_chains = {released}}, {}).value();
    EXPECT_EQ(loaded.chain.sha256, released);
    EXPECT_EQ(loaded.chain.block_count(), 4U);
  }
  EXPECT_EQ(load_model_bytes(bytes, "test", {.is_ungrouped = true}, {}).value().chain.sha256, released);
}

}  // namespace
}  // namespace tideline::compression::testing
