// AlarmReports: what one sink has been told of the alarms of one sensor, and what is due. It compares states instead of following
// changes, so an alarm that a cooldown, quiet hours or a restart has delayed is still reported. A value.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "core/endpoints/answer_sink.h"
#include "runtime/sinks/event.h"

namespace tideline::answers {

// In milliseconds since 1970.
using TimesByName = std::map<std::string, std::int64_t>;

struct AlarmReports {
  // Both by the alarm's kind, value and field:
  TimesByName told = {};  // the start of each alarm that the sink takes to stand
  TimesByName sent = {};  // when each running cooldown began

  // `standing`: those that the sink wants.
  std::vector<AlarmReport> take_due(const std::vector<Alarm>& standing, const AnswerFilter& filter, std::int64_t now_ms);
  bool operator==(const AlarmReports&) const = default;
};

// The event as a sink gets it. Its `alerts` are those of the standing alarms, so a consumer that knows only these sees one start
// and one end, and does not take silence for health.
Event with_reports(Event event, std::vector<AlarmReport> reports);

}  // namespace tideline::answers
