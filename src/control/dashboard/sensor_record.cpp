// A row of the SensorBoard as it is stored: its JSON of `GET /sensors`, and its liveness.
#include <algorithm>
#include <limits>
#include <utility>

#include "control/dashboard/limits.h"
#include "control/dashboard/sensor_board.h"
#include "core/base/json.h"

namespace tideline::page {
namespace {

constexpr const char* kRecordName = "sensor record";
constexpr std::int64_t kAnyTimeMs = std::numeric_limits<std::int64_t>::max();
// Keeps the steady clock's nanoseconds from overflowing.
constexpr std::int64_t kRecordAgeMsMax = std::chrono::milliseconds(std::chrono::years(10)).count();
constexpr std::int64_t kRestoredSilenceMsMax = std::chrono::milliseconds(std::chrono::days(1)).count();
constexpr double kNoNumber = std::numeric_limits<double>::quiet_NaN();

// A missing list is empty.
template <typename Read>
Status read_record_list(JsonMap& map, std::string_view key, const Read& read) {
  if (!map.has(key)) return {};
  TIDELINE_TRY(const nlohmann::json* list, map.array(key));
  for (const nlohmann::json& item : *list) TIDELINE_CHECK_OK(read(item));
  return {};
}

Result<std::optional<AlertReason>> read_record_reason(JsonMap& parent) {
  if (!parent.has("reason")) return std::optional<AlertReason>();
  TIDELINE_TRY(const nlohmann::json* json, parent.object("reason"));
  JsonMap map(*json, kRecordName, "reason");
  AlertReason reason;
  TIDELINE_TRY(reason.field, map.text("field"));
  TIDELINE_TRY(reason.check, map.text("check"));
  for (const auto& [key, number] : {std::pair{"value", &reason.value}, {"low", &reason.low}, {"high", &reason.high}}) {
    const Result<double> stored = map.number(key);  // null if it was not finite
    *number = stored ? *stored : kNoNumber;
  }
  return std::optional(std::move(reason));
}

}  // namespace

Status SensorBoard::Value::read(const nlohmann::json& json) {
  JsonMap map(json, kRecordName, "values");
  TIDELINE_TRY(latest.name, map.text("name"));
  TIDELINE_TRY(latest.value, map.number_or("value", kNoNumber));
  TIDELINE_TRY(latest.unit, map.text_or("unit", ""));
  TIDELINE_TRY(latest.is_alert, map.boolean_or("alert", false));
  TIDELINE_TRY(latest.reason, read_record_reason(map));
  for (const auto& [key, limit] : {std::pair{"above", &above}, {"below", &below}}) {
    if (!map.has(key)) continue;
    TIDELINE_TRY(*limit, map.number(key));
  }
  return read_record_list(map, "curve", [&](const nlohmann::json& point) -> Status {
    constexpr NumberRange kFloats{std::numeric_limits<float>::lowest(), std::numeric_limits<float>::max()};
    const auto time_ms = point.is_array() && point.size() == 3 ? json_integer(point[0]) : std::nullopt;
    if (!time_ms) return map.error("curve", "expected [time, least, greatest]");
    for (std::size_t i = 1; i < point.size(); ++i) {
      TIDELINE_TRY(const double number, json_number(point[i], kRecordName, "curve", kFloats));
      curve.add(*time_ms, static_cast<float>(number));
    }
    return {};
  });
}

Status SensorBoard::Alert::read(const nlohmann::json& json) {
  JsonMap map(json, kRecordName, "alerts");
  TIDELINE_TRY(value, map.text("value"));
  TIDELINE_TRY(start_ms, map.integer("start_ms", -kAnyTimeMs, kAnyTimeMs));
  TIDELINE_TRY(peak, map.number_or("peak", kNoNumber));
  TIDELINE_TRY(reason, read_record_reason(map));
  if (!map.has("end_ms")) return {};
  TIDELINE_TRY(end_ms, map.integer("end_ms", -kAnyTimeMs, kAnyTimeMs));
  return {};
}

std::map<SensorBoard::Key, SensorBoard::Revision> SensorBoard::revisions() const {
  std::map<Key, Revision> all;
  const std::lock_guard lock(mutex_);
  for (const auto& [key, sensor] : sensors_)
    all.emplace_hint(all.end(), key, Revision{sensor.liveness.last_arrival, sensor.alert_changes, sensor.liveness.timeout});
  return all;
}

std::string SensorBoard::record(const Key& key, SteadyTime now, std::int64_t now_ms) const {
  std::unique_lock lock(mutex_);
  const auto found = sensors_.find(key);
  if (found == sensors_.end()) return {};
  // NOLINTNEXTLINE(performance-unnecessary-copy-initialization): it is used after the lock is released
  const Sensors::value_type entry = *found;
  lock.unlock();
  const answers::Liveness& liveness = entry.second.liveness;
  nlohmann::json json = row_json({State::kNormal, false, &entry}, true);
  for (const char* derived : {"task", "source", "sensor", "state", "readings"}) json.erase(derived);
  json["heard_ms"] = now_ms - std::chrono::duration_cast<std::chrono::milliseconds>(now - liveness.last_arrival).count();
  json["patience_ms"] = liveness.timeout.count();
  return json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

Status SensorBoard::restore(const Key& key, std::string_view record, SteadyTime now, std::int64_t now_ms) {
  TIDELINE_TRY(const nlohmann::json json, parse_json(record, kRecordName));
  JsonMap map(json, kRecordName, "");
  Sensor sensor;
  TIDELINE_TRY(const std::int64_t arrival_ms, map.integer("heard_ms", -kAnyTimeMs, kAnyTimeMs));
  TIDELINE_TRY(const std::int64_t timeout_ms, map.integer("patience_ms", 0, kRecordAgeMsMax));
  // The clock may have stepped in either direction, which must not make the board forget the sensor.
  const SteadyTime last_arrival =
      now - std::chrono::milliseconds(now_ms - std::clamp(arrival_ms, now_ms - timeout_ms - kRestoredSilenceMsMax, now_ms));
  const std::chrono::milliseconds timeout(timeout_ms);
  sensor.liveness = {.timeout = timeout, .last_arrival = last_arrival, .has_arrived = true};
  TIDELINE_TRY(sensor.time_ms, map.integer("time_ms", -kAnyTimeMs, kAnyTimeMs));
  TIDELINE_TRY(sensor.label, map.text_or("label", ""));
  TIDELINE_CHECK_OK(read_record_list(map, "values", [&](const auto& each) { return sensor.values.emplace_back().read(each); }));
  TIDELINE_CHECK_OK(read_record_list(map, "alerts", [&](const auto& each) { return sensor.alerts.emplace_back().read(each); }));
  if (map.has("reading")) {
    TIDELINE_TRY(const nlohmann::json* reading, map.object("reading"));
    TIDELINE_CHECK_OK(sensor.fields.emplace_back().read(*reading));
    sensor.named_field = sensor.fields.front().latest.name;
  }
  const std::lock_guard lock(mutex_);
  if (sensors_.size() >= kBoardSensorsMax) return Error{ErrorCode::kOverloaded, "the dashboard follows no more sensors"};
  sensors_.emplace(key, std::move(sensor));
  return {};
}

}  // namespace tideline::page
