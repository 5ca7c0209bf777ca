// The alarms among a site's kept readings, their incidents and their periods (docs/reference/alarms.md#accepted-periods).
// Stateless.
#pragma once

#include <string>
#include <vector>

#include "core/base/result.h"
#include "core/series/kept_readings.h"

namespace tideline::accepted {

// The readings of one alarm.
struct Period {
  std::string task;
  std::vector<std::string> fields;
  series::KeptBatch batch;

  std::string subject() const { return batch.sensor.empty() ? task : task + "/" + batch.sensor; }
  std::string name() const;
  std::string file() const { return series::accepted_file(task, batch.sensor, batch.alarm_ms); }
  // The start may be shortened, as to its day.
  bool is_named(const std::string& word) const {
    return word == subject() || (word.size() > subject().size() && name().starts_with(word));
  }
};

struct KeptAlarm : Period {
  std::size_t incident = 0;    // equal for the alarms of one
  bool has_start = false;      // the quota has left the readings before it
  std::int64_t during_ms = 0;  // the alarm that stood when it began; 0: none
};

// The oldest first, without their readings.
std::vector<KeptAlarm> kept_alarms(const std::string& site, const std::string& task, const std::vector<std::string>& fields);
// Each gets the window that raised it, and no readings of a newer alarm or of the window that raised that one. REQUIRES: at least
// one, all of the same sensor.
void read_periods(const std::string& site, std::size_t window, std::vector<KeptAlarm>& alarms);

}  // namespace tideline::accepted
