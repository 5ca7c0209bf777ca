// A worker's part of `--new-head --cluster`: a linear classifier on the features of its own images.
//
// The model's parameters are the weights [classes, features] and the biases. Its buffers, which training leaves as they are, are
// the features' means and their scale (Standardiser).
#pragma once

#include <memory>
#include <string>

#include "core/base/cancel.h"
#include "train/job/job.h"
#include "train/strategy/learner.h"

namespace tideline::train {

// `trunk`: Trunk::onnx. `data`: images:FOLDER. REQUIRES: job.new_head.
Result<std::unique_ptr<Learner>> make_head_learner(const Job& job, const std::string& trunk, const std::string& data,
                                                   const CancelToken& cancel);

}  // namespace tideline::train
