// StageCache::same_by beyond the first four rules (docs/internals/protocol.md).
#pragma once

#include <cstdint>

namespace tideline::wire {

// The node compares the magnitude of features, and knows the rules for masks, embeddings and text.
inline constexpr std::uint64_t kCapResultTypes = std::uint64_t{1} << 48U;

// The last rule of nodes without and with that capability.
inline constexpr std::uint8_t kFirstRulesMax = 3;
inline constexpr std::uint8_t kRulesMax = 6;
// Set for a feature cache with a distance, so that a node which would ignore the magnitude refuses it.
inline constexpr std::uint8_t kNeedsMagnitude = 128;

constexpr std::uint8_t rule_in(std::uint8_t same_by) { return static_cast<std::uint8_t>(same_by & ~kNeedsMagnitude); }

}  // namespace tideline::wire
