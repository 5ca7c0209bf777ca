// Small unsigned integers stored with exactly as many bits as they need, and standard operators that unpack them.
//
// Value i occupies bits [i x bits, (i + 1) x bits) of the stream; bit 0 is the least significant bit of the first byte.
//
//   const std::string indices = add_packed(graph, names, codes, 5, layer.shape);
//   NodeWriter(graph, names).add_as(layer.weight, "Gather", {codebook, indices});
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "models/compress/graph_edit.h"

namespace tideline::compression {

// With its offset in a byte, a value then fits the int32 arithmetic of the graph.
inline constexpr int kPackedBitsMax = 16;
// Mod, and Slice with inputs.
inline constexpr std::int64_t kPackedOpset = 10;

// ceil(count x bits / 8) bytes. REQUIRES: 1 <= bits <= kPackedBitsMax; every value is below 2^bits.
std::vector<std::uint8_t> pack_bits(std::span<const std::uint32_t> values, int bits);

// Stores the values as a uint8 initialiser, padded by fewer than `bits` bytes, and appends nodes that an engine folds when it
// loads the model. Returns the name of their result: an int32 tensor of shape `dims`.
// REQUIRES: as pack_bits(); as many values as `dims` say, at least one; the model's opset is at least kPackedOpset.
std::string add_packed(onnx::GraphProto& graph, Names& names, std::span<const std::uint32_t> values, int bits, const Dims& dims);

}  // namespace tideline::compression
