#include "runtime/sinks/alarm.h"

#include <utility>

namespace tideline::answers {

void apply_alarms(std::span<const Alarm> alarms, std::vector<NamedValue>& values) {
  for (NamedValue& value : values) {
    if (!value.is_alert) continue;
    const bool is_beyond = std::exchange(*value.is_alert, false);
    for (const Alarm& alarm : alarms) {
      if (alarm.value != value.name) continue;
      value.is_alert = true;
      if (alarm.reason && !(is_beyond && value.reason)) value.reason = alarm.reason;
    }
  }
}

}  // namespace tideline::answers
