// What caches of answers have in common, wherever they are.
#pragma once

#include <cstdint>

namespace tideline {

// Which answer makes room in a cache that is full.
enum class Eviction : std::uint8_t {
  kLru = 0,  // the one that was used least recently
  kLfu = 1,  // ... least often; of equally rare ones the one that was used least recently
};

// Each answer takes its bytes and some 100 more; how many fit into the memory is known when the model is.
inline constexpr std::int64_t kCacheEntriesMax = 1'000'000;

// How long a gate may repeat a result unless `max_age` says otherwise: the longest time for which a change that the gate cannot
// see stays hidden. It costs a still camera one request in ten seconds.
inline constexpr std::uint32_t kMaxAgeDefaultMs = 10'000;
// 30 days: ages travel as 32 bits of milliseconds.
inline constexpr std::uint32_t kMaxAgeLimitMs = 30U * 24 * 3600 * 1000;

// Motion detection by region divides a frame into a grid with this many cells on each side (models/gates/motion.h).
inline constexpr std::uint32_t kMotionGridSide = 64;
// Its defaults; docs/guides/less-work.md has what they detect.
inline constexpr std::uint16_t kMotionCellsDefault = 3;
inline constexpr std::uint8_t kMotionThresholdDefault = 6;

// Of the keys of features (models/gates/feature_key.h).
inline constexpr std::uint32_t kFeatureKeyBits = 256;

}  // namespace tideline
