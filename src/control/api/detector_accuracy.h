// Runs a detector on a folder of labelled images (docs/formats/job.md#boxes).
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "control/api/caller.h"
#include "models/evaluate/box_accuracy.h"
#include "models/load/load.h"

namespace tideline {

struct DetectorAccuracy {
  std::size_t images = 0;
  std::vector<std::string> labels = {};
  std::vector<train::BoxAccuracy::OfClass> classes = {};
  double map50 = 0, map = 0;  // means over the classes with labelled boxes
};

// `model.input` is the folder. Gates are not applied. kInvalidArgument for a model without boxes, or a folder without labels.
Result<DetectorAccuracy> measure_detector(const ModelArguments& model, const TaskCaller& caller);

}  // namespace tideline
