// The `hours` of a sink: the parts of each day, in local time, in which it gets events. Values; thread-safe.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "core/base/yaml.h"

namespace tideline::answers {

// In minutes since midnight, without its end. An end below the begin is on the next day.
struct DailyPeriod {
  int begin = 0;
  int end = 0;
  bool operator==(const DailyPeriod&) const = default;
};

// "22:00-06:00", or a list of such periods. Empty for an absent key.
Result<std::vector<DailyPeriod>> read_hours(const YamlNode& node);
// The inverse: a text for each period.
std::vector<std::string> hours_texts(const std::vector<DailyPeriod>& hours);

// What a clock in this process's time zone (TZ, or else /etc/localtime) shows at `ms` since 1970, in minutes since midnight.
int local_minute(std::int64_t ms);
// "06:05".
std::string minute_text(int minute);

// Whether that clock is within one of the periods. Without periods it always is.
bool is_within(const std::vector<DailyPeriod>& hours, std::int64_t ms);

}  // namespace tideline::answers
