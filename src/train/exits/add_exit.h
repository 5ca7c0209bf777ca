// Gives a trained classifier one more exit: a head (train/exits/head.h) at one of its cuts, trained by a job like any other.
//
// With the trunk frozen the job's data go through it once, and the head is trained alone on what comes out there: an epoch costs
// as little as the head, and no weight of the model changes. Jointly the whole model is trained by BranchyNet's loss.
//
//   TIDELINE_TRY(const AddedExit exit, add_exit({.job = job, .cut = "conv2.pool", .out = "with-exit"}, {.train = run_job}));
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "models/evaluate/evaluate.h"
#include "train/exits/frozen_trunk.h"
#include "train/files/own_config.h"
#include "train/job/job.h"

namespace tideline::train {

struct AddExitRequest {
  Job job;                      // what it is trained by; its model gets the exit, its test data say how well the exits answer
  std::string cut;              // the name of the block or tensor that it stands behind, or a number, as `run --cuts` has them
  std::optional<double> joint;  // the weight of the exit's loss beside the whole model's, which is trained too; none: frozen
  std::string out;              // a folder for model.onnx and model.yaml
  OwnConfig own = {};
};

struct AddExitControl {
  RunJob train;
  EvaluateControl evaluate;
  Note note;
};

struct AddedExit {
  std::string model;    // the ONNX file
  std::string config;   // its model.yaml
  std::string exit;     // the new output
  std::string block;    // that it stands behind
  double accuracy = 0;  // of the whole model, on the test data
  double accuracy_before = 0;
  std::vector<ExitSection> exits;  // all that the model has now
};

// kInvalidArgument naming the cuts that there are, and for a job without test data; kUnsupported for cuts that no head fits.
Result<AddedExit> add_exit(const AddExitRequest& request, const AddExitControl& control);

}  // namespace tideline::train
