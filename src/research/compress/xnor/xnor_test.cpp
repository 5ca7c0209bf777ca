// Goal: the file computes what was trained from one bit per weight, and works in cuts, tiles and strips.
// Method: a trainer that disturbs every parameter; the engine runs its student as the reference.
#include "research/compress/xnor/xnor.h"

#include <gmock/gmock.h>

#include "models/compress/observe.h"
#include "models/compress/trainer.h"
#include "models/load/load.h"
#include "models/model/onnx_nodes.h"
#include "models/model/segment.h"
#include "models/tiles/merge_fixture.h"
#include "research/compress/xnor/binarise.h"
#include "research/compress/xnor/operator_fixture.h"

namespace tideline::compression {
namespace {

class DisturbingTrainer final : public Trainer {
 public:
  Result<std::string> fit(const FitRequest& request, const Control& /*control*/) override {
    onnx::ModelProto model = parse_onnx(request.student).value();
    std::mt19937 random(3);
    for (const std::string& name : request.trainable) {
      const onnx::TensorProto& tensor = *find_initializer(model.graph(), name);
      std::vector<float> values = floats_of(tensor);
      const std::vector<float> noise = normal_floats(random, values.size());
      // Some gains of the normalisations become negative, and one zero.
      const bool is_gain = name.ends_with(".gain");
      for (std::size_t i = 0; i < values.size(); ++i) values[i] += noise[i] * strength * (is_gain ? 30 : 1);
      if (is_gain && strength > 0) values[1] = 0;
      set_floats(*model.mutable_graph(), name, dims_of(tensor), values);
    }
    return student = model.SerializeAsString();
  }
  Result<std::vector<Tensor>> input_gradients(std::string_view /*model*/, Samples /*samples*/, std::uint64_t /*seed*/,
                                              const Control& /*control*/) override {
    return Error{ErrorCode::kUnsupported, "not used"};
  }

  float strength = 0.03F;
  std::string student;
};

const Dims kImage{1, 3, 12, 12};

// Convolutions t0 (first), t2, t4 (grouped, strided) and t7; then Gemm, MatMul, and a last Gemm.
onnx::ModelProto small_network(bool has_head, std::int64_t opset = 13) {
  NetworkBuilder network(1);
  network.model = test::empty_model(opset);
  onnx::GraphProto& graph = *network.model.mutable_graph();
  test::add_input(network.model, "x", kImage);
  std::string last = network.op("Relu", {network.convolution("x", 3, 24, {3, 3}, {1, 1, 1, 1})});
  last = network.op("Relu", {network.convolution(last, 24, 70, {3, 3}, {1, 1, 1, 1})});
  last = network.convolution(last, 35, 40, {3, 2}, {1, 0, 1, 1}, {1, 2});
  set_attribute(*graph.mutable_node(graph.node_size() - 1), "group", 2);
  last =
      network.convolution(network.pool("MaxPool", network.op("Relu", {last}), 2, 2, {0, 0, 0, 0}), 40, 16, {1, 1}, {0, 0, 0, 0});
  if (!has_head) {
    test::add_output(network.model, last, {1, 16, 6, 3});
    return network.model;
  }
  std::mt19937 random(2);
  const auto weights = [&](const char* name, const Dims& dims) {
    std::vector<float> values = normal_floats(random, byte_size(DType::kUint8, dims).value());
    for (float& value : values) value *= 0.1F;
    set_floats(graph, name, dims, values);
    return name;
  };
  last = network.op("Flatten", {last});
  set_attribute(add_node(graph, "Gemm", {last, weights("a", {300, 288}), weights("b", {300})}, "gemm"), "transB", 1);
  add_node(graph, "MatMul", {network.op("Relu", {"gemm"}), weights("c", {300, 33})}, "matmul");
  add_node(graph, "Gemm", {network.op("Relu", {"matmul"}), weights("d", {33, 10}), weights("e", {10})}, "y");
  test::add_output(network.model, "y", {1, 10});
  return network.model;
}

struct Bench {
  explicit Bench(onnx::ModelProto network)
      : model(std::move(network)),
        original(model.SerializeAsString()),
        loaded(load_model_bytes(original, "net", {}, {}).value()) {
    for (std::uint32_t seed = 0; seed < 32; ++seed) samples.push_back({normal_input(kImage, seed)});
  }
  Result<std::unique_ptr<Compressor>> prepare() {
    return xnor_method().prepare({model, loaded, original, samples, settings, &trainer, 1, control});
  }
  Candidate compress() {
    const auto compressor = prepare().value();
    return compressor->make(compressor->default_level()).value();
  }

