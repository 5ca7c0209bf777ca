// When a task's guarantee is at risk. The coordinator uploads further cuts by the same limits by which CutLadder takes them.
#pragma once

#include <chrono>

namespace tideline::dispatch {

// For so long after a miss, or after a slow server has taken this share of a request's slack.
inline constexpr std::chrono::seconds kRiskTime{10};
inline constexpr double kRiskyWait = 0.25;
// Measured over predicted run time.
inline constexpr double kSlowNode = 1.15;

}  // namespace tideline::dispatch
