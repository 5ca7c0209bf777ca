#include "models/compress/packed.h"

#include <functional>
#include <numeric>

#include "core/base/check.h"
#include "models/compress/node_writer.h"

namespace tideline::compression {

std::vector<std::uint8_t> pack_bits(std::span<const std::uint32_t> values, int bits) {
  TIDELINE_CHECK(bits >= 1 && bits <= kPackedBitsMax);
  std::vector<std::uint8_t> bytes;
  bytes.reserve((values.size() * bits + 7) / 8);
  std::uint32_t pending = 0;
  int filled = 0;
  for (const std::uint32_t value : values) {
    TIDELINE_CHECK(value >> bits == 0);
    pending |= value << filled;
    for (filled += bits; filled >= 8; filled -= 8, pending >>= 8) bytes.push_back(static_cast<std::uint8_t>(pending));
  }
  if (filled > 0) bytes.push_back(static_cast<std::uint8_t>(pending));
  return bytes;
}

// The stream is cut into rows that end on a byte and on a value, so every row is unpacked by the same constants, and no
// intermediate tensor is larger than the result.
std::string add_packed(onnx::GraphProto& graph, Names& names, std::span<const std::uint32_t> values, int bits, const Dims& dims) {
  const std::int64_t count = std::ssize(values);
  TIDELINE_CHECK(count > 0 && count == std::reduce(dims.begin(), dims.end(), std::int64_t{1}, std::multiplies<>()));
  std::vector<std::uint8_t> bytes = pack_bits(values, bits);
  const int row_values = 8 / std::gcd(bits, 8);
  const int row_bytes = row_values * bits / 8;
  const std::int64_t rows = (count + row_values - 1) / row_values;
  bytes.resize(rows * row_bytes);

  NodeWriter writer(graph, names);
  const auto int32s = [&](const Dims& shape, const std::vector<std::int32_t>& numbers) {
    return writer.constant(onnx::TensorProto::INT32, shape, std::as_bytes(std::span(numbers)));
  };
  // Column v of `windows` joins the bytes that value v touches into one integer; `divisors` shift it into place.
  std::vector<std::int32_t> windows(static_cast<std::size_t>(row_bytes) * row_values), divisors;
  for (int v = 0; v < row_values; ++v) {
    const int first = v * bits / 8;
    for (int byte = first; byte * 8 < (v + 1) * bits; ++byte) windows[byte * row_values + v] = 1 << (8 * (byte - first));
    divisors.push_back(1 << (v * bits % 8));
  }

  std::string tensor = writer.fresh();
  set_initializer(graph, tensor, onnx::TensorProto::UINT8, {rows, row_bytes}, std::as_bytes(std::span(bytes)));
  tensor = writer.cast(tensor, onnx::TensorProto::INT32);
  if (row_bytes > 1) tensor = writer.add("MatMul", {tensor, int32s({row_bytes, row_values}, windows)});
  if (row_values > 1)
    tensor = writer.add("Mod", {writer.add("Div", {tensor, int32s({row_values}, divisors)}), int32s({}, {1 << bits})});
  if (rows * row_values != count) {
    tensor = writer.add("Reshape", {tensor, writer.integers({-1})});
    tensor = writer.add("Slice", {tensor, writer.integers({0}), writer.integers({count})});
  }
  return writer.add("Reshape", {tensor, writer.integers(dims)});
}

}  // namespace tideline::compression
