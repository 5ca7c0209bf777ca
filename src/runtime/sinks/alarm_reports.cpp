#include "runtime/sinks/alarm_reports.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include <fmt/format.h>

namespace tideline::answers {
namespace {

constexpr const char* kFloodKey = "flood";
constexpr int kSeverityMax = 3;

// Each is twice as far from normal as the one before.
int severity_of(const Alarm& alarm) {
  if (!alarm.reason || alarm.reason->check != "level") return 0;
  const double distance = symptom_of(*alarm.reason).second, range = alarm.reason->high - alarm.reason->low;
  int severity = 0;
  while (severity < kSeverityMax && distance > std::ldexp(range, severity)) ++severity;
  return severity;
}

// The cooldown of one fault must not delay a different or a worse one of its field.
std::string cooldown_key(const Alarm& alarm) {
  if (!alarm.reason) return "- " + alarm_key(alarm);
  return fmt::format("{}{} {}", symptom_of(*alarm.reason).first, severity_of(alarm), alarm_key(alarm));
}

const Alarm* find_alarm(const std::vector<Alarm>& standing, const std::string& key) {
  const auto found = std::ranges::find(standing, key, alarm_key);
  return found == standing.end() ? nullptr : &*found;
}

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

// One call of take_due().
struct Update {
  AlarmReports& state;
  const std::vector<Alarm>& standing;
  const AnswerFilter& filter;
  bool notifies, is_of_readings;
  std::int64_t now_ms;
  std::vector<AlarmReport> due = {};

  bool has_cooldown() const { return filter.cooldown_ms > 0; }

  // A person is told of silence once, and of its end.
  bool reminds_of(const Alarm& alarm) const { return has_cooldown() && !(notifies && alarm.kind == Alarm::Kind::kSilent); }

  void expire_cooldowns() const {
    const std::int64_t summary_ms = kSummaryInterval.count();
    std::erase_if(state.sent, [&](const auto& last) {
      // A clock that is set back must not silence the sink until it has caught up.
      const std::int64_t age_ms = std::abs(now_ms - last.second);
      if (last.first != kFloodKey) return age_ms >= filter.cooldown_ms;
      return age_ms >= (has_cooldown() ? std::min(filter.cooldown_ms, summary_ms) : summary_ms);
    });
  }

  void hold_starts(bool is_flooded) const {
    for (const Alarm& alarm : standing) {
      const auto told = state.told.find(alarm_key(alarm));
      if (told != state.told.end() && told->second == alarm.start_ms) continue;
      if (!is_flooded && !state.sent.contains(cooldown_key(alarm))) continue;
      const std::string prefix = cooldown_key(alarm) + '\0';
      std::erase_if(state.held, [&](const auto& entry) { return entry.first.starts_with(prefix); });
      state.held[prefix + alarm.text] = alarm.start_ms;
    }
  }

  void add_ends() {
    std::erase_if(state.told, [&](const auto& entry) {
      // A field with a newer alarm is not normal again.
      if (const Alarm* const present = find_alarm(standing, entry.first)) return present->start_ms != entry.second;
      Alarm ended = ended_alarm(entry.first, entry.second, std::ranges::all_of(standing, is_value));
      if (ended.kind == Alarm::Kind::kSilent && !is_of_readings) ended.text = "online again";
      if (!reminds_of(ended)) due.push_back({AlarmReport::Type::kEnd, std::move(ended)});
      return true;
    });
  }

  // The held alarms that are over. Returns the cooldowns that they begin.
  TimesByName add_past() {
    TimesByName begun;
    std::erase_if(state.held, [&](const auto& entry) {
      const auto& [name, start_ms] = entry;
      const std::string cooldown = name.substr(0, name.find('\0')), key = cooldown.substr(cooldown.find(' ') + 1);
      if (state.sent.contains(cooldown)) return false;
      const Alarm* const present = find_alarm(standing, key);
      if (present != nullptr && present->start_ms == start_ms) return true;
      Alarm past = alarm_of_key(key, start_ms);
      past.text = name.substr(name.find('\0') + 1);
      due.push_back({AlarmReport::Type::kStart, std::move(past)});
      due.push_back({AlarmReport::Type::kEnd, ended_alarm(key, start_ms, true)});
      if (present != nullptr) due.back().alarm.text = "followed by a newer alarm";
      if (has_cooldown()) begun[cooldown] = now_ms;
      // That end must not be the last report of a field that is in alarm.
      state.told.erase(key);
      if (present != nullptr) state.sent.erase(cooldown_key(*present));
      return true;
    });
    return begun;
  }

  void add_standing() {
    for (const Alarm& alarm : standing) {
      const std::string cooldown = cooldown_key(alarm);
      if (state.sent.contains(cooldown)) continue;
      const bool is_new = state.told.emplace(alarm_key(alarm), alarm.start_ms).second;
      if (!is_new && (filter.changes || !reminds_of(alarm))) continue;
      due.push_back({is_new ? AlarmReport::Type::kStart : AlarmReport::Type::kReminder, alarm});
      state.held.erase(cooldown + '\0' + alarm.text);
      if (has_cooldown()) state.sent[cooldown] = now_ms;
    }
  }
};

}  // namespace

// The name of a value has no space.
std::string alarm_key(const Alarm& alarm) {
  return fmt::format("{} {} {}", kAlarmKindNames.at(static_cast<std::size_t>(alarm.kind)), alarm.value, alarm.field);
}

Alarm alarm_of_key(std::string_view key, std::int64_t start_ms) {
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

bool is_relation(const std::optional<AlertReason>& reason) { return reason && reason->check.ends_with("relation"); }

// Unlike a score, which follows an average, the distance is complete at a step's first reading.
std::pair<std::string, double> symptom_of(const AlertReason& reason) {
  if (reason.check == "stuck") return {reason.check, 0};
  const double offset = reason.value - (reason.low + reason.high) / 2;
  if (reason.check == "variation") return {reason.check, std::abs(offset)};
  if (is_relation(reason)) return {"relation", std::abs(offset)};
  return {offset > 0 ? "high" : "low", std::abs(offset)};
}

std::vector<AlarmReport> AlarmReports::take_due(const std::vector<Alarm>& standing, const AnswerFilter& filter, bool notifies,
                                                const Event& event) {
  Update update{*this, standing, filter, notifies, event.is_of_readings, event.taken_ms};
  update.expire_cooldowns();
  const bool may_summarise = event.is_of_readings && event.silence_timeout != kSourceHasEnded &&
                             standing.size() >= kFloodAlarms && std::ranges::all_of(standing, is_value);
  if (!may_summarise) sent.erase(kFloodKey);
  if (event.is_of_readings) update.hold_starts(sent.contains(kFloodKey));
  if (sent.contains(kFloodKey)) return {};
  update.add_ends();
  TimesByName begun = update.add_past();
  update.add_standing();
  sent.merge(begun);
  if (may_summarise && !update.due.empty()) sent[kFloodKey] = event.taken_ms;
  return std::move(update.due);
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
