// Alarms as events carry them (docs/guides/alerts.md). runtime/alarms makes them. Values.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "net/results/model_result.h"

namespace tideline::answers {

struct Alarm {
  // kSilent and kDeadField mean that the source is not checked. kDisk belongs to no source, and goes only to notifications.
  // A server raises kSilent and kRollout for the sites that have joined it.
  enum class Kind : std::uint8_t { kValue, kSilent, kDeadField, kDisk, kRollout };
  Kind kind = Kind::kValue;
  std::string value = {};  // of kValue: its name in model.yaml
  std::string field = {};  // of the readings; empty: unknown
  std::int64_t start_ms = 0;
  std::string text = {};                   // what was wrong at its start
  std::optional<AlertReason> reason = {};  // at its start, if the model gives one
  std::optional<double> score = {};        // of its own field in the latest result, if the model shows that
};
inline constexpr std::array<std::string_view, 5> kAlarmKindNames{"value", "silent", "dead_field", "disk", "rollout"};

// What one sink is told of an alarm.
struct AlarmReport {
  enum class Type : std::uint8_t { kStart, kReminder, kEnd };
  Type type = Type::kStart;
  Alarm alarm = {};
};

// Sets the alert of each value with a threshold to the state of its alarms. A value that is back within its limits gets the
// reason of its newest alarm.
void apply_alarms(std::span<const Alarm> alarms, std::vector<NamedValue>& values);

}  // namespace tideline::answers
