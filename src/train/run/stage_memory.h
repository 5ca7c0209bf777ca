// StageMemory: an estimate of what a stage needs beyond the program and the data (docs/internals/distributed-training.md). A
// value.
#pragma once

#include <span>
#include <vector>

#include "core/base/units.h"
#include "train/job/job.h"
#include "train/strategy/blocks.h"

namespace tideline::train {

class StageMemory {
 public:
  StageMemory(const Job& job, std::span<const BlockForm> forms);
  // Of each replica. `workers`: of this stage and all later ones.
  Bytes of(BlockRange range, std::size_t replicas, std::size_t workers) const;

 private:
  std::vector<Bytes> weights_{0}, activations_{0};  // [end]: of the blocks before, for one batch
  std::size_t moments_;
  bool stashes_;
};

}  // namespace tideline::train
