// AlarmReports: what one sink has been told of the alarms of one sensor, and what is due. It compares states instead of following
// changes, so an alarm that a cooldown, quiet hours or a restart has delayed is still reported. A value.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/endpoints/answer_sink.h"
#include "runtime/sinks/event.h"

namespace tideline::answers {

// In milliseconds since 1970.
using TimesByName = std::map<std::string, std::int64_t>;

// Its kind, value and field, as stored; and an alarm with only these.
std::string alarm_key(const Alarm& alarm);
Alarm alarm_of_key(std::string_view key, std::int64_t start_ms);

inline bool is_value(const Alarm& alarm) { return alarm.kind == Alarm::Kind::kValue; }
bool is_relation(const std::optional<AlertReason>& reason);

// How a field is wrong (high, low, stuck, variation or relation), and how far it is from the middle of its normal range.
std::pair<std::string, double> symptom_of(const AlertReason& reason);

// Once a sink knows of so many standing alarms of one sensor, it gets further changes as one summary in each interval.
inline constexpr std::size_t kFloodAlarms = 8;
inline constexpr std::chrono::milliseconds kSummaryInterval = std::chrono::hours(1);

// The Event::silence_timeout of a notice after which no result is expected, so no summary may wait.
inline constexpr std::chrono::milliseconds kSourceHasEnded = std::chrono::milliseconds::max();

// docs/internals/formats/event-delivery.md describes the keys.
struct AlarmReports {
  TimesByName told = {};  // the start of each alarm that the sink takes to stand
  TimesByName sent = {};  // when each running cooldown began
  TimesByName held = {};  // the start of each alarm that waits, and is sent even if it ends meanwhile

  // `standing`: those of the event that the sink wants. `notifies`: a person reads it.
  std::vector<AlarmReport> take_due(const std::vector<Alarm>& standing, const AnswerFilter& filter, bool notifies,
                                    const Event& event);
  bool operator==(const AlarmReports&) const = default;
};

// The event as a sink gets it. Its `alerts` are those of the standing alarms, so a consumer that knows only these sees one start
// and one end, and does not take silence for health.
Event with_reports(Event event, std::vector<AlarmReport> reports);

}  // namespace tideline::answers
