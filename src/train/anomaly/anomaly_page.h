// What a closed-form anomaly model has learned, as a table and as a page. Pure; thread-safe.
#pragma once

#include <string>
#include <vector>

#include "core/report/page.h"
#include "train/anomaly/anomaly_model.h"

namespace tideline::train {

struct FieldSummary {
  double low = 0, high = 0;         // the normal range of its average, in its own unit
  std::vector<std::string> checks;  // names of kReasonCheckNames, and "modes"
  bool is_slow = false;
};
FieldSummary summarise_field(const AnomalyModel& model, std::size_t field);

struct AnomalyPage {
  std::string title;
  std::string lead;
  std::vector<std::string> notes;
  std::vector<std::string> fields;
  std::vector<std::string> sensors;  // by Stretch::sensor
  double interval_ms = 0;            // 0: unknown
  double threshold = kAnomalyThreshold;
};
// The recording's scores with the threshold, and each field with its normal range.
report::Page anomaly_page(const AnomalyPage& about, const AnomalyModel& model, const FieldColumns& recording);

}  // namespace tideline::train
