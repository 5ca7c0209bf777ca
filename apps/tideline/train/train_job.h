// Runs a training job as a step of another command, in a tideline-train process that reports its own progress and errors.
#pragma once

#include <string>

#include "command.h"
#include "train/job/job.h"

namespace tideline::app {

// The trained model's bytes. `folder`: for the job's files; `what` is trained, for errors.
Result<std::string> train_job(const Context& context, const std::string& program, const train::Job& job,
                              const std::string& folder, std::string_view what);

}  // namespace tideline::app
