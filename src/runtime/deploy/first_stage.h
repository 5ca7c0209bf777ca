// FirstStage: a quicker form of a task's model, which runs in this process in front of exact routes. As a filter model does, it
// answers an input or passes it on (docs/internals/cascade.md). The task's LossCheck holds it, and decides which. Thread-safe.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "models/engine/devices.h"
#include "models/load/class_scores.h"
#include "models/load/load.h"
#include "planning/choose/lossy_options.h"
#include "runtime/executors/executor.h"

namespace tideline {

class LossCheck;

struct FirstStage {
  FirstStageOption option;
  std::shared_ptr<Executor> model;
  double passed_max = 0;               // as for budget::DoubtThreshold
  std::optional<LogitReader> results;  // of the routes

  // `loaded` is the option's file, or the original if it has none; it need not outlive the stage.
  static Result<std::shared_ptr<const FirstStage>> open(const FirstStageOption& option, const LoadedModel& loaded,
                                                        EngineChoice engine, double passed_max, const CancelToken& cancel);
};

enum class FirstStagePlace : std::uint8_t {
  kNowhere,
  kBeforeRoutes,  // The task was planned for it, so all its routes are exact.
  kOnSource,      // inside each exact route that stays on the source, where a fleet's dispatcher bounds its load
};

// `routes` behind the check's present first stage, if it has one. That stage's results name its option as their variant, and
// `source` as their node.
std::shared_ptr<Executor> behind_first_stage(std::shared_ptr<Executor> routes, std::shared_ptr<LossCheck> check,
                                             std::string source);

}  // namespace tideline
