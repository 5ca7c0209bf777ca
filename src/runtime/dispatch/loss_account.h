// LossAccount: the loss that a task has saved, and may spend on video of a lower quality (docs/internals/dispatch.md#quality).
// It starts empty and is never overdrawn. A value.
#pragma once

#include <cstddef>
#include <cstdint>

#include "runtime/dispatch/contract.h"

namespace tideline::dispatch {

class LossAccount {
 public:
  // It holds the income of so many results at most, so that a quiet day cannot pay for a bad hour.
  static constexpr double kSavedResultsMax = 200;

  // For each result of that option, at any of its levels.
  void earn(const VideoLevels& levels);
  // Pays for the lowest of the first `wanted` levels that it can afford, and returns its quantiser; 0: none.
  std::uint8_t spend(const VideoLevels& levels, std::size_t wanted);

 private:
  double balance_ = 0;
};

}  // namespace tideline::dispatch
