// Runs a job's teacher on a worker's samples, in the inference engine.
#pragma once

#include <span>
#include <string>

#include "train/learn/net_learner.h"

namespace tideline::train {

// `teacher`: its file's bytes. kInvalidArgument if a regression's teacher returns another number of values than the student, or
// one that is not finite.
Result<Teaching> teach(const Job& job, const std::string& teacher, NetModel& student, const DataSet& data,
                       std::span<const std::uint32_t> rows);

}  // namespace tideline::train
