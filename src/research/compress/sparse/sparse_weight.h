// Stores a layer's weight as its non-zero entries, with standard operators that restore it when an engine loads the model.
//
// An entry's position is its Huffman-coded distance from the entry before. Where that exceeds the largest coded distance, filler
// entries of value zero bridge it. Each layer has its own data and decoder, so a segment carries only those of its layers.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "models/compress/layers.h"

namespace tideline::compression {

// CumSum and ScatterElements.
inline constexpr std::int64_t kSparseOpset = 11;

struct RelativeIndices {
  std::vector<std::uint8_t> gaps;  // the distance from the entry before, minus 1; the first is from position -1
  std::vector<float> values;       // 0 in a filler
};
// With distances of up to 2^index_bits. REQUIRES: 1 <= index_bits <= 8.
RelativeIndices relative_indices(std::span<const float> weights, int index_bits);

// Replaces the layer's weight, without loss. Its values are Huffman-coded too if at most kAlphabetMax differ, counting zero, and
// otherwise stay floats. Returns why not where the layer stays as it is; empty on success. Call finish() afterwards.
// REQUIRES: finite weights; the model's opset is at least kSparseOpset.
std::string store_sparse(onnx::GraphProto& graph, Names& names, const Layer& layer);

}  // namespace tideline::compression
