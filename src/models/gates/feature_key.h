// Keys of what a network has made of an input so far, by which a cache finds an answer to the same, or to something alike. Pure;
// thread-safe.
//
//   const FeatureKey key = farthest == 0 ? exact_key(features) : similar_key(features);
//   if (distance(key, known) <= farthest) return known_answer;
#pragma once

#include <array>
#include <cstdint>
#include <span>

#include "core/base/cache_rules.h"
#include "core/tensor/tensor.h"

namespace tideline {

struct FeatureKey {
  std::array<std::uint64_t, kFeatureKeyBits / 64> bits{};
  // Of the numbers, which the bits do not show; 0 in an exact key.
  float mean = 0;
  float deviation = 0;
  bool operator==(const FeatureKey&) const = default;
};

// In how many bits two keys differ, or more if their magnitudes do: a change of the mean and the standard deviation by the share
// s of the smaller deviation counts as 256 s / pi bits, as a rotation that moves the features equally far does. At most 256.
std::uint32_t distance(const FeatureKey& a, const FeatureKey& b);

// Equal for the same numbers, in tensors of the same types and shapes; of any others it says nothing.
FeatureKey exact_key(std::span<const TensorView> features);

// Which way each of 256 random directions sees the numbers, from their mean: two keys differ in about 256 acos(r) / pi bits, r
// the correlation of the numbers, whatever their size. (Charikar 2002; the directions are made by a count sketch and a Hadamard
// transform, so that a number costs one addition.) float32, float16, float64, int8, int32 and int64; other elements are read as
// their bytes.
FeatureKey similar_key(std::span<const TensorView> features);

}  // namespace tideline
