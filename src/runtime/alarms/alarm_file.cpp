#include "runtime/alarms/alarm_file.h"

#include <algorithm>
#include <cmath>
#include <tuple>
#include <utility>

#include "core/base/json.h"

namespace tideline::alarms {
namespace {

using answers::Alarm;

constexpr const char* kFileName = "stored alarms";
// The year 10000, and ten years: no sum of times overflows.
constexpr std::int64_t kTimeMsMax = 253'402'300'800'000, kPauseMsMax = 315'360'000'000;

nlohmann::json stored_alarm(const LatchedAlarm& latched) {
  const Alarm& alarm = latched.alarm;
  nlohmann::json json{{"kind", answers::kAlarmKindNames.at(static_cast<std::size_t>(alarm.kind))},
                      {"value", alarm.value},
                      {"field", alarm.field},
                      {"start_ms", alarm.start_ms},
                      {"text", alarm.text},
                      {"model", latched.model}};
  for (const auto& [name, symptom] : latched.symptoms) json[name == "relation" ? "relation" : "own"][name] = symptom.distance;
  if (const auto& reason = alarm.reason)
    json.update({{"check", reason->check}, {"reading", reason->value}, {"low", reason->low}, {"high", reason->high}});
  return json;
}

// A number that was not finite is stored as null.
double number_or_nan(JsonMap& map, std::string_view key) {
  const Result<double> number = map.number(key);
  return number ? *number : std::nan("");
}

Result<LatchedAlarm> read_alarm(const nlohmann::json& json) {
  JsonMap map(json, kFileName, "alarms");
  LatchedAlarm latched;
  Alarm& alarm = latched.alarm;
  TIDELINE_TRY(const std::string name, map.text("kind"));
  const auto* const kind = std::ranges::find(answers::kAlarmKindNames, name);
  if (kind == answers::kAlarmKindNames.end()) return map.error("kind", "unknown kind");
  alarm.kind = static_cast<Alarm::Kind>(kind - answers::kAlarmKindNames.begin());
  TIDELINE_TRY(alarm.value, map.text("value"));
  TIDELINE_TRY(alarm.field, map.text("field"));
  TIDELINE_TRY(alarm.start_ms, map.integer("start_ms", -kTimeMsMax, kTimeMsMax));
  TIDELINE_TRY(latched.model, map.text("model"));
  TIDELINE_TRY(alarm.text, map.text("text"));
  if (const Result<std::string> check = map.text("check"))
    alarm.reason = {alarm.field, *check, number_or_nan(map, "reading"), number_or_nan(map, "low"), number_or_nan(map, "high")};
  const auto restore = [&](const std::string& symptom, double distance) {
    double& known =
        latched.symptoms.try_emplace(symptom, LatchedAlarm::Symptom{.distance = kExpiredDistance}).first->second.distance;
    if (std::isfinite(distance)) known = std::max(known, distance);
  };
  for (const std::string group : {"own", "relation"})
    if (const auto symptoms = json.find(group); symptoms != json.end())
      for (const auto& each : symptoms->items())
        if (each.value().is_number()) restore(group == "own" ? each.key() : group, each.value().get<double>());
  if (json.contains("relation")) restore("relation", kExpiredDistance);
  if (alarm.reason && !latched.symptoms.contains(symptom_of(*alarm.reason).first)) std::apply(restore, symptom_of(*alarm.reason));
  return latched;
}

Result<ModelResult> read_last_result(JsonMap& map) {
  if (!map.has("values")) return ModelResult(Classes{.rows = {{}}});
  TIDELINE_TRY(const nlohmann::json* values, map.array("values"));
  OutputArrays numbers;
  for (const nlohmann::json& json : *values) {
    JsonMap entry(json, kFileName, "values");
    NamedValue& value = numbers.named.emplace_back();
    TIDELINE_TRY(value.name, entry.text("name"));
    TIDELINE_TRY(value.unit, entry.text("unit"));
    TIDELINE_TRY(const bool has_threshold, entry.boolean_or("has_threshold", false));
    value.value = number_or_nan(entry, "value");
    if (has_threshold) value.is_alert = false;
  }
  return ModelResult(std::move(numbers));
}

}  // namespace

std::string source_line(const SourceState& source) {
  const answers::Event& last = source.last;
  nlohmann::json json{{"task", last.task},
                      {"source", last.source},
                      {"sensor", last.sensor},
                      {"readings", last.is_of_readings},
                      {"watched", source.is_watched},
                      {"pause_ms", source.pace.usual().count()},
                      {"alarms", nlohmann::json::array()}};
  for (const LatchedAlarm& each : source.latch.standing()) json["alarms"].push_back(stored_alarm(each));
  for (const Alarm& each : source.unchecked) json["alarms"].push_back(stored_alarm({.alarm = each}));
  if (!source.has_result) json["has_result"] = false;
  if (const auto* const numbers = std::get_if<OutputArrays>(last.result.get())) {
    json["values"] = nlohmann::json::array();
    for (const NamedValue& value : numbers->named)
      json["values"].push_back(
          {{"name", value.name}, {"value", value.value}, {"unit", value.unit}, {"has_threshold", value.is_alert.has_value()}});
  }
  return json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace) + "\n";
}

Result<SourceState> parse_source_line(std::string_view line) {
  TIDELINE_TRY(const nlohmann::json json, parse_json(line, kFileName));
  JsonMap map(json, kFileName, "");
  SourceState source;
  TIDELINE_TRY(source.last.task, map.text("task"));
  TIDELINE_TRY(source.last.source, map.text("source"));
  TIDELINE_TRY(source.last.sensor, map.text("sensor"));
  TIDELINE_TRY(source.last.is_of_readings, map.boolean_or("readings", false));
  TIDELINE_TRY(source.is_watched, map.boolean_or("watched", false));
  TIDELINE_TRY(source.has_result, map.boolean_or("has_result", true));
  TIDELINE_TRY(const std::int64_t pause_ms, map.integer("pause_ms", 0, kPauseMsMax));
  source.pace = answers::Pace(std::chrono::milliseconds(pause_ms));
  TIDELINE_TRY(ModelResult result, read_last_result(map));
  source.last.result = std::make_shared<const ModelResult>(std::move(result));
  source.last.latency = Millis(0);
  TIDELINE_TRY(const nlohmann::json* alarms, map.array("alarms"));
  std::vector<LatchedAlarm> standing;
  for (const nlohmann::json& each : *alarms) {
    TIDELINE_TRY(LatchedAlarm latched, read_alarm(each));
    if (latched.alarm.kind == Alarm::Kind::kValue)
      standing.push_back(std::move(latched));
    else
      source.unchecked.push_back(std::move(latched.alarm));
  }
  source.latch = AlarmLatch(std::move(standing));
  return source;
}

}  // namespace tideline::alarms
