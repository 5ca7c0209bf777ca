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
  // For each exact result. The running checks judge the video alone against the budget, so each result of video lets only one
  // exact result pay in, with half of its own income.
  void earn_exact();
  // Pays for the lowest of the first `wanted` levels that it can afford, and returns its quantiser; 0: none.
  std::uint8_t spend(const VideoLevels& levels, std::size_t wanted);

 private:
  void add(double amount);

  double balance_ = 0;
  double income_ = 0;     // of the latest result of video
  double unmatched_ = 0;  // results of video for which no exact one has paid in
};

}  // namespace tideline::dispatch
