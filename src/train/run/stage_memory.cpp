#include "train/run/stage_memory.h"

#include "train/strategy/optimiser.h"

namespace tideline::train {

StageMemory::StageMemory(const Job& job, std::span<const BlockForm> forms)
    : moments_(moments_of(job.optimiser)), stashes_(job.strategy.name == "pipedream") {
  for (const BlockForm& form : forms) {
    weights_.push_back(weights_.back() + sizeof(float) * (count_of(form.parameters) + count_of(form.buffers)));
    activations_.push_back(activations_.back() + job.strategy.batch * form.held_bytes);
  }
}

Bytes StageMemory::of(BlockRange range, std::size_t replicas, std::size_t workers) const {
  const bool is_last = range.end + 1 == weights_.size();
  const std::size_t batches = stashes_ && !is_last ? (workers + replicas - 1) / replicas : 1;
  // Weights and moments exist in use, as received, and twice while the message to the coordinator grows. Then the gradients, the
  // stashed versions, and what replicas exchange.
  const std::size_t copies = 4 * (1 + moments_) + 1 + (batches - 1) + 2 * (replicas - 1);
  // One more batch for the gradients of the backward run.
  return copies * (weights_[range.end] - weights_[range.first]) +
         (batches + 1) * (activations_[range.end] - activations_[range.first]);
}

}  // namespace tideline::train
