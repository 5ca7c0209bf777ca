// How well a group answers when some of its devices are dead: each exit, and each device alone, on labelled samples, computed by
// the engine that serves them.
//
//   TIDELINE_TRY(const auto rows, accuracy_without(model, data, {.mean = 0.286F, .std = 0.353F}, control));
//   rows[2].exits[0].mean;                          // of the first exit, over all choices of two dead devices
#pragma once

#include <cstdint>
#include <vector>

#include "core/base/control.h"
#include "models/data/data_set.h"
#include "models/evaluate/evaluate.h"
#include "runtime/multiview/group_model.h"

namespace tideline {

// Over the choices of dead devices.
struct Accuracies {
  double mean = 0;
  double worst = 1;
};

struct AbsentRow {
  std::size_t dead = 0;
  std::size_t choices = 0;        // of dead devices that were tried
  Accuracies alone;               // the best living device by itself
  std::vector<Accuracies> exits;  // as GroupModel::exits, each answering everything
  Accuracies gated;               // where each sample leaves at the first exit that is sure
  std::vector<double> left;       // the share that leaves at each exit then
};

// One row for each number of dead devices, from none on; at most kChoicesMax choices of each, drawn with a fixed seed where there
// are more. Samples are of the shape of the file's input, whose only one it is.
inline constexpr std::size_t kChoicesMax = 20;
Result<std::vector<AbsentRow>> accuracy_without(const GroupModel& model, const train::DataSet& data,
                                                const train::EvaluateOptions& options, const Control& control);

}  // namespace tideline
