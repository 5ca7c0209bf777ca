#include "models/engine/lookup/lookup_layer.h"

#include <algorithm>
#include <array>
#include <utility>

#include "core/tensor/half.h"

#if defined(__x86_64__)
#include <immintrin.h>
#endif

namespace tideline::lookup {
namespace {

constexpr std::size_t kLanes = 8;
// Four independent sums hide the latency of an addition.
constexpr std::size_t kVectors = 4;
constexpr std::size_t kGroupSize = kVectors * kLanes;
// Keeps all products of sizes within 64 bits.
constexpr std::int64_t kSizeMax = 1 << 24;

using Sums = std::array<float, kGroupSize>;

struct Layout {
  explicit Layout(const LayerSpec& spec)
      : bits(spec.bits),
        subspaces(spec.subspaces),
        per_word(32 / bits),
        words((subspaces + per_word - 1) / per_word),
        groups((spec.scale.size() + kGroupSize - 1) / kGroupSize),
        codewords(std::size_t{1} << bits),
        stride(std::max(codewords, kLanes)) {}

  std::size_t bits, subspaces, per_word, words, groups, codewords;
  std::size_t stride;  // of the table. Fewer codewords than lanes are repeated, so that the next code's bits need no mask
};

Sums sum_portably(const Layout& layout, const std::uint32_t* words, const float* table) {
  Sums sums{};
  for (std::size_t word = 0; word < layout.words; ++word, words += kGroupSize)
    for (std::size_t code = 0; code < layout.per_word; ++code, table += layout.stride)
      for (std::size_t i = 0; i < kGroupSize; ++i) sums[i] += table[(words[i] >> (code * layout.bits)) & (layout.codewords - 1)];
  return sums;
}

#if defined(__x86_64__)
// Up to 16 entries fit into two registers, so a lookup is a permutation. It adds in the same order as the portable kernel.
template <int Bits>
__attribute__((target("avx2"))) Sums sum_avx2(const Layout& layout, const std::uint32_t* words, const float* table) {
  __m256 sums[kVectors] = {};
  for (std::size_t word = 0; word < layout.words; ++word) {
    __m256i codes[kVectors];
    for (std::size_t v = 0; v < kVectors; ++v, words += kLanes)
      codes[v] = _mm256_loadu_si256(reinterpret_cast<const __m256i*>(words));
    for (int code = 0; code < 32 / Bits; ++code, table += layout.stride)
      for (std::size_t v = 0; v < kVectors; ++v) {
        __m256 entries = _mm256_permutevar8x32_ps(_mm256_loadu_ps(table), codes[v]);
        if constexpr (Bits == 4)
          entries = _mm256_blendv_ps(entries, _mm256_permutevar8x32_ps(_mm256_loadu_ps(table + kLanes), codes[v]),
                                     _mm256_castsi256_ps(_mm256_slli_epi32(codes[v], 28)));
        sums[v] = _mm256_add_ps(sums[v], entries);
        codes[v] = _mm256_srli_epi32(codes[v], Bits);
      }
  }
  Sums result;
  for (std::size_t v = 0; v < kVectors; ++v) _mm256_storeu_ps(&result[v * kLanes], sums[v]);
  return result;
}
#endif

Sums sum_entries(const Layout& layout, const std::uint32_t* words, const float* table) {
#if defined(__x86_64__)
  constexpr std::array kKernels{&sum_avx2<1>, &sum_avx2<2>, &sum_avx2<3>, &sum_avx2<4>};
  if (layout.bits <= kKernels.size() && __builtin_cpu_supports("avx2")) return kKernels[layout.bits - 1](layout, words, table);
#endif
  return sum_portably(layout, words, table);
}

}  // namespace

Result<Bytes> check_layer(const LayerSpec& spec, std::size_t code_bytes, std::size_t codebook_values) {
  const auto [least, most] = std::minmax<std::int64_t>({spec.subspaces, spec.dimension, spec.bits, std::ssize(spec.scale)});
  if (least < 1 || most > kSizeMax || spec.bits > 8)
    return Error{ErrorCode::kInvalidArgument, "lookup layer: a size is out of range"};
  const Layout layout(spec);
  const Bytes inputs = spec.subspaces * spec.dimension, outputs = spec.scale.size();
  if (spec.shift.size() != outputs || codebook_values != inputs * layout.codewords ||
      code_bytes < (outputs * layout.subspaces * layout.bits + 7) / 8)
    return Error{ErrorCode::kInvalidArgument, "lookup layer: its codes, codebooks and bias do not match its shape"};
  return sizeof(float) * (layout.groups * layout.words * kGroupSize + inputs * layout.stride + 2 * outputs);
}

Result<LookupLayer> LookupLayer::make(LayerSpec spec, std::span<const std::uint8_t> codes,
                                      std::span<const std::uint16_t> codebooks) {
  if (const auto memory = check_layer(spec, codes.size(), codebooks.size()); !memory) return memory.error();
  const Layout layout(spec);
  const auto dimension = static_cast<std::size_t>(spec.dimension);
  LookupLayer layer;
  layer.spec_ = std::move(spec);
  layer.codebooks_.reserve(layer.inputs() * layout.stride);
  for (std::size_t input = 0; input < layer.inputs(); ++input)
    for (std::size_t k = 0; k < layout.stride; ++k) {
      const std::size_t codeword = input / dimension * layout.codewords + k % layout.codewords;
      layer.codebooks_.push_back(float_from_float16(codebooks[codeword * dimension + input % dimension]));
    }
  layer.words_.resize(layout.groups * layout.words * kGroupSize);
  std::uint64_t pending = 0;
  std::size_t filled = 0, next = 0;
  for (std::size_t output = 0; output < layer.outputs(); ++output)
    for (std::size_t word = 0; word < layout.words; ++word) {
      const std::size_t bits = std::min(layout.per_word, layout.subspaces - word * layout.per_word) * layout.bits;
      for (; filled < bits; filled += 8) pending |= std::uint64_t{codes[next++]} << filled;
      layer.words_[(output / kGroupSize * layout.words + word) * kGroupSize + output % kGroupSize] =
          static_cast<std::uint32_t>(pending & ((std::uint64_t{1} << bits) - 1));
      pending >>= bits;
      filled -= bits;
    }
  return layer;
}

std::size_t LookupLayer::table_size() const {
  const Layout layout(spec_);
  return layout.words * layout.per_word * layout.stride;
}

std::size_t LookupLayer::groups() const { return Layout(spec_).groups; }

void LookupLayer::fill_table(const float* input, float* table) const {
  const Layout layout(spec_);
  // The subspaces that fill up the last word stay at zero.
  std::fill_n(table, table_size(), 0.0F);
  const float* codewords = codebooks_.data();
  for (std::size_t subspace = 0; subspace < layout.subspaces; ++subspace, table += layout.stride)
    for (std::int64_t i = 0; i < spec_.dimension; ++i, codewords += layout.stride) {
      const float value = *input++;
      for (std::size_t k = 0; k < layout.stride; ++k) table[k] += value * codewords[k];
    }
}

void LookupLayer::sum_group(std::size_t group, const float* table, float* output) const {
  const Layout layout(spec_);
  const std::size_t first = group * kGroupSize;
  const Sums sums = sum_entries(layout, &words_[first * layout.words], table);
  for (std::size_t i = first; i < std::min(first + kGroupSize, outputs()); ++i)
    output[i] = sums[i - first] * spec_.scale[i] + spec_.shift[i];
}

}  // namespace tideline::lookup
