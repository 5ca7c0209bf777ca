// Carries the blocks of a chain over to the same model with more open sizes (docs/internals/cuts.md#open-sizes). Pure.
#pragma once

#include "models/model/chain.h"

namespace tideline {

// Where sizes are fixed, the ops that compute with them are constants and belong to no block. This adds them to the blocks of
// `fixed`, and their results to its cuts. Block numbers, names, costs and hashes stay, so its plans and profiles still apply.
// REQUIRES: `open` is probed, and has the ops and tensors of the graph that `fixed` was made of.
// kUnsupported if a size would bypass the noise, or a value cannot be sent.
Result<Chain> open_chain(const Graph& open, Chain fixed);

}  // namespace tideline
