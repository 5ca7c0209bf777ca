// "This was normal": edits of a site that add the period of an alarm to its anomaly model, or take it out again
// (docs/reference/alarms.md#accepted-periods). Each returns notes for the user. An alarm is named TASK[/SENSOR]@START, and its
// whole incident by a further +.
#pragma once

#include <string>
#include <vector>

#include "control/site/folder_edit.h"
#include "planning/fleet/fleet.h"

namespace tideline::accepted {

using Notes = std::vector<std::string>;

// Without START, the sensor's latest incident. kNotFound lists those whose readings are kept.
Result<Notes> accept_period(site::FolderEdit& edit, const fleet::Fleet& fleet, const std::string& alarm);
// All periods that the name matches; an empty one matches every period. kNotFound lists the accepted ones.
Result<Notes> withdraw_periods(site::FolderEdit& edit, const fleet::Fleet& fleet, const std::string& alarm);
// After an edit that may have replaced models: fits each to the periods of its present tasks.
Result<Notes> apply_periods(site::FolderEdit& edit, const fleet::Fleet& fleet);

}  // namespace tideline::accepted
