// The stored name of an alarm: its kind, value and field. Pure.
#pragma once

#include <algorithm>

#include <fmt/format.h>

#include "runtime/sinks/alarm.h"

namespace tideline::answers {

// The name of a value has no space.
inline std::string alarm_key(const Alarm& alarm) {
  return fmt::format("{} {} {}", kAlarmKindNames.at(static_cast<std::size_t>(alarm.kind)), alarm.value, alarm.field);
}

inline Alarm alarm_of_key(std::string_view key, std::int64_t start_ms) {
  const auto take_word = [&] {
    const std::string_view word = key.substr(0, key.find(' '));
    key.remove_prefix(std::min(key.size(), word.size() + 1));
    return word;
  };
  Alarm alarm{.start_ms = start_ms};
  if (const auto* const kind = std::ranges::find(kAlarmKindNames, take_word()); kind != kAlarmKindNames.end())
    alarm.kind = static_cast<Alarm::Kind>(kind - kAlarmKindNames.begin());
  alarm.value = take_word();
  alarm.field = key;
  return alarm;
}

}  // namespace tideline::answers
