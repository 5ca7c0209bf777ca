// Product quantisation of one weight matrix (Wu et al., "Quantized Convolutional Neural Networks for Mobile Devices", 2016).
//
// A row of the matrix holds channels x taps weights, channel by channel. The channels are split into subspaces of `dimension`.
// At each tap, the weights of a subspace are replaced by one codeword of that subspace's codebook, times the row's scale.
// Single-threaded; the same result for the same input and seed on one machine.
#pragma once

#include <cstdint>
#include <vector>

#include "core/base/control.h"
#include "models/compress/algebra/matrix.h"

namespace tideline::compression {

struct ProductShape {
  std::size_t outputs = 0;
  std::size_t channels = 0;  // a multiple of `dimension`
  std::size_t taps = 1;      // positions of a convolution's kernel
  std::size_t dimension = 1;
  int bits = 1;  // of a code

  std::size_t subspaces() const { return channels / dimension; }
  std::size_t codewords() const { return std::size_t{1} << bits; }
  // Float16 codebooks, codes, and float32 scales.
  std::uint64_t stored_bits() const { return 16 * codewords() * channels + outputs * subspaces() * taps * bits + 32 * outputs; }
};

struct ProductCodes {
  ProductShape shape;
  std::vector<float> codebooks;      // subspaces x codewords x dimension; each value is exact in float16
  std::vector<std::uint32_t> codes;  // outputs x subspaces x taps
  std::vector<float> scales;         // the root mean square of each row of the weights
};

// What the layer receives, and what it should return for it. One row for each observation.
struct Responses {
  Matrix inputs;
  Matrix targets;
};

// Minimises the error of the weights, by k-means in each subspace. REQUIRES: finite weights of that shape.
Result<ProductCodes> quantise_weights(const Matrix& weights, const ProductShape& shape, std::uint64_t seed,
                                      const Control& control);
// Minimises the error of the responses, regularised towards the weights: one greedy pass, then `sweeps` of block coordinate
// descent. Needs three square matrices of the weights' width. kInvalidArgument for responses that are not finite.
Result<ProductCodes> quantise_responses(const Matrix& weights, const ProductShape& shape, const Responses& responses, int sweeps,
                                        std::uint64_t seed, const Control& control);

Matrix dequantise(const ProductCodes& quantised);

}  // namespace tideline::compression
