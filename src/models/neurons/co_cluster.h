// Spectral co-clustering of a sparse layer, with clusters of given sizes (docs/internals/tiles.md). A pure function.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

namespace tideline {

// Where the weights of a layer are not zero.
struct WeightPattern {
  std::size_t inputs = 0;
  std::vector<std::vector<std::uint32_t>> reads;  // by output neuron: its inputs, ascending
};

// Groups of output neurons that read similar inputs: group i has sizes[i] of them, ascending. O(non-zeros x groups).
// REQUIRES: the sizes add up to the number of neurons; a size may be 0.
std::vector<std::vector<std::uint32_t>> co_cluster(const WeightPattern& pattern, const std::vector<std::size_t>& sizes);

}  // namespace tideline
