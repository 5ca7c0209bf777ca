// HadamardWriter: writes the fast Walsh-Hadamard transform as standard operators.
//
// Sylvester's matrix of order n = a b is the Kronecker product of those of orders a and b. So the transform is a few products by
// matrices of order at most 32, each along one axis of the reshaped vector: O(n log n) operations. Not thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "models/compress/graph_edit.h"

namespace tideline::compression {

// The orders of the factors, as equal as possible. REQUIRES: `order` is a power of two, at least 2.
std::vector<std::int64_t> hadamard_factors(std::int64_t order);

class HadamardWriter {
 public:
  // `names` must outlive the writer. All calls are for one graph, or for copies of it.
  explicit HadamardWriter(Names& names) : names_(names) {}

  // Multiplies each run of `order` consecutive elements by the matrix of +-1. The first `leading` dimensions of the input are
  // kept, and the others are replaced by `trailing`.
  std::string transform(onnx::GraphProto& graph, const std::string& input, std::size_t leading, std::int64_t order,
                        const Dims& trailing);
  // The factors are float32 initialisers until this call stores them with one bit for each element.
  void pack_factors(onnx::GraphProto& graph) const;

 private:
  Names& names_;
  std::map<std::int64_t, std::string> factors_;  // by order
};

// The operand of a Reshape that keeps the first `leading` dimensions, whatever they are.
Dims behind_leading(std::size_t leading, const Dims& trailing);

}  // namespace tideline::compression
