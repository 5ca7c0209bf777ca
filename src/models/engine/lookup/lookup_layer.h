// LookupLayer: a fully connected layer on product-quantised weights, which it never expands
// (docs/internals/model-compression.md). A table holds the inner products of the input's subvectors with all codewords, and
// each output sums the entries that its codes name. Constant once it is made.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "core/base/result.h"
#include "core/base/units.h"

namespace tideline::lookup {

struct LayerSpec {
  std::int64_t subspaces = 0;
  std::int64_t dimension = 0;                 // inputs of each subspace
  std::int64_t bits = 0;                      // of a code
  std::vector<float> scale = {}, shift = {};  // of each output
};

// The layer's memory. kInvalidArgument if the sizes are out of range or disagree.
Result<Bytes> check_layer(const LayerSpec& spec, std::size_t code_bytes, std::size_t codebook_values);

class LookupLayer {
 public:
  // `codes`: [output][subspace], packed from the lowest bit. `codebooks`: float16 [subspace][codeword][dimension]. Errors as
  // above.
  static Result<LookupLayer> make(LayerSpec spec, std::span<const std::uint8_t> codes, std::span<const std::uint16_t> codebooks);

  std::size_t inputs() const { return static_cast<std::size_t>(spec_.subspaces * spec_.dimension); }
  std::size_t outputs() const { return spec_.scale.size(); }
  std::size_t table_size() const;
  // Groups of outputs, which may be summed on different threads.
  std::size_t groups() const;

  // For one row of the input and of the output.
  void fill_table(const float* input, float* table) const;
  void sum_group(std::size_t group, const float* table, float* output) const;

 private:
  LookupLayer() = default;

  LayerSpec spec_;
  std::vector<float> codebooks_;      // [input][codeword]
  std::vector<std::uint32_t> words_;  // [group][word][output]; a word has the codes of consecutive subspaces
};

}  // namespace tideline::lookup
