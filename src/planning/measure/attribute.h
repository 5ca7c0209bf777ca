// Which blocks the engine's kernels belong to. The optimiser fuses ops, changes memory layouts and makes up tensors; what is left
// of the original graph are the names of tensors.
#pragma once

#include <vector>

#include "core/base/units.h"
#include "models/engine/engine.h"
#include "models/model/chain.h"

namespace tideline {

struct KernelShares {
  std::vector<Millis> blocks;            // 0 for steps, which have no kernels
  std::vector<std::vector<double>> ops;  // [block]: as BlockProfile::op_shares has them
};

// The time of each block of the chain in the profiled run, and how it divides among the block's ops. The time of a kernel that
// covers several ops is divided by their FLOPs. Kernels that can be traced to no op go to the block of the kernel before them.
// Pure.
KernelShares attribute_kernels(const Graph& graph, const Chain& chain, const std::vector<KernelTime>& kernels);

}  // namespace tideline
