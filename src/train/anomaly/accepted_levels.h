// Makes the levels of accepted periods normal to an anomaly model, and keeps its other limits
// (docs/internals/anomaly-model.md#accepted-periods). Pure.
#pragma once

#include <cstddef>
#include <vector>

#include "models/output/reason_output.h"
#include "train/anomaly/anomaly_model.h"

namespace tideline::train {

// What has become normal.
struct AcceptedChange {
  std::size_t field = 0;
  ReasonCheck check = ReasonCheck::kLevel;  // or kRelation, kVariation or kStuck
  double low = 0, high = 0;                 // of kLevel: the readings, in the field's own unit
};

// Afterwards no window of a period scores above `threshold`. `model` was fitted to `recording`. The changes are in the order of
// the fields. REQUIRES: a threshold in (0, 1]; each period has a reading, and is of one sensor.
std::vector<AcceptedChange> accept_levels(AnomalyModel& model, const FieldColumns& recording,
                                          const std::vector<FieldColumns>& periods, double threshold = kAnomalyThreshold);

}  // namespace tideline::train
