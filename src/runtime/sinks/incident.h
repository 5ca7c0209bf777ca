// An incident lasts while a sensor has any alarm. These rules decide when AlarmReports may report its changes, so that a fault
// which spreads gives a few updates instead of a message for each field (docs/reference/alarms.md). Pure.
#pragma once

#include <array>
#include <chrono>

#include "runtime/sinks/alarm_reports.h"

namespace tideline::answers {

// A start beyond this distance from the middle of the normal range, in half its width, does not wait.
inline constexpr double kGrossDistance = 3;

// After an incident's first message, its second, and so on. The last one repeats.
inline constexpr std::array<std::chrono::milliseconds, 4> kUpdateIntervals{std::chrono::minutes(0), std::chrono::minutes(5),
                                                                           std::chrono::hours(1), std::chrono::hours(12)};

// The Event::silence_timeout of a notice after which no result is expected, so nothing may be held any longer.
inline constexpr std::chrono::milliseconds kSourceHasEnded = std::chrono::milliseconds::max();

// reports.take_due(), if an update is due. `incident` is the stored state, which is empty between incidents.
std::vector<AlarmReport> take_update(AlarmReports& reports, TimesByName& incident, std::vector<Alarm> standing,
                                     const AnswerFilter& filter, std::int64_t now_ms, bool may_hold);

}  // namespace tideline::answers
