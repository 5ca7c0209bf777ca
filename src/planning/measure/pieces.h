// Which blocks to measure of a model that does not fit into memory (docs/internals/large-models.md). Pure.
#pragma once

#include <vector>

#include "planning/measure/bench.h"
#include "planning/profile/profile.h"

namespace tideline {

// From these weights on, estimates include the engine's overhead: its graph, float16 as float32, and copies while it packs.
inline constexpr Bytes kMarginFromBytes = 32 << 20;

// Sets what each block of the profile holds once it is loaded, and what it needs for a while. The process is not included.
void estimate_memory(const Graph& graph, const Chain& chain, Profile& profile);

// Whether measuring the whole model would take more than `memory`, or too long. Limits too small for any process are raised.
bool needs_pieces(const Graph& graph, const Chain& chain, Bytes memory);
// Whether these blocks can be measured within `memory`.
bool can_measure(const Graph& graph, const Chain& chain, SegmentRange range, Bytes memory);

struct ProfilePieces {
  std::vector<SegmentRange> ranges;  // of ops, ascending
  // By block: the first one with the same ops and shapes, which is in one of the ranges. A step is its own.
  std::vector<std::uint32_t> original;
};
ProfilePieces profile_pieces(const Graph& graph, const Chain& chain, Bytes memory);

}  // namespace tideline
