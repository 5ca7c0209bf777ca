// The alarms among a site's kept readings, their incidents and their periods (docs/guides/sensors.md#accept-a-false-alarm).
// Stateless.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "core/series/kept_readings.h"

namespace tideline::accepted {

struct AlarmId {
  std::string task, sensor;
  std::int64_t start_ms = 0;

  std::string subject() const { return sensor.empty() ? task : task + "/" + sensor; }
  std::string name() const;
  // The start may be left out, or shortened, as to its day.
  bool is_named(const std::string& word) const {
    return word == subject() || (word.size() > subject().size() && name().starts_with(word));
  }
  auto operator<=>(const AlarmId&) const = default;
};

struct KeptAlarm : AlarmId {
  // Positions in the list: the first alarm of its incident, and the first since its sensor was last without any.
  std::size_t incident = 0, run = 0;
};

// The oldest first. A new incident begins after the `accepted` ones.
std::vector<KeptAlarm> kept_alarms(const std::string& site, const std::string& task, const std::vector<std::string>& fields,
                                   const std::set<AlarmId>& accepted);
// The readings of these alarms, each with the window that raised it. Those of another alarm, and of the window that raised that
// one, are left out. REQUIRES: at least one, all of the same sensor.
std::vector<series::KeptBatch> read_period(const std::string& site, const std::vector<std::string>& fields, std::size_t window,
                                           const std::set<AlarmId>& alarms);

}  // namespace tideline::accepted