  onnx::ModelProto model;
  std::string original;
  LoadedModel loaded;
  std::vector<Sample> samples;
  Settings settings;
  DisturbingTrainer trainer;
  Control control;
};

std::vector<std::string> kept_names(const Candidate& candidate) {
  std::vector<std::string> names;
  for (const KeptLayer& layer : candidate.kept) names.push_back(layer.name);
  return names;
}

TEST(Xnor, TheScaleMinimisesTheSquaredError) {
  std::mt19937 random(1);
  for (const std::size_t count : {1, 9, 2304}) {
    const std::vector<float> weights = normal_floats(random, count);
    const auto error = [&](double alpha) {
      double sum = 0;
      for (const double weight : weights) sum += std::pow(weight - (weight < 0 ? -alpha : alpha), 2);
      return sum;
    };
    double low = 0, high = 10;
    while (high - low > 1e-7) {
      const double third = (high - low) / 3;
      if (error(low + third) < error(high - third))
        high -= third;
      else
        low += third;
    }
    EXPECT_NEAR(xnor::filter_scale(weights), low, 1e-6);
  }
}

TEST(Xnor, TheFileComputesWhatWasTrained) {
  for (const std::int64_t opset : {9, 18}) {
    Bench bench(small_network(true, opset));
    Engine& engine = *bench.loaded.engine;
    for (const std::string inputs : {"binary", "scaled", "float"}) {
      SCOPED_TRACE(inputs + " inputs, opset " + std::to_string(opset));
      bench.settings.texts["inputs"] = inputs;
      const Candidate candidate = bench.compress();
      EXPECT_EQ(candidate.changed_layers, 5U);
      EXPECT_THAT(kept_names(candidate), testing::ElementsAre("t0", "y"));
      const std::vector<Tensor>& input = bench.samples[0].inputs;
      EXPECT_EQ(std::ranges::count(kernel_types(engine, candidate.onnx, input), "BinaryLayer"), inputs == "float" ? 0 : 5);
      const Tensor result = run(engine, candidate.onnx, input);
      EXPECT_LE(largest_difference(result, run(engine, bench.trainer.student, input)), 1e-4);
      EXPECT_GT(largest_difference(result, run(engine, candidate.onnx, bench.samples[1].inputs)), 1e-2);
    }
  }
}

TEST(Xnor, AWeightTakesOneBit) {
  Bench bench(small_network(true));
  const Candidate candidate = bench.compress();
  const onnx::ModelProto written = parse_onnx(candidate.onnx).value();
  std::vector<std::size_t> stored;
  for (const onnx::TensorProto& tensor : written.graph().initializer())
    if (tensor.data_type() == onnx::TensorProto::UINT8) stored.push_back(tensor.raw_data().size());
  EXPECT_THAT(stored,
              testing::UnorderedElementsAre(70 * 24 * 9 / 8, 40 * 35 * 6 / 8, 16 * 40 / 8, 300 * 288 / 8, (300 * 33 + 7) / 8));
  EXPECT_LT(candidate.onnx.size() * 15, bench.original.size());
}

// Signs of the ReLU's output itself would correlate far less, and a wrong fold of the statistics would move the mean.
TEST(Xnor, TheUntrainedLayerApproximatesTheOriginal) {
  Bench bench(small_network(false));
  bench.trainer.strength = 0;
  for (const char* inputs : {"binary", "scaled"}) {
    bench.settings.texts["inputs"] = inputs;
    const onnx::ModelProto binary = parse_onnx(bench.compress().onnx).value();
    const auto seen = [&](const onnx::ModelProto& model) {
      return Observer::load(*bench.loaded.engine, model, {"t2"}).value().run(bench.samples[0], {}).value();
    };
    const std::vector<Tensor> before = seen(bench.model), after = seen(binary);
    const std::span<const float> a = floats_of(before[0]), b = floats_of(after[0]);
    double error = 0, energy = 0;
    for (std::size_t i = 0; i < a.size(); ++i) {
      error += std::pow(a[i] - b[i], 2);
      energy += std::pow(a[i], 2);
    }
    EXPECT_LT(error / energy, 0.45) << inputs;
  }
}

TEST(Xnor, LevelsBinariseTheLargestLayersFirst) {
  Bench bench(small_network(true));
  const auto compressor = bench.prepare().value();
  ASSERT_EQ(compressor->levels(), 4U);
  EXPECT_THAT(kept_names(compressor->make(0).value()), testing::UnorderedElementsAre("t0", "t2", "t4", "t7", "matmul", "y"));
  EXPECT_THAT(kept_names(compressor->make(2).value()), testing::UnorderedElementsAre("t0", "t4", "t7", "y"));
  bench.settings.numbers["layers"] = 4;
  EXPECT_EQ(bench.prepare().value()->levels(), 1U);
  EXPECT_EQ(bench.compress().changed_layers, 4U);
  bench.settings.numbers["layers"] = 6;
  EXPECT_THAT(bench.prepare().error().message, testing::HasSubstr("only 5 can be binarised"));
}

TEST(Xnor, RefusesWhatItCannotDo) {
  NetworkBuilder network(1);
  test::add_input(network.model, "x", kImage);
  const std::string first = network.convolution("x", 3, 8, {1, 1}, {0, 0, 0, 0});
  test::add_output(network.model, network.convolution(first, 8, 8, {1, 1}, {0, 0, 0, 0}), {1, 8, 12, 12});
  EXPECT_EQ(Bench(network.model).prepare().error().code, ErrorCode::kUnsupported);
  Bench bench(small_network(false));
  bench.trainer.strength = HUGE_VALF;
  EXPECT_THAT(bench.prepare().value()->make(0).error().message, testing::HasSubstr("diverged"));
}

TEST(Xnor, EveryCutKeepsTheKernelAndTheResult) {
  Bench bench(small_network(true));
  Engine& engine = *bench.loaded.engine;
  const std::string onnx = bench.compress().onnx;
  const Known binary = known(engine, parse_onnx(onnx).value()).value();
  const std::vector<Tensor>& input = bench.samples[0].inputs;
  const Tensor whole = run(engine, onnx, input);
  const std::uint32_t blocks = binary.chain.block_count();
  ASSERT_GT(blocks, 10U);
  for (std::uint32_t cut = 1; cut < blocks; ++cut) {
    const std::string head = extract_onnx(binary.model, binary.chain, 0, cut - 1).value();
    const std::string tail = extract_onnx(binary.model, binary.chain, cut, blocks - 1).value();
    std::vector<Tensor> crossing;
    crossing.push_back(run(engine, head, input));
    EXPECT_LE(largest_difference(run(engine, tail, crossing), whole), 1e-5) << "cut " << cut;
    EXPECT_EQ(std::ranges::count(kernel_types(engine, head, input), "BinaryLayer") +
                  std::ranges::count(kernel_types(engine, tail, crossing), "BinaryLayer"),
              5)
        << "cut " << cut;
  }
  const auto flops = [](const Graph& graph, const char* op) { return std::ranges::find(graph.ops, op, &Op::name)->flops; };
  EXPECT_EQ(flops(binary.model.graph(), "t2.product"), 2U * 12 * 12 * 70 * 24 * 9);
  EXPECT_EQ(flops(binary.model.graph(), "gemm.product"), 2U * 300 * 288);
}

TEST(Xnor, TilesAndStripsGiveTheWhole) {
  Bench bench(small_network(false));
  Engine& engine = *bench.loaded.engine;
  for (const char* inputs : {"binary", "scaled"}) {
    SCOPED_TRACE(inputs);
    bench.settings.texts["inputs"] = inputs;
    const std::string onnx = bench.compress().onnx;
    const Known binary = known(engine, parse_onnx(onnx).value()).value();
    const Tensor& image = bench.samples[0].inputs[0];
    const Tensor whole = run(engine, onnx, bench.samples[0].inputs);
    const std::uint32_t last = binary.chain.block_count() - 1;
    const TiledPart tiles = make_tiles(binary.model, binary.chain, 0, last, {.rows = 2, .columns = 3}).value();
    EXPECT_LE(largest_difference(run_tiles(engine, tiles, image.data.span()), whole), 1e-4);
    EXPECT_EQ(std::ranges::count(kernel_types(engine, tiles.onnx, tile_inputs(tiles, tiles.tiles[0], image.data.span())),
                                 "BinaryLayer"),
              2);
    const OverlapTiles shared = make_overlap_tiles(binary.model, binary.chain, 0, last, {.rows = 2, .columns = 1}).value();
    EXPECT_LE(largest_difference(merge(engine, shared, image.data.span(), 99), whole), 1e-4);
    const StripPart strips = make_strips(binary.model, binary.chain, 0, last).value();
    EXPECT_LE(largest_difference(run_strips(engine, strips, {1, 2}, image).output, whole), 1e-4);
  }
}

}  // namespace
}  // namespace tideline::compression
