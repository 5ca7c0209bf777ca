// "This was normal": edits of a site that add a period of alarms to its anomaly model, or take it out again
// (docs/guides/sensors.md#accept-a-false-alarm). An alarm is named TASK[/SENSOR]@START, and its whole incident by a further +.
// Stateless.
#pragma once

#include <cstddef>
#include <set>
#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "control/site/folder_edit.h"
#include "planning/fleet/fleet.h"
#include "train/accept/kept_alarms.h"

namespace tideline::accepted {

// What one acceptance has stored.
struct Period {
  std::string file;               // in the site's folder
  series::KeptReadings kept;      // at least one batch
  std::set<AlarmId> alarms = {};  // those of its batches

  const AlarmId& first() const { return *alarms.begin(); }
  // As in docs/reference/apis.md.
  nlohmann::json json() const;
};

// The oldest first. kInvalidArgument names a damaged file.
Result<std::vector<Period>> accepted_periods(const std::string& site);
// A list of their JSON. A damaged file is listed as {"error": ..}.
nlohmann::json periods_json(const std::string& site);

// Without START, the sensor's latest incident. kNotFound lists those whose readings are kept. A running site must have flushed
// its readings first.
Result<Period> accept_period(site::FolderEdit& edit, const fleet::Fleet& fleet, const std::string& alarm);
// All periods with an alarm that the name matches; an empty one matches every period. kNotFound lists the accepted ones.
Result<std::vector<Period>> withdraw_periods(site::FolderEdit& edit, const fleet::Fleet& fleet, const std::string& alarm);
// After an edit that may have changed models or tasks: fits each model to the periods of its present tasks.
Status apply_periods(site::FolderEdit& edit, const fleet::Fleet& fleet);

}  // namespace tideline::accepted
