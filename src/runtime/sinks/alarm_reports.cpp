#include "runtime/sinks/alarm_reports.h"

#include <algorithm>
#include <utility>

#include "runtime/sinks/alarm_key.h"

namespace tideline::answers {
namespace {

Alarm ended_alarm(std::string_view key, std::int64_t start_ms, bool is_checked) {
  Alarm alarm = alarm_of_key(key, start_ms);
  if (alarm.kind == Alarm::Kind::kValue)
    alarm.text = (alarm.field.empty() ? alarm.value : alarm.field) + " is normal again";
  else if (alarm.kind == Alarm::Kind::kDeadField)
    alarm.text = alarm.field + " has a value again";
  else
    alarm.text = is_checked ? "checked again" : "readings arrive again";
  return alarm;
}

}  // namespace

std::vector<AlarmReport> AlarmReports::take_due(const std::vector<Alarm>& standing, const AnswerFilter& filter,
                                                std::int64_t now_ms) {
  const bool has_cooldown = filter.cooldown_ms > 0;
  // A clock that is set back must not silence the sink until it has caught up.
  std::erase_if(sent, [&](const auto& last) {
    return last.second <= now_ms - filter.cooldown_ms || last.second >= now_ms + filter.cooldown_ms;
  });
  const bool is_checked = std::ranges::all_of(standing, [](const Alarm& alarm) { return alarm.kind == Alarm::Kind::kValue; });
  std::vector<AlarmReport> due;
  std::erase_if(told, [&](const auto& entry) {
    if (std::ranges::any_of(
            standing, [&](const Alarm& alarm) { return alarm.start_ms == entry.second && alarm_key(alarm) == entry.first; }))
      return false;
    // A field with a newer alarm is not normal again.
    const bool is_replaced = std::ranges::any_of(standing, [&](const Alarm& alarm) { return alarm_key(alarm) == entry.first; });
    if (!has_cooldown && !is_replaced)
      due.push_back({AlarmReport::Type::kEnd, ended_alarm(entry.first, entry.second, is_checked)});
    return true;
  });
  for (const Alarm& alarm : standing) {
    const std::string key = alarm_key(alarm);
    if (sent.contains(key)) continue;
    const bool is_new = told.emplace(key, alarm.start_ms).second;
    if (!is_new && (filter.changes || !has_cooldown)) continue;
    due.push_back({is_new ? AlarmReport::Type::kStart : AlarmReport::Type::kReminder, alarm});
    if (has_cooldown) sent[key] = now_ms;
  }
  return due;
}

Event with_reports(Event event, std::vector<AlarmReport> reports) {
  if (const auto* const numbers = std::get_if<OutputArrays>(event.result.get())) {
    OutputArrays latched = *numbers;
    apply_alarms(event.alarms, latched.named);
    for (const auto& [type, alarm] : reports)
      for (NamedValue& value : latched.named)
        if (type == AlarmReport::Type::kStart && value.name == alarm.value && value.is_alert.value_or(false))
          value.reason = alarm.reason;
    if (std::ranges::any_of(event.alarms, [](const Alarm& alarm) { return alarm.kind != Alarm::Kind::kValue; }))
      latched.named.push_back({.name = "not_checked", .value = 1, .is_alert = true});
    event.result = std::make_shared<const ModelResult>(std::move(latched));
  }
  event.reports = std::move(reports);
  event.line = event_json(event);
  return event;
}

}  // namespace tideline::answers
