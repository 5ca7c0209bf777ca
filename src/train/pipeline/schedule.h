// In which order each stage of a training pipeline computes its micro-batches. docs/internals/distributed-training.md. Pure
// functions.
//
// K stages in a row hold consecutive segments of a network. A forward needs the same micro-batch's forward at the stage before,
// a backward needs its backward at the stage behind and its own forward. Stages and micro-batches count from 0.
//
//   GPipe (Huang et al. 2019, figure 2c): all M forwards, then all M backwards from the last micro-batch to the first, then
//   one update. Stages idle (K - 1) / (M + K - 1) of the time when all are equally slow; each holds M micro-batches.
//
//   1F1B (PipeDream, Harlap et al. 2018; Narayanan et al. 2019): stage s starts with K - s forwards, then does one backward and
//   one forward in turn; each backward is followed by an update of this stage. It holds at most K - s micro-batches, so as many
//   stashed versions of its weights, and the gradient of a micro-batch is of weights that lack the last K - 1 - s updates.
//
// Example, K = 2, M = 3:  gpipe   0: F0 F1 F2 B2 B1 B0     1: F0 F1 F2 B2 B1 B0
//                         1F1B    0: F0 F1 B0 F2 B1 B2     1: F0 B0 F1 B1 F2 B2
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "core/base/result.h"

namespace tideline::train {

enum class StepKind : std::uint8_t { kForward, kBackward };

struct StageStep {
  StepKind kind = StepKind::kForward;
  std::uint32_t micro_batch = 0;
  bool operator==(const StageStep&) const = default;
};

// Stages of which some have several members, which take its micro-batches in turn (1F1B-RR of the papers): micro-batch b of a
// stage with r replicas is that of replica b mod r. Members count stage by stage.
struct ReplicatedStages {
  std::vector<std::uint32_t> replicas;  // of each stage, 1 or more

  std::size_t stages() const { return replicas.size(); }
  std::size_t members() const { return first_of(stages()); }
  std::size_t first_of(std::size_t stage) const;   // its first member
  std::size_t stage_of(std::size_t member) const;  // REQUIRES: member < members()
  std::size_t member_of(std::size_t stage, std::uint32_t micro_batch) const {
    return first_of(stage) + micro_batch % replicas[stage];
  }
  // Forwards that each member of a stage does before its first backward: ceil(members from this stage on / its replicas).
  std::uint32_t ahead(std::size_t stage) const;
  bool operator==(const ReplicatedStages&) const = default;
};

// What one stage does, in order: 2 M steps. The same at every stage.
std::vector<StageStep> gpipe_steps(std::uint32_t micro_batches);

// REQUIRES: stage < stages.
std::vector<StageStep> one_forward_one_backward_steps(std::uint32_t stages, std::uint32_t stage, std::uint32_t micro_batches);

// The same of a member that starts with `ahead` forwards; micro-batches count those that it has itself.
std::vector<StageStep> one_forward_one_backward_steps(std::uint32_t ahead, std::uint32_t micro_batches);

// How many updates of this stage its weights have seen when the forward of `micro_batch` starts under 1F1B; its backward uses the
// same, stashed. micro_batch - (K - 1 - s), at least 0. REQUIRES: stage < stages.
std::uint32_t stashed_version(std::uint32_t stages, std::uint32_t stage, std::uint32_t micro_batch);

}  // namespace tideline::train
