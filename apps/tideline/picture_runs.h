// Pictures one after another through a model that several nodes compute together, held against the whole model where that is
// wanted.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/control.h"
#include "models/load/compare.h"
#include "models/load/load.h"

namespace tideline::app {

struct PictureRuns {
  std::uint32_t requests = 10;
  std::string timeout = "30s";
  bool verify = false;
};

// Calls `run` for each picture, and once before the first, which warms the nodes up and does not count.
using RunPicture = std::function<Result<std::vector<Tensor>>(SteadyTime deadline, const CancelToken& cancel, bool counts)>;
Result<Verification> run_pictures(const PictureRuns& runs, const LoadedModel& loaded, const Control& control,
                                  const RunPicture& run);

// "The answers are those of the whole model, bit for bit."
std::string verdict_of(const Verification& verification);

}  // namespace tideline::app
