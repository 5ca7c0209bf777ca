#include "research/compress/structured/hadamard.h"

#include <bit>

#include "core/base/check.h"
#include "models/compress/node_writer.h"
#include "models/compress/packed.h"

namespace tideline::compression {
namespace {

// Smaller factors need fewer operations, but engines run such small products inefficiently.
constexpr int kFactorBitsMax = 5;

// 1 where Sylvester's matrix is -1.
std::vector<std::uint32_t> negative_elements(std::int64_t order) {
  std::vector<std::uint32_t> bits;
  for (std::uint32_t row = 0; row < order; ++row)
    for (std::uint32_t column = 0; column < order; ++column) bits.push_back(std::popcount(row & column) % 2);
  return bits;
}

}  // namespace

Dims behind_leading(std::size_t leading, const Dims& trailing) {
  Dims dims(leading, 0);
  for (const std::int64_t dim : trailing) dims.push_back(dim);
  return dims;
}

std::vector<std::int64_t> hadamard_factors(std::int64_t order) {
  TIDELINE_CHECK(order >= 2 && std::has_single_bit(static_cast<std::uint64_t>(order)));
  int bits = std::countr_zero(static_cast<std::uint64_t>(order));
  std::vector<std::int64_t> factors;
  for (int left = (bits + kFactorBitsMax - 1) / kFactorBitsMax; left > 0; --left) {
    factors.push_back(std::int64_t{1} << (bits / left));
    bits -= bits / left;
  }
  return factors;
}

std::string HadamardWriter::transform(onnx::GraphProto& graph, const std::string& input, std::size_t leading, std::int64_t order,
                                      const Dims& trailing) {
  NodeWriter writer(graph, names_);
  const auto reshape = [&](const std::string& tensor, const Dims& dims) {
    return writer.add("Reshape", {tensor, writer.integers(behind_leading(leading, dims))});
  };
  std::string x = input;
  std::int64_t inner = order;
  for (const std::int64_t factor : hadamard_factors(order)) {
    std::string& matrix = factors_[factor];
    if (matrix.empty()) {
      matrix = writer.fresh();
      std::vector<float> values;
      for (const std::uint32_t is_negative : negative_elements(factor)) values.push_back(is_negative != 0 ? -1 : 1);
      set_floats(graph, matrix, {factor, factor}, values);
    }
    inner /= factor;
    // The matrix is symmetric, so it multiplies the last axis from the right.
    x = inner > 1 ? writer.add("MatMul", {matrix, reshape(x, {-1, factor, inner})})
                  : writer.add("MatMul", {reshape(x, {-1, factor}), matrix});
  }
  return reshape(x, trailing);
}

void HadamardWriter::pack_factors(onnx::GraphProto& graph) const {
  NodeWriter writer(graph, names_);
  const std::vector<float> signs{1, -1};
  for (const auto& [order, name] : factors_) {
    const std::string table = writer.constant(onnx::TensorProto::FLOAT, {2}, std::as_bytes(std::span(signs)));
    writer.add_as(name, "Gather", {table, add_packed(graph, names_, negative_elements(order), 1, {order, order})});
  }
}

}  // namespace tideline::compression
