// Exits by which requests leave when their answer is sure enough, as a loaded model has them.
#pragma once

#include "models/load/load.h"
#include "models/model/graph.h"

namespace tideline {

// Of an exit and its chain: what it is judged by is found in the graph. kInvalidArgument when it makes no scores of classes, or
// none that have the rule's measure. REQUIRES: gate.output is an output of the graph.
Result<LoadedGate> load_gate(const Graph& graph, const ExitGate& gate, Chain chain);

}  // namespace tideline
