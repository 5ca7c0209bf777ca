// Goal: the codes are Huffman's, and the engine restores sparse weights exactly, once, and in the segment that needs them.
#include "research/compress/sparse/sparse_weight.h"

#include <queue>
#include <set>

#include "models/compress/algebra/test_task.h"
#include "models/model/segment.h"
#include "research/compress/sparse/deep_compression.h"
#include "research/compress/sparse/huffman.h"

namespace tideline::compression {
namespace {

// The textbook algorithm: the total length is the sum of all merged weights.
std::uint64_t huffman_bits(const std::vector<std::uint64_t>& counts) {
  std::priority_queue<std::uint64_t, std::vector<std::uint64_t>, std::greater<>> heap;
  for (const std::uint64_t count : counts)
    if (count > 0) heap.push(count);
  std::uint64_t bits = 0;
  while (heap.size() > 1) {
    std::uint64_t merged = heap.top();
    heap.pop();
    merged += heap.top();
    heap.pop();
    heap.push(merged);
    bits += merged;
  }
  return bits;
}

// `levels`: how many different values; 0: any.
std::vector<float> sparse_values(std::size_t count, double density, int levels, std::uint64_t seed) {
  std::mt19937_64 random(seed + 1);
  std::vector<float> values = normal_values(count, seed);
  for (float& value : values) {
    if (levels > 0) value = 1 + std::min(std::floor(std::abs(value) * float(levels) / 3), float(levels - 1));
    if (double(random() % 100'000) >= density * 100'000) value = 0;
  }
  return values;
}

std::string with_sparse_weights(onnx::ModelProto model) {
  Names names(model.graph());
  for (const Layer& layer : find_layers(model.graph()).found) EXPECT_EQ(store_sparse(*model.mutable_graph(), names, layer), "");
  return must(finish(model));
}

std::vector<std::string> kernels_of(const TestTask& test, const std::string& onnx) {
  const std::unique_ptr<Session> session = must(test.loaded.engine->load_onnx(onnx, {.kernel_profile = true}));
  const TensorView input = view(test.samples[0].inputs[0]);
  std::vector<RunOutput> outputs(1);
  EXPECT_TRUE(session->run({&input, 1}, outputs, {}));
  std::vector<std::string> types;
  for (const KernelTime& kernel : must(session->kernel_times())) types.push_back(kernel.op_type);
  std::ranges::sort(types);
  return types;
}

TEST(Huffman, HasTheTextbookLengthWithinOneBitOfTheEntropy) {
  for (std::uint64_t seed = 0; seed < 40; ++seed) {
    std::mt19937_64 random(seed);
    std::vector<std::uint64_t> counts(2 + random() % 255);
    for (std::uint64_t& count : counts) count = random() % (std::uint64_t{1} << random() % 12);
    ++counts[0], ++counts[1];
    const auto total = static_cast<double>(std::reduce(counts.begin(), counts.end()));
    double entropy = 0;
    for (const std::uint64_t count : counts) entropy -= count == 0 ? 0 : double(count) * std::log2(double(count) / total);
    const RoundCode code = make_round_code(counts, code_lengths(counts, 24));
    EXPECT_EQ(code.bits, huffman_bits(counts)) << seed;
    EXPECT_GE(double(code.bits), entropy - 1e-6) << seed;
    EXPECT_LT(double(code.bits), entropy + total) << seed;

    std::vector<std::uint8_t> symbols;
    for (std::size_t symbol = 0; symbol < counts.size(); ++symbol)
      symbols.insert(symbols.end(), counts[symbol], std::uint8_t(symbol));
    BitStream stream;
    for (std::size_t round = 0; round < code.rounds; ++round) append_round(code, symbols, round, stream);
    EXPECT_EQ(stream.bits, code.bits) << seed;

    double kraft = 0;
    for (const int length : code_lengths(counts, 8)) {
      EXPECT_LE(length, 8) << seed;
      if (length > 0) kraft += std::ldexp(1, -length);
    }
    EXPECT_EQ(kraft, 1) << seed;
  }
}

TEST(RelativeIndices, FillersBridgeLongDistances) {
  std::vector<float> weights(40);
  weights[1] = 3.4F, weights[4] = 0.9F, weights[15] = 1.7F, weights[23] = 2;
  const RelativeIndices entries = relative_indices(weights, 3);
  EXPECT_EQ(entries.gaps, (std::vector<std::uint8_t>{1, 2, 7, 2, 7}));
  EXPECT_EQ(entries.values, (std::vector<float>{3.4F, 0.9F, 0, 1.7F, 2}));
}

TEST(SparseWeight, TheEngineRestoresItExactly) {
  std::uint64_t seed = 0;
  for (const int levels : {0, 1, 2, 31, 255, 400})
    for (const double density : {0.0, 0.001, 0.08, 0.6, 1.0}) {
      if (density == 1 && (levels == 0 || levels > 255)) continue;
      TestNetwork network({1, 150}, ++seed % 2 == 0 ? 11 : 18);
      network.dense("x", "y", 101, 150);
      std::vector<float> weights = sparse_values(std::size_t{101} * 150, density, levels, seed);
      if (seed % 3 == 0) weights.front() = weights.back() = 1;
      set_floats(network.graph(), "y.w", {101, 150}, weights);
      EXPECT_TRUE(TestTask(network, 1).values(with_sparse_weights(network.model), "y.w") == weights) << levels << " " << density;
    }
}

TEST(SparseWeight, TheFileIsNearTheEntropyOfTheWeights) {
  TestNetwork network({1, 1000});
  network.op("MatMul", {"x", "w"}, "y");
  const std::vector<float> weights = sparse_values(1'000'000, 0.1, 31, 1);
  set_floats(network.graph(), "w", {1000, 1000}, weights);
  std::map<float, double> counts;
  for (const float weight : weights) ++counts[weight];
  double bytes = 0;
  for (const auto& [value, count] : counts) bytes -= count * std::log2(count / 1e6) / 8;
  EXPECT_LT(double(with_sparse_weights(network.model).size()), 1.07 * bytes);
}

TEST(SparseWeight, DenseFloatsStayAsTheyAre) {
  TestNetwork network({1, 50});
  network.dense("x", "y", 50, 50);
  const std::string before = network.model.SerializeAsString();
  Names names(network.graph());
  EXPECT_NE(store_sparse(network.graph(), names, find_layers(network.graph()).found[0]), "");
  EXPECT_EQ(network.model.SerializeAsString(), before);
}

TestNetwork small_classifier(std::int64_t opset = 13) {
  TestNetwork network({1, 16, 8, 8}, opset);
  network.conv("x", "conv", {32, 16, 3, 3});
  network.op("Relu", {"conv"}, "relu");
  network.op("Flatten", {"relu"}, "flat");
  network.dense("flat", "hidden", 64, 2048);
  network.dense("hidden", "y", 3, 64);
  return network;
}

TEST(DeepCompression, TheFileComputesWhatWasTrained) {
  TestTask test(small_classifier(9), 2);
  const Settings settings{{{"sparsity", 0.9}, {"dense-bits", 4}, {"epochs", 2}}};
  const Candidate made = must(test.compress(deep_compression_method(), settings));
  EXPECT_NEAR(test.trainer.epochs, 2, 1e-9);
  EXPECT_EQ(test.values(made.onnx), test.values(test.trainer.last));
  std::size_t zeros = 0;
  for (const auto& [name, most] : {std::pair{"conv.w", 256U}, std::pair{"hidden.w", 16U}}) {
    const std::vector<float> weights = test.values(made.onnx, name);
    zeros += std::ranges::count(weights, 0.0F) / test.samples.size();
    EXPECT_LE(std::set(weights.begin(), weights.end()).size(), most);
  }
  EXPECT_NEAR(double(zeros), 0.9 * (4608 + 131'072), 1);
  EXPECT_NE(reason_kept(made, "y"), "");
  EXPECT_LT(made.onnx.size(), test.bytes.size() / 25);
  EXPECT_EQ(made.onnx, must(test.compress(deep_compression_method(), settings)).onnx);
}

TEST(DeepCompression, RunsSplitsAndIsPlannedLikeThePlainModel) {
  TestTask test(small_classifier(), 1);
  const Candidate made = must(test.compress(deep_compression_method(), {}));
  EXPECT_EQ(kernels_of(test, made.onnx), kernels_of(test, test.bytes));
  const LoadedModel small = must(load_model_bytes(made.onnx, "small.onnx", {}, {}));
  ASSERT_EQ(small.chain.blocks.size(), test.loaded.chain.blocks.size());
  std::size_t pushed = 0;
  for (std::uint32_t k = 0; k < small.chain.blocks.size(); ++k) {
    EXPECT_EQ(small.chain.cuts[k].tensors, test.loaded.chain.cuts[k].tensors);
    EXPECT_EQ(small.chain.blocks[k].flops, test.loaded.chain.blocks[k].flops);
    EXPECT_EQ(small.chain.blocks[k].parameter_bytes, test.loaded.chain.blocks[k].parameter_bytes);
    const Segment segment = must(extract_segment(small.model, small.chain, k, k));
    EXPECT_TRUE(small.engine->load(segment.bytes, {}));
    pushed += segment.bytes.size();
  }
  EXPECT_LT(pushed, made.onnx.size() + 3000);
  EXPECT_LT(small.model.graph().parameter_bytes, made.onnx.size() * 5 / 4);
}

// 72 MB, which is above the engine's limit on what a small file may have folded.
TEST(SparseWeight, ALargeLayerIsDecodedAtLoadTimeToo) {
  TestNetwork network({1, 4500});
  network.op("MatMul", {"x", "w"}, "y");
  std::vector<float> weights(std::size_t{4500} * 4000);
  for (std::size_t i = 0; i < weights.size(); i += 180) weights[i] = static_cast<float>(i);
  set_floats(network.graph(), "w", {4500, 4000}, weights);
  TestNetwork tiny({1, 4500});
  tiny.op("Relu", {"x"}, "y");
  EXPECT_EQ(kernels_of(TestTask(tiny, 1), with_sparse_weights(std::move(network.model))), std::vector<std::string>{"MatMul"});
}

}  // namespace
}  // namespace tideline::compression
