// The written layer against the paper's lookup tables and its formula for the size; error correction against plain k-means.
#include "research/compress/structured/q_cnn.h"

#include <cmath>

#include <gmock/gmock.h>

#include "models/compress/algebra/patches.h"
#include "research/compress/structured/method_fixture.h"
#include "research/compress/structured/partial_run.h"

namespace tideline::compression::test {
namespace {

using testing::HasSubstr;

// The paper's inference for a layer without padding: first the inner products of each input position with each codeword, then
// for each output a sum of table entries. A fully connected layer has one position and one tap.
std::vector<float> by_lookup_tables(std::span<const ProductCodes> groups, std::span<const float> input, std::size_t side,
                                    std::size_t kernel) {
  const ProductShape& shape = groups.front().shape;
  const std::size_t plane = side * side, out_side = side - kernel + 1;
  std::vector<float> output;
  for (const ProductCodes& group : groups) {
    std::vector<float> table(shape.subspaces() * shape.codewords() * plane);
    for (std::size_t word = 0; word < shape.subspaces() * shape.codewords(); ++word)
      for (std::size_t j = 0; j < shape.dimension; ++j)
        for (std::size_t p = 0; p < plane; ++p)
          table[word * plane + p] +=
              group.codebooks[word * shape.dimension + j] * input[(word / shape.codewords() * shape.dimension + j) * plane + p];
    for (std::size_t n = 0; n < shape.outputs; ++n)
      for (std::size_t p = 0; p < out_side * out_side; ++p) {
        float sum = 0;
        for (std::size_t m = 0; m < shape.subspaces(); ++m)
          for (std::size_t tap = 0; tap < shape.taps; ++tap) {
            const std::size_t word = m * shape.codewords() + group.codes[(n * shape.subspaces() + m) * shape.taps + tap];
            sum += table[word * plane + (p / out_side + tap / kernel) * side + p % out_side + tap % kernel];
          }
        output.push_back(group.scales[n] * sum);
      }
    input = input.subspan(shape.channels * plane);
  }
  return output;
}

void expect_lookup_result(MethodBench bench, const ProductShape& shape, std::size_t side, std::size_t kernel) {
  onnx::GraphProto& graph = *bench.model.mutable_graph();
  const Layer layer = find_layers(graph).found.at(0);
  if (!layer.bias.empty()) set_floats(graph, layer.bias, {layer.outputs()}, std::vector<float>(layer.outputs()));
  const Matrix weights = weight_matrix(graph, layer);
  std::vector<ProductCodes> groups;
  std::vector<float> rows;
  const std::size_t group_size = shape.outputs * weights.columns;
  for (std::int64_t g = 0; g < layer.groups; ++g) {
    const float* first = weights.values.data() + g * group_size;
    groups.push_back(quantise_weights({shape.outputs, weights.columns, {first, first + group_size}}, shape, 1, {}).value());
    for (const float value : dequantise(groups.back()).values) rows.push_back(value);
  }
  EXPECT_LT(relative_error(rows, weights.values), 0.5);
  set_weight_rows(graph, layer, rows);
  const std::string dequantised = finish(bench.model).value();
  Names names(graph);
  store_product_codes(graph, names, layer, groups);
  const std::string stored = finish(bench.model).value();

  const std::vector<Sample> input = bench.random_samples(1, 1);
  const std::vector<float> expected = by_lookup_tables(groups, floats_of(input[0].inputs[0]), side, kernel);
  EXPECT_LT(relative_error(bench.observe(dequantised, "layer", input), expected), 1e-11);
  EXPECT_LT(relative_error(bench.observe(stored, "layer", input), expected), 1e-11);
}

TEST(QCnn, LookupTablesGiveTheDequantisedProduct) {
  expect_lookup_result({{1, 24}, [](auto& b, const auto& x) { return b.fully_connected("layer", x, 37); }},
                       {.outputs = 37, .channels = 24, .dimension = 3, .bits = 3}, 1, 1);
  expect_lookup_result({{1, 24}, [](auto& b, const auto& x) { return b.matmul("layer", x, 37); }},
                       {.outputs = 37, .channels = 24, .dimension = 4, .bits = 5}, 1, 1);
  expect_lookup_result({{1, 12, 5, 5},
                        [](auto& b, const auto& x) {
                          return b.conv("layer", x, {.channels = 14, .kernel = {3, 3}, .groups = 2});
                        }},
                       {.outputs = 7, .channels = 6, .taps = 9, .dimension = 2, .bits = 4}, 5, 3);
}

// The paper counts 32 K D + M N log2 K bits. Codebooks here have 16-bit values, and each output has a scale.
TEST(QCnn, TheFileHasTheBitsOfTheFormula) {
  constexpr std::size_t kD = 256, kN = 400, kM = 64, kK = 32;
  MethodBench bench = two_dense_layers(kD, kN);
  const Candidate made =
      bench.compress(q_cnn_method(), {.numbers = {{"dimension", 4}, {"bits", 5}}, .texts = {{"correction", "off"}}}).value();
  constexpr std::size_t kBits = 16 * kK * kD + kM * kN * 5 + 32 * kN;
  EXPECT_EQ((ProductShape{kN, kD, 1, 4, 5}.stored_bits()), kBits);
  const std::size_t others = bench.original.size() - 4 * kD * kN;
  EXPECT_GT(made.onnx.size(), others + kBits / 8);
  EXPECT_LT(made.onnx.size(), others + kBits / 8 + 1000);
  EXPECT_EQ(made.changed_layers, 1U);
  ASSERT_EQ(made.kept.size(), 1U);
  EXPECT_EQ(made.kept[0].name, "last");
}

// Widths above one panel, with and without taps.
TEST(QCnn, EachStepOfTheCorrectionLowersTheResponseError) {
  for (const ProductShape& shape : {ProductShape{60, 210, 1, 3, 3}, ProductShape{20, 24, 9, 2, 3}}) {
    SCOPED_TRACE(shape.taps);
    const std::size_t columns = shape.channels * shape.taps;
    const Matrix weights{shape.outputs, columns, normal_numbers(shape.outputs * columns, 1)};
    Matrix inputs{3000, columns, normal_numbers(3000 * columns, 2)};
    for (std::size_t i = 1; i < inputs.values.size(); ++i) inputs.values[i] += 0.9F * inputs.values[i - 1];
    const Responses responses{inputs, multiply_abt(inputs, weights)};
    const auto error_of = [&](const Result<ProductCodes>& codes) {
      return relative_error(multiply_abt(inputs, dequantise(codes.value())).values, responses.targets.values);
    };
    const double greedy = error_of(quantise_responses(weights, shape, responses, 0, 1, {}));
    const double one_sweep = error_of(quantise_responses(weights, shape, responses, 1, 1, {}));
    EXPECT_LT(greedy, 0.5 * error_of(quantise_weights(weights, shape, 1, {})));
    EXPECT_LT(one_sweep, 0.98 * greedy);
    EXPECT_LT(error_of(quantise_responses(weights, shape, responses, 4, 1, {})), one_sweep);
  }
}

// With a codeword for each vector, only the rounding to float16 is left, so any mistake in the algebra shows.
TEST(QCnn, EnoughCodewordsReproduceTheWeights) {
  const ProductShape shape{12, 300, 1, 2, 4};
  const Matrix weights{12, 300, normal_numbers(3600, 1)};
  Matrix inputs{200, 300, normal_numbers(60000, 2)};
  for (std::size_t i = 1; i < inputs.values.size(); ++i) inputs.values[i] += 0.9F * inputs.values[i - 1];
  for (const int sweeps : {0, 1}) {
    const auto codes = quantise_responses(weights, shape, {inputs, multiply_abt(inputs, weights)}, sweeps, 1, {});
    EXPECT_LT(relative_error(dequantise(codes.value()).values, weights.values), 1e-6) << sweeps;
  }
}

TEST(QCnn, DeadRowsAndInputsStayFiniteAndBadResponsesAreRefused) {
  const ProductShape shape{40, 8, 1, 2, 2};
  Matrix weights{40, 8, normal_numbers(320, 1)};
  std::ranges::fill(weights.row(3), 0.0F);
  Matrix inputs = Matrix::zeros(5, 8);
  for (const float value : {0.0F, 2.0F}) {
    inputs(1, 1) = value;
    const Matrix made = dequantise(quantise_responses(weights, shape, {inputs, multiply_abt(inputs, weights)}, 1, 1, {}).value());
    EXPECT_LT(relative_error(made.values, weights.values), 0.6);
    EXPECT_THAT(std::vector(made.row(3).begin(), made.row(3).end()), testing::Each(0));
  }
  inputs(2, 2) = NAN;
  const auto refused = quantise_responses(weights, shape, {inputs, multiply_abt(inputs, weights)}, 1, 1, {});
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, ErrorCode::kInvalidArgument);
}

MethodBench residual_network() {
  return {
      {1, 3, 8, 8}, [](zoo::OnnxBuilder& b, const zoo::Value& x) {
        const zoo::Value stem = b.relu("relu1", b.conv("stem", x, {.channels = 32}));
        zoo::Value y = b.relu("relu2", b.conv("grouped", stem, {.channels = 32, .kernel = {3, 3}, .pad = {1, 1}, .groups = 2}));
        y = b.add("sum", b.conv("plain", y, {.channels = 32, .kernel = {3, 3}, .pad = {1, 1}, .bias = false}), stem);
        return b.matmul("out", b.flatten("flat", b.max_pool("pool", y, {.kernel = 4, .stride = 4})), 64);
      }};
}

TEST(QCnn, CorrectionHelpsANetworkOnOtherInputs) {
  MethodBench bench = residual_network();
  bench.samples = bench.random_samples(300, 1);
  const std::vector<Sample> held_out = bench.random_samples(50, 100);
  const std::vector<float> expected = bench.observe(bench.original, "out", held_out);
  const Candidate corrected = bench.compress(q_cnn_method()).value();
  const Candidate plain = bench.compress(q_cnn_method(), {.numbers = {}, .texts = {{"correction", "off"}}}).value();
  EXPECT_LT(relative_error(bench.observe(corrected.onnx, "out", held_out), expected),
            0.2 * relative_error(bench.observe(plain.onnx, "out", held_out), expected));
  EXPECT_EQ(corrected.changed_layers, 3U);
  ASSERT_EQ(corrected.kept.size(), 1U);
  EXPECT_EQ(corrected.kept[0].name, "stem");
  EXPECT_TRUE(bench.compress(q_cnn_method()).value().onnx == corrected.onnx);
  EXPECT_FALSE(bench.compress(q_cnn_method(), {}, 2).value().onnx == corrected.onnx);
}

TEST(QCnn, RefusesWhatItCannotDo) {
  MethodBench bench = residual_network();
  EXPECT_THAT(bench.compress(q_cnn_method()).error().message, HasSubstr("needs samples"));
  EXPECT_THAT(bench.compress(q_cnn_method(), {.numbers = {{"sweeps", 2}}, .texts = {{"correction", "off"}}}).error().message,
              HasSubstr("need q-cnn.correction=on"));
  bench.samples = bench.random_samples(2, 1);
  Control control;
  control.on_progress = [&](const Step&) { control.cancel.cancel(); };
  EXPECT_EQ(bench.compress(q_cnn_method(), {}, 1, control).error().code, ErrorCode::kCancelled);
  set_floats(*bench.model.mutable_graph(), "out.weight", {128, 64}, std::vector<float>(8192, INFINITY));
  EXPECT_THAT(bench.compress(q_cnn_method()).error().message, HasSubstr("'out' has weights that are not finite"));

  MethodBench tiny = two_dense_layers(4, 4);
  tiny.samples = tiny.random_samples(2, 1);
  EXPECT_EQ(tiny.compress(q_cnn_method()).error().code, ErrorCode::kUnsupported);
}

TEST(PartialRun, SeesWhatAWholeRunSeesAndFollowsChangedWeights) {
  MethodBench bench = residual_network();
  const std::vector<Sample> samples = bench.random_samples(2, 1);
  PartialRun run(*bench.loaded->engine, bench.model, spread(samples, 2));
  for (const Layer& layer : find_layers(bench.model.graph()).found) {
    ASSERT_TRUE(run.advance_to(layer.node, {}));
    const std::vector<float> whole = bench.observe(bench.model.SerializeAsString(), layer.input, std::span(samples).last(1));
    EXPECT_LT(relative_error(floats_of(run.tensor(1, layer.input)), whole), 1e-10) << layer.name;
    set_weight_rows(*bench.model.mutable_graph(), layer, normal_numbers(layer.weights(), 5));
  }
}

}  // namespace
}  // namespace tideline::compression::test
