#include "train/pipeline/schedule.h"

#include <algorithm>
#include <numeric>
#include <vector>

namespace tideline::train {

std::vector<StageStep> gpipe_steps(std::uint32_t micro_batches) {
  std::vector<StageStep> steps;
  for (std::uint32_t m = 0; m < micro_batches; ++m) steps.push_back({StepKind::kForward, m});
  for (std::uint32_t m = micro_batches; m > 0; --m) steps.push_back({StepKind::kBackward, m - 1});
  return steps;
}

std::size_t ReplicatedStages::first_of(std::size_t stage) const {
  return std::accumulate(replicas.begin(), replicas.begin() + static_cast<std::ptrdiff_t>(stage), std::size_t{0});
}

std::size_t ReplicatedStages::stage_of(std::size_t member) const {
  std::size_t stage = 0;
  for (std::size_t behind = replicas[0]; member >= behind; behind += replicas[stage]) ++stage;
  return stage;
}

std::uint32_t ReplicatedStages::ahead(std::size_t stage) const {
  return static_cast<std::uint32_t>((members() - first_of(stage) + replicas[stage] - 1) / replicas[stage]);
}

std::vector<StageStep> one_forward_one_backward_steps(std::uint32_t stages, std::uint32_t stage, std::uint32_t micro_batches) {
  return one_forward_one_backward_steps(stages - stage, micro_batches);
}

std::vector<StageStep> one_forward_one_backward_steps(std::uint32_t ahead, std::uint32_t micro_batches) {
  ahead = std::min(ahead, micro_batches);
  std::vector<StageStep> steps;
  for (std::uint32_t m = 0; m < ahead; ++m) steps.push_back({StepKind::kForward, m});
  for (std::uint32_t m = 0; m < micro_batches; ++m) {
    steps.push_back({StepKind::kBackward, m});
    if (m + ahead < micro_batches) steps.push_back({StepKind::kForward, m + ahead});
  }
  return steps;
}

std::uint32_t stashed_version(std::uint32_t stages, std::uint32_t stage, std::uint32_t micro_batch) {
  const std::uint32_t delay = stages - 1 - stage;
  return micro_batch > delay ? micro_batch - delay : 0;
}

}  // namespace tideline::train
