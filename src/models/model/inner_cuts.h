// Cuts that are named by what crosses them. For whoever looks for places to cut; with_cuts() of models/model/chain.h makes them.
#pragma once

#include <cstddef>
#include <set>
#include <vector>

#include "core/base/result.h"
#include "models/model/blocks.h"

namespace tideline {

// The graph that ends where the chain does: without the outputs that are exits. REQUIRES: the chain was made from `graph` and has
// no exit.
Graph trunk_of(const Graph& graph, const Chain& chain);
std::vector<OpId> ops_of(const Chain& chain);

// What crosses when those of `ops` have run that `is_before` [op of the graph] says, and the others have not: made or given, no
// constant, and read by one of the others or an output. REQUIRES: whoever is before has all that it reads.
std::vector<TensorId> crossing_tensors(const Graph& graph, const std::vector<OpId>& ops, const std::vector<char>& is_before);

struct CutOrder {
  std::vector<OpId> order;
  std::set<std::size_t> ends;  // how many of the first ops lie before each cut
};

// For with_cuts(): `ops` with as little moved as possible. What lies before a cut is what its tensors depend on: every op is
// alive, so that a chain of readers leads from it to something that crosses. kInvalidArgument when a name is no tensor that an op
// of `ops` makes or the model is given, when something else crosses too, or when of two cuts neither comes first. REQUIRES: `ops`
// in topological order. O(cuts x ops).
Result<CutOrder> order_by(const Graph& graph, const std::vector<OpId>& ops, const InnerCuts& cuts);

}  // namespace tideline
