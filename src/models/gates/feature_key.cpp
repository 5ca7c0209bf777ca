#include "models/gates/feature_key.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstring>
#include <limits>
#include <numbers>
#include <string_view>
#include <utility>

#include "core/base/hash.h"
#include "core/tensor/half.h"

namespace tideline {
namespace {

constexpr std::size_t kBuckets = kFeatureKeyBits;
// Masks and marks of missing values, such as -1e9 or -99, are at least this large, and this many times as large as the rest.
constexpr double kMaskMin = 99;
constexpr double kMaskRatioMin = 16;

template <class Element, class Use>
void each_element(std::span<const std::byte> bytes, Use use) {
  for (std::size_t at = 0; at + sizeof(Element) <= bytes.size(); at += sizeof(Element)) {
    Element element{};
    std::memcpy(&element, bytes.data() + at, sizeof(element));
    use(element);
  }
}

template <class Use>
void each_number(const TensorView& tensor, Use use) {
  const auto widened = [&](auto element) { use(static_cast<double>(element)); };
  switch (tensor.spec->dtype) {
    case DType::kFloat32: return each_element<float>(tensor.bytes, widened);
    case DType::kFloat64: return each_element<double>(tensor.bytes, widened);
    case DType::kInt8: return each_element<std::int8_t>(tensor.bytes, widened);
    case DType::kInt32: return each_element<std::int32_t>(tensor.bytes, widened);
    case DType::kInt64: return each_element<std::int64_t>(tensor.bytes, widened);
    case DType::kFloat16:
      return each_element<std::uint16_t>(tensor.bytes, [&](std::uint16_t bits) { widened(float_from_float16(bits)); });
    default: return each_element<std::uint8_t>(tensor.bytes, widened);
  }
}

// Whether the largest numbers stand so far apart from all others that they alone would make the key.
bool has_mask(std::span<const TensorView> features, double largest) {
  if (largest < kMaskMin) return false;
  double rest = -1;
  const auto add = [&](double value) {
    if (std::abs(value) < largest / 2) rest = std::max(rest, std::abs(value));
  };
  for (const TensorView& tensor : features) each_number(tensor, add);
  return rest >= 0 && rest * kMaskRatioMin < largest;
}

// SplitMix64 (Steele, Lea and Flood 2014).
std::uint64_t scatter(std::uint64_t number) {
  number += 0x9e3779b97f4a7c15U;
  number = (number ^ (number >> 30U)) * 0xbf58476d1ce4e5b9U;
  number = (number ^ (number >> 27U)) * 0x94d049bb133111ebU;
  return number ^ (number >> 31U);
}

void hadamard(std::array<double, kBuckets>& values) {
  for (std::size_t half = 1; half < kBuckets; half *= 2)
    for (std::size_t from = 0; from < kBuckets; from += 2 * half)
      for (std::size_t i = from; i < from + half; ++i) {
        const double a = values[i];
        const double b = values[i + half];
        values[i] = a + b;
        values[i + half] = a - b;
      }
}

[[gnu::always_inline]] inline std::uint32_t differing_bits(const FeatureKey& a, const FeatureKey& b) {
  int bits = 0;
  for (std::size_t i = 0; i < a.bits.size(); ++i) bits += std::popcount(a.bits[i] ^ b.bits[i]);
  return static_cast<std::uint32_t>(bits);
}

#if defined(__x86_64__)
// The baseline of x86-64 has no such instruction, and a scan of a cache takes several times as long without it.
__attribute__((target("popcnt"))) std::uint32_t differing_bits_popcnt(const FeatureKey& a, const FeatureKey& b) {
  return differing_bits(a, b);
}
#endif

std::uint32_t magnitude_bits(const FeatureKey& a, const FeatureKey& b) {
  const double level = double{a.mean} - b.mean, spread = double{a.deviation} - b.deviation;
  if (level == 0 && spread == 0) return 0;
  const double share = std::sqrt(level * level + spread * spread) / std::min(a.deviation, b.deviation);
  return share < std::numbers::pi ? static_cast<std::uint32_t>(share * (kFeatureKeyBits / std::numbers::pi)) + 1
                                  : kFeatureKeyBits;
}

// Keys must equal themselves, also of features that are no numbers.
float finite_float(double value) { return std::abs(value) <= std::numeric_limits<float>::max() ? static_cast<float>(value) : 0; }

}  // namespace

std::uint32_t distance(const FeatureKey& a, const FeatureKey& b) {
#if defined(__x86_64__)
  if (__builtin_cpu_supports("popcnt")) return std::max(differing_bits_popcnt(a, b), magnitude_bits(a, b));
#endif
  return std::max(differing_bits(a, b), magnitude_bits(a, b));
}

FeatureKey exact_key(std::span<const TensorView> features) {
  Sha256Stream hash;
  const auto add = [&](const void* data, std::size_t size) { hash.update({static_cast<const char*>(data), size}); };
  for (const TensorView& tensor : features) {
    const std::array<std::uint64_t, 2> head{static_cast<std::uint64_t>(tensor.spec->dtype), tensor.spec->shape.size()};
    add(head.data(), sizeof(head));
    add(tensor.spec->shape.data(), tensor.spec->shape.size() * sizeof(std::int64_t));
    add(tensor.bytes.data(), tensor.bytes.size());
  }
  return {.bits = std::bit_cast<decltype(FeatureKey::bits)>(hash.finish().bytes)};
}

FeatureKey similar_key(std::span<const TensorView> features) {
  double sum = 0, largest = 0;
  std::uint64_t count = 0;
  const auto add = [&](double value) {
    sum += value;
    largest = std::max(largest, std::abs(value));
    ++count;
  };
  for (const TensorView& tensor : features) each_number(tensor, add);
  // One NaN, infinity or other mask would give all features the same key.
  if (!std::isfinite(sum) || has_mask(features, largest)) return exact_key(features);
  const double mean = count == 0 ? 0 : sum / static_cast<double>(count);
  std::array<double, kBuckets> buckets{};
  std::uint64_t at = 0;
  double squares = 0;
  const auto drop = [&](double value) {
    const std::uint64_t place = scatter(at++);
    buckets[place % kBuckets] += (place & kBuckets) != 0 ? value - mean : mean - value;
    squares += (value - mean) * (value - mean);
  };
  for (const TensorView& tensor : features) each_number(tensor, drop);
  hadamard(buckets);
  FeatureKey key{.mean = finite_float(mean), .deviation = finite_float(std::sqrt(squares / static_cast<double>(count)))};
  for (std::uint32_t i = 0; i < kFeatureKeyBits; ++i) key.bits[i / 64] |= std::uint64_t{buckets[i] > 0 ? 1U : 0U} << (i % 64);
  return key;
}

}  // namespace tideline
