// Which blocks to measure of a model that does not fit into memory (docs/internals/large-models.md). Pure.
#pragma once

#include <vector>

#include "planning/measure/bench.h"

namespace tideline {

// A block's weights once they are loaded: in a large model, float16 counts as float32.
Bytes weight_bytes_on_cpu(const Graph& graph, const Block& block);

// What a node needs for a block beside its weights: its activations, and for a large model also the process itself and the second
// copy of a matrix while the engine packs it.
Bytes working_bytes(const Graph& graph, const Block& block);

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
