// Which worker has which blocks: stated cuts, or the least period by measured times (train/pipeline/partition.h); of pipedream
// several workers may have the same. When workers
// are missing their blocks go to others. Pure.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "core/base/result.h"
#include "train/job/job.h"
#include "train/pipeline/schedule.h"
#include "train/strategy/blocks.h"

namespace tideline::train {

// What was measured once, before the first round.
struct StageTimes {
  std::vector<double> seconds;   // of each block for a micro-batch, forward and backward, where the samples are
  std::vector<double> slowness;  // of each worker, in times of that; 1 where it was not measured
  double bytes_per_s = 0;        // of the slowest link
};

struct StagePlan {
  std::vector<std::uint32_t> workers;        // stage by stage
  std::vector<std::uint32_t> cuts;           // the first block of every stage but the first
  std::vector<std::uint32_t> replicas = {};  // workers of each stage; none: one each
  ReplicatedStages row() const { return {replicas.empty() ? std::vector<std::uint32_t>(cuts.size() + 1, 1) : replicas}; }
  bool operator==(const StagePlan&) const = default;
};

// `first`: whose samples the round takes; `able`: who can be asked, `first` among them, ascending. kInvalidArgument when stated
// cuts are none of the model's, or leave no weights before the first one. `memory`: of each worker, or empty; kInfeasible if the
// stages cannot keep to it.
Result<StagePlan> plan_stages(const Job& job, std::span<const BlockForm> forms, const StageTimes& times, std::uint32_t first,
                              std::span<const std::uint32_t> able, std::span<const Bytes> memory = {});

}  // namespace tideline::train
