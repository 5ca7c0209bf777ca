// The written transform against explicit matrices. Gradients are checked in tests/agree.
#include "research/compress/structured/fastfood.h"

#include <bit>
#include <cstring>
#include <set>

#include <gmock/gmock.h>

#include "models/compress/algebra/matrix.h"
#include "research/compress/structured/hadamard.h"
#include "research/compress/structured/method_fixture.h"

namespace tideline::compression::test {
namespace {

// H(2n) = [H H; H -H]
Matrix sylvester(std::size_t order) {
  Matrix h{1, 1, {1}};
  while (h.rows < order) {
    Matrix next = Matrix::zeros(2 * h.rows, 2 * h.rows);
    for (std::size_t r = 0; r < next.rows; ++r)
      for (std::size_t c = 0; c < next.rows; ++c)
        next(r, c) = (r >= h.rows && c >= h.rows ? -1.0F : 1.0F) * h(r % h.rows, c % h.rows);
    h = std::move(next);
  }
  return h;
}

// The graph's transform of each row.
Matrix fast_transform(const Matrix& rows) {
  const Dims shape{static_cast<std::int64_t>(rows.rows), static_cast<std::int64_t>(rows.columns)};
  MethodBench bench(shape, [](zoo::OnnxBuilder& b, const zoo::Value& x) { return b.relu("unused", x); });
  Names names(bench.model.graph());
  HadamardWriter writer(names);
  const std::string output = writer.transform(*bench.model.mutable_graph(), "input", 1, shape[1], {shape[1]});
  writer.pack_factors(*bench.model.mutable_graph());
  const Sample sample = sample_of(shape, rows.values);
  return {rows.rows, rows.columns, bench.observe(bench.model.SerializeAsString(), output, std::span(&sample, 1))};
}

TEST(Hadamard, TimesItsTransposeIsItsOrder) {
  for (const std::size_t order : {2, 4, 32, 64, 512}) {
    Matrix identity = Matrix::zeros(order, order), scaled = identity;
    for (std::size_t i = 0; i < order; ++i) {
      identity(i, i) = 1;
      scaled(i, i) = static_cast<float>(order);
    }
    const Matrix h = fast_transform(identity);
    EXPECT_TRUE(h.values == sylvester(order).values) << order;
    EXPECT_TRUE(multiply_abt(h, h).values == scaled.values) << order;
  }
}

TEST(Hadamard, ThreeFactorsEqualTheMatrixAtAFractionOfItsCost) {
  const Matrix rows{2, 2048, normal_numbers(4096, 1)};
  EXPECT_LT(relative_error(fast_transform(rows).values, multiply(rows, sylvester(2048)).values), 1e-10);
  EXPECT_EQ(hadamard_factors(2048), (Dims{8, 16, 16}));
  EXPECT_EQ(hadamard_factors(65536), (Dims{16, 16, 16, 16}));
}

// The sum over the terms of the stacked S H G Pi H B, from the file's diagonals and the permutation that was trained.
Matrix explicit_matrix(const onnx::ModelProto& model, const onnx::ModelProto& student, std::size_t inputs, std::size_t outputs) {
  const std::vector<float> b = stored_floats(model, "wide.weight.B"), g = stored_floats(model, "wide.weight.G"),
                           s = stored_floats(model, "wide.weight.S");
  const std::size_t order = std::bit_ceil(inputs), blocks = (outputs + order - 1) / order;
  std::vector<std::uint32_t> permutation(order);
  for (const onnx::NodeProto& node : student.graph().node())
    if (node.op_type() == "Gather")
      std::memcpy(permutation.data(), find_initializer(student.graph(), node.input(1))->raw_data().data(), 4 * order);
  EXPECT_EQ(std::set(permutation.begin(), permutation.end()).size(), order);
  EXPECT_FALSE(std::ranges::is_sorted(permutation));
  const Matrix h = sylvester(order);
  Matrix sum = Matrix::zeros(outputs, inputs);
  for (std::size_t transform = 0; transform < g.size() / order; ++transform) {
    Matrix right = Matrix::zeros(order, inputs);
    for (std::size_t r = 0; r < order; ++r)
      for (std::size_t c = 0; c < inputs; ++c)
        right(r, c) = g[transform * order + r] * h(permutation[r], c) * b[transform * inputs + c];
    const Matrix block = multiply(h, right);
    const std::size_t first = transform % blocks * order;
    for (std::size_t r = first; r < std::min(outputs, first + order); ++r)
      for (std::size_t c = 0; c < inputs; ++c) sum(r, c) += s[transform / blocks * outputs + r] * block(r - first, c);
  }
  return sum;
}

void expect_explicit_result(MethodBench bench, std::size_t outputs, int terms) {
  const auto inputs = static_cast<std::size_t>(bench.input_shape.back());
  const Candidate made = bench.compress(fastfood_method(), {.numbers = {{"terms", terms}}, .texts = {}}).value();
  onnx::ModelProto model = parse_onnx(made.onnx).value();
  const onnx::ModelProto student = parse_onnx(bench.trainer.student).value();
  EXPECT_NEAR(squared_norm(explicit_matrix(model, student, inputs, outputs)) /
                  squared_norm({outputs, inputs, stored_floats(bench.model, "wide.weight")}),
              1, 0.1);
  unsigned seed = 0;
  for (const char* name : {"wide.weight.B", "wide.weight.G", "wide.weight.S"}) {
    EXPECT_THAT(bench.trainer.trainable, testing::Contains(name));
    const Dims dims = dims_of(*find_initializer(model.graph(), name));
    set_floats(*model.mutable_graph(), name, dims, normal_numbers(dims[0] * dims[1], ++seed));
  }
  const std::vector<Sample> sample = bench.random_samples(1, 1);
  const std::span<const float> x = floats_of(sample[0].inputs[0]);
  Matrix expected =
      multiply_abt({x.size() / inputs, inputs, {x.begin(), x.end()}}, explicit_matrix(model, student, inputs, outputs));
  if (const onnx::TensorProto* bias = find_initializer(bench.model.graph(), "wide.bias"))
    for (std::size_t n = 0; n < outputs; ++n) expected(0, n) += floats_of(*bias)[n];
  EXPECT_LT(relative_error(bench.observe(model.SerializeAsString(), "wide", sample), expected.values), 1e-11);
}

TEST(Fastfood, TheFastLayerEqualsItsExplicitMatrix) {
  expect_explicit_result(two_dense_layers(128, 128), 128, 1);
  // Padded, stacked and cut.
  expect_explicit_result(two_dense_layers(50, 150), 150, 3);
  expect_explicit_result({{2, 3, 100}, [](auto& b, const auto& x) { return b.matmul("last", b.matmul("wide", x, 70), 3); }}, 70,
                         2);
}

TEST(Fastfood, StoresDiagonalsAndNamesWhatItKeeps) {
  MethodBench bench({1, 1, 32, 32}, [](zoo::OnnxBuilder& b, const zoo::Value& x) {
    const zoo::Value wide = b.fully_connected("wide", b.flatten("flat", b.conv("conv", x, {.channels = 1})), 1024);
    return b.fully_connected("last", b.fully_connected("narrow", wide, 2), 2);
  });
  const Settings settings{.numbers = {{"terms", 1}}, .texts = {}};
  const Candidate made = bench.compress(fastfood_method(), settings).value();
  constexpr std::size_t kOrder = 1024;
  EXPECT_LT(made.onnx.size(), bench.original.size() - 4 * kOrder * kOrder + 12 * kOrder + kOrder * 10 / 8 + 2000);
  std::vector<std::string> kept;
  for (const KeptLayer& layer : made.kept) kept.push_back(layer.name);
  EXPECT_THAT(kept, testing::ElementsAre("conv", "narrow", "last"));
  EXPECT_TRUE(bench.compress(fastfood_method(), settings).value().onnx == made.onnx);
  EXPECT_EQ(two_dense_layers(8, 8).compress(fastfood_method()).error().code, ErrorCode::kUnsupported);
}

}  // namespace
}  // namespace tideline::compression::test
