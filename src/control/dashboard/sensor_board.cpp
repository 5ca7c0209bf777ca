#include "control/dashboard/sensor_board.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <limits>
#include <utility>

#include <nlohmann/json.hpp>

#include "control/dashboard/limits.h"
#include "core/base/characters.h"
#include "net/results/result_json.h"
#include "runtime/sinks/value_states.h"

namespace tideline::page {
namespace {

bool is_alerting(const NamedValue& value) { return value.is_alert.value_or(false); }

void append_point(SensorCurve& curve, const SensorCurve::Point& point) {
  if (curve.points.empty() || curve.points.back().time_ms / curve.step_ms != point.time_ms / curve.step_ms)
    return curve.points.push_back(point);
  SensorCurve::Point& last = curve.points.back();
  last = {point.time_ms, std::min(last.low, point.low), std::max(last.high, point.high)};
}

bool contains_in_any_case(std::string_view text, std::string_view part) {
  return lower_case(text).find(lower_case(part)) != std::string::npos;
}

}  // namespace

void SensorCurve::add(std::int64_t time_ms, float value) {
  append_point(*this, {time_ms, value, value});
  while (points.size() > kCurvePointsMax && step_ms < kCurveStepMsMax) {
    step_ms *= 2;
    for (const Point& point : std::exchange(points, {})) append_point(*this, point);
  }
  if (points.size() > kCurvePointsMax) points.erase(points.begin());
}

void SensorBoard::Sensor::update_alerts(const std::vector<answers::Alarm>& alarms) {
  const auto records = [](const Alert& alert, const answers::Alarm& alarm) {
    return alert.value == alarm.value && alert.start_ms == alarm.start_ms &&
           (alert.reason ? alert.reason->field : "") == alarm.field;
  };
  for (Alert& alert : alerts) {
    // An accepted alarm stands again if the new model still alerts.
    const bool stands = std::ranges::any_of(alarms, [&](const answers::Alarm& alarm) { return records(alert, alarm); });
    if (stands != alert.end_ms.has_value()) continue;
    alert.end_ms = stands ? std::nullopt : std::optional(time_ms);
    ++alert_changes;
  }
  for (const answers::Alarm& alarm : alarms) {
    const auto value = std::ranges::find_if(values, [&](const Value& each) { return each.latest.name == alarm.value; });
    if (value == values.end()) continue;
    const NamedValue& latest = value->latest;
    const double score = alarm.score.value_or(std::numeric_limits<double>::quiet_NaN());
    const auto open = std::ranges::find_if(alerts, [&](const Alert& alert) { return records(alert, alarm); });
    if (open == alerts.end()) {
      ++alert_changes;
      alerts.push_back({.value = alarm.value, .start_ms = alarm.start_ms, .peak = score, .reason = alarm.reason});
    } else if (std::isnan(open->peak) ||
               (value->below && open->peak < *value->below ? score <= open->peak : score >= open->peak)) {
      open->peak = score;
      if (latest.reason && latest.reason->field == alarm.field) open->reason = latest.reason;
    }
  }
  for (auto alert = alerts.begin(); alerts.size() > kPastAlertsMax && alert != alerts.end();)
    alert = alert->end_ms ? alerts.erase(alert) : alert + 1;
}

void SensorBoard::Sensor::update_fields(const std::vector<FieldReading>& readings, bool keeps_all) {
  const auto explained =
      std::ranges::find_if(values, [](const Value& value) { return is_alerting(value.latest) && value.latest.reason; });
  const AlertReason* reason = explained == values.end() ? nullptr : &*explained->latest.reason;
  if (reason != nullptr) named_field = reason->field;
  std::vector<Value> earlier = std::exchange(fields, {});
  for (const FieldReading& reading : readings) {
    if (!keeps_all && reading.field != named_field) continue;
    const auto found = std::ranges::find_if(earlier, [&](const Value& each) { return each.latest.name == reading.field; });
    Value& field = fields.emplace_back(found == earlier.end() ? Value() : std::exchange(*found, {}));
    field.latest = {.name = reading.field, .value = reading.value};
    if (std::abs(reading.value) <= std::numeric_limits<float>::max()) field.curve.add(time_ms, static_cast<float>(reading.value));
    if (reason == nullptr || reading.field != named_field) continue;
    // The range of a variation is one of changes, not of readings.
    const bool has_range = reason->check != "variation" && std::isfinite(reason->low) && std::isfinite(reason->high);
    field.below = has_range ? std::optional(reason->low) : std::nullopt;
    field.above = has_range ? std::optional(reason->high) : std::nullopt;
  }
}

// On a full board, an alert takes the place of a sensor without one.
bool SensorBoard::make_room(bool is_alert) {
  if (sensors_.size() < kBoardSensorsMax) return true;
  if (!is_alert) return false;
  const auto calm = std::ranges::find_if(
      sensors_, [](const auto& entry) { return std::ranges::none_of(entry.second.values, is_alerting, &Value::latest); });
  if (calm == sensors_.end()) return false;
  sensors_.erase(calm);
  return true;
}

void SensorBoard::see_notice(const answers::Event& notice, SteadyTime now) {
  std::string unchecked;
  for (const answers::Alarm& alarm : notice.alarms)
    if (alarm.kind != answers::Alarm::Kind::kValue) unchecked += (unchecked.empty() ? "" : "; ") + alarm.text;
  const Key key{notice.task, notice.source, notice.sensor};
  const std::lock_guard lock(mutex_);
  if (unchecked.empty()) {
    // The row of a task without any result gives way to those of its named sensors.
    if (const auto row = sensors_.find(key); row != sensors_.end() && (notice.is_forgotten || row->second.values.empty()))
      sensors_.erase(row);
    return;
  }
  if (!sensors_.contains(key)) {
    // It has had no result. For a camera, the state of its task shows that.
    if ((notice.sensor.empty() && !notice.is_of_readings) || !make_room(false)) return;
    sensors_[key].liveness.record_arrival(now, {});
    sensors_[key].time_ms = notice.taken_ms;
  }
  sensors_[key].unchecked = std::move(unchecked);
}

void SensorBoard::see(const answers::Event& event, const std::vector<ValueSection>& sections, SteadyTime now) {
  if (event.is_notice) return see_notice(event, now);
  std::vector<NamedValue> values;
  std::string label;
  const auto* numbers = std::get_if<OutputArrays>(event.result.get());
  if (numbers != nullptr) {
    values = answers::shown_values(*numbers);
    answers::apply_alarms(event.alarms, values);
  } else if (const auto* classes = std::get_if<Classes>(event.result.get())) {
    if (!classes->rows.empty() && !classes->rows.front().empty()) label = classes->rows.front().front().name();
  } else {
    return;
  }
  const Key key{event.task, event.source, event.sensor};
  const std::lock_guard lock(mutex_);
  if (!sensors_.contains(key) && !make_room(std::ranges::any_of(values, is_alerting))) return;
  Sensor& sensor = sensors_[key];
  sensor.liveness.record_arrival(now, event.silence_timeout);
  sensor.unchecked.clear();
  sensor.time_ms = event.taken_ms;
  sensor.label = std::move(label);
  sensor.values.resize(values.size());
  for (std::size_t i = 0; i < values.size(); ++i) {
    Value& value = sensor.values[i];
    if (value.latest.name != values[i].name || value.latest.unit != values[i].unit) value.curve = {};
    value.latest = std::move(values[i]);
    const auto section = std::ranges::find(sections, value.latest.name, &ValueSection::name);
    value.above = section == sections.end() ? std::nullopt : section->above;
    value.below = section == sections.end() ? std::nullopt : section->below;
    if (i < kCurvesPerSensor && std::abs(value.latest.value) <= std::numeric_limits<float>::max())
      value.curve.add(event.taken_ms, static_cast<float>(value.latest.value));
  }
  sensor.update_alerts(event.alarms);
  if (numbers != nullptr) sensor.update_fields(numbers->readings, sensors_.size() * numbers->readings.size() <= kFieldCurvesMax);
}

void SensorBoard::end_alerts(const std::string& task, const std::string& name, const std::vector<std::int64_t>& starts_ms) {
  const std::lock_guard lock(mutex_);
  for (auto& [key, sensor] : sensors_) {
    if (std::get<0>(key) != task || std::get<2>(key) != name) continue;
    ++sensor.alert_changes;
    for (Alert& alert : sensor.alerts)
      if (!alert.end_ms && std::ranges::count(starts_ms, alert.start_ms) > 0) alert.end_ms = sensor.time_ms;
    if (std::ranges::any_of(sensor.alerts, [](const Alert& alert) { return !alert.end_ms; })) continue;
    for (Value& value : sensor.values) value.latest.is_alert = false;
  }
}

void SensorBoard::set_tasks(std::map<std::string, Task> tasks, SteadyTime now) {
  const std::lock_guard lock(mutex_);
  const bool is_full = sensors_.size() >= kBoardSensorsMax;
  std::erase_if(sensors_, [&](const auto& entry) {
    const std::string& task = std::get<0>(entry.first);
    const answers::Liveness& liveness = entry.second.liveness;
    // The first results of a new task may arrive before it is listed.
    if (!tasks.contains(task)) return tasks_.contains(task) || now - liveness.last_arrival > kPart;
    return is_full && !liveness.is_alive(now - kSensorMemory);
  });
  tasks_ = std::move(tasks);
}

std::vector<SensorBoard::Row> SensorBoard::rows(SteadyTime now) const {
  std::vector<Row> all;
  for (const auto& entry : sensors_) {
    const auto task = tasks_.find(std::get<0>(entry.first));
    const bool has_ended = task != tasks_.end() && task->second.has_ended;
    const bool is_silent = !has_ended && (!entry.second.liveness.is_alive(now) || !entry.second.unchecked.empty());
    State state = has_ended ? State::kEnded : State::kNormal;
    if (is_silent) state = State::kSilent;
    if (std::ranges::any_of(entry.second.values, is_alerting, &Value::latest)) state = State::kAlert;
    all.push_back({state, is_silent, &entry});
  }
  std::ranges::stable_sort(all, {}, &Row::state);
  return all;
}

nlohmann::json SensorBoard::Value::json(bool with_curve) const {
  nlohmann::json json{{"name", latest.name}};
  if (std::isfinite(latest.value)) json["value"] = latest.value;
  if (!latest.unit.empty()) json["unit"] = latest.unit;
  if (above) json["above"] = *above;
  if (below) json["below"] = *below;
  if (is_alerting(latest)) json["alert"] = true;
  if (is_alerting(latest) && latest.reason) json["reason"] = reason_json(*latest.reason);
  if (!with_curve) return json;
  for (const SensorCurve::Point& point : curve.points) json["curve"].push_back({point.time_ms, point.low, point.high});
  return json;
}

nlohmann::json SensorBoard::row_json(const Row& row, bool with_history) {
  constexpr std::array kStates{"alert", "silent", "normal", "ended"};
  const auto& [task, source, name] = row.entry->first;
  const Sensor& sensor = row.entry->second;
  nlohmann::json json{{"task", task},
                      {"source", source},
                      {"state", kStates.at(static_cast<std::size_t>(row.state))},
                      {"time_ms", sensor.time_ms},
                      {"values", nlohmann::json::array()}};
  if (!name.empty()) json["sensor"] = name;
  if (row.is_silent) json["silent"] = true;
  if (row.is_silent && !sensor.unchecked.empty()) json["unchecked"] = sensor.unchecked;
  if (!sensor.label.empty()) json["label"] = sensor.label;
  for (const Value& value : sensor.values) json["values"].push_back(value.json(with_history));
  if (!with_history) return json;
  for (const Value& field : sensor.fields)
    if (field.latest.name == sensor.named_field) json["reading"] = field.json(true);
  constexpr std::size_t kReadingsShownMax = 16;
  for (std::size_t i = 0; i < std::min(sensor.fields.size(), kReadingsShownMax); ++i)
    json["readings"].push_back(sensor.fields[i].json(false));
  for (const Alert& alert : sensor.alerts) {
    nlohmann::json& each = json["alerts"].emplace_back() = {{"value", alert.value}, {"start_ms", alert.start_ms}};
    if (std::isfinite(alert.peak)) each["peak"] = alert.peak;
    if (alert.end_ms) each["end_ms"] = *alert.end_ms;
    if (alert.reason) each["reason"] = reason_json(*alert.reason);
  }
  return json;
}

nlohmann::json SensorBoard::summary(SteadyTime now) const {
  const std::lock_guard lock(mutex_);
  if (sensors_.empty()) return nullptr;
  nlohmann::json json{{"count", sensors_.size()}, {"attention", nlohmann::json::array()}};
  std::size_t alerts = 0, silent = 0;
  for (const Row& row : rows(now)) {
    if (row.state > State::kSilent) break;
    if (++(row.state == State::kAlert ? alerts : silent) <= kSensorsNamed) json["attention"].push_back(row_json(row, false));
  }
  json.update({{"alert", alerts}, {"silent", silent}});
  if (sensors_.size() >= kBoardSensorsMax) json["full"] = true;
  return json;
}

nlohmann::json SensorBoard::list(std::string_view find, std::size_t count, SteadyTime now) const {
  nlohmann::json listed = nlohmann::json::array();
  std::size_t matches = 0;
  const std::lock_guard lock(mutex_);
  for (const Row& row : rows(now)) {
    const auto& [task, source, name] = row.entry->first;
    if (!contains_in_any_case(task, find) && !contains_in_any_case(name, find)) continue;
    if (++matches <= count) listed.push_back(row_json(row, true));
  }
  return {{"sensors", std::move(listed)}, {"matches", matches}};
}

}  // namespace tideline::page
