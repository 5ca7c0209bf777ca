// STORE.alarms: the standing alarms, and the sources whose silence is one (docs/internals/formats/event-delivery.md). Pure.
#pragma once

#include <chrono>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "runtime/alarms/alarm_latch.h"
#include "runtime/sinks/liveness.h"

namespace tideline::alarms {

// Of one sensor, camera or microphone.
struct SourceState {
  answers::Event last = {};  // of its result, only the named values are stored
  bool is_watched = false;   // its silence is an alarm
  bool has_result = false;
  answers::Pace pace;  // of its results; before the first, of its readings
  AlarmLatch latch;
  std::vector<answers::Alarm> unchecked = {};  // its silence and its dead fields
};

// The file is this line, and then one for each source.
inline constexpr std::string_view kAlarmFileHead = "{\"alarms\":1}\n";
std::string source_line(const SourceState& source);
// kInvalidArgument for a damaged line.
Result<SourceState> parse_source_line(std::string_view line);

}  // namespace tideline::alarms
