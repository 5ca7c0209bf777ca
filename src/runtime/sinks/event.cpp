#include "runtime/sinks/event.h"

#include <algorithm>
#include <cmath>

#include <fmt/format.h>

#include "core/base/check.h"
#include "core/base/hash.h"
#include "core/platform/wall_time.h"
#include "net/results/result_json.h"
#include "runtime/sinks/event_filter.h"
#include "runtime/sinks/event_json.h"

namespace tideline::answers {
namespace {

Json visit_json(const Visit& visit) {
  const bool is_leave = visit.type == Visit::Type::kLeave;
  Json json{{"type", is_leave ? "leave" : "enter"},
            {"zone", visit.zone},
            {"track", visit.track},
            {"label", visit.label},
            {"id", visit.id},
            {"start", time_text(visit.start_ms)}};
  if (is_leave) {
    json["end"] = time_text(visit.end_ms);
    json["duration_ms"] = visit.end_ms - visit.start_ms;
    json["reason"] = visit.reason;
  }
  json["snapshot_time"] = time_text(visit.snapshot_ms);
  return json;
}

// Of its field, or else of its value. Nothing if it has ended, or the sensor is not checked.
std::optional<double> present_reading(const Event& event, const Alarm& alarm) {
  const auto* const numbers = std::get_if<OutputArrays>(event.result.get());
  const auto is_unchecked = [](const Alarm& each) { return each.kind != Alarm::Kind::kValue; };
  const auto is_it = [&](const Alarm& each) { return each.field == alarm.field && each.start_ms == alarm.start_ms; };
  if (numbers == nullptr || std::ranges::any_of(event.alarms, is_unchecked) || std::ranges::none_of(event.alarms, is_it))
    return std::nullopt;
  for (const FieldReading& reading : numbers->readings)
    if (reading.field == alarm.field) return reading.value;
  for (const NamedValue& value : numbers->named)
    if (alarm.field.empty() && value.name == alarm.value) return value.value;
  return std::nullopt;
}

Json alarm_json(const Event& event, const AlarmReport& report) {
  constexpr std::array kTypes{"start", "reminder", "end"};
  const Alarm& alarm = report.alarm;
  const std::string_view kind = kAlarmKindNames.at(static_cast<std::size_t>(alarm.kind));
  const std::string subject =
      fmt::format("{} {} {} {} {} {}", event.task, event.source, event.sensor, kind, alarm.value, alarm.field);
  Json json{{"type", kTypes.at(static_cast<std::size_t>(report.type))},
            {"kind", kind},
            {"id", fmt::format("{:x}-{}", alarm.start_ms, sha256(subject).hex().substr(0, 8))}};
  if (!alarm.value.empty()) json["value"] = alarm.value;
  if (!alarm.field.empty()) json["field"] = alarm.field;
  json["start"] = time_text(alarm.start_ms);
  json["text"] = alarm.text;
  const bool has_waited = event.incident != Event::Update::kNone && alarm.start_ms < event.taken_ms;
  if (report.type == AlarmReport::Type::kReminder || has_waited)
    if (const auto reading = present_reading(event, alarm); reading && std::isfinite(*reading)) json["reading"] = *reading;
  return json;
}

}  // namespace

std::string event_json(const Event& event) {
  TIDELINE_CHECK(event.result != nullptr);
  // An ordered object copies its members whenever it grows.
  constexpr std::size_t kUsualKeys = 12;
  Json json = Json::object();
  json.get_ref<Json::object_t&>().reserve(kUsualKeys);
  json["id"] = event.id;
  if (!event.task.empty()) {
    json["task"] = event.task;
    json["source"] = event.source;
  }
  if (!event.sensor.empty()) json["sensor"] = event.sensor;
  if (!event.file.empty()) json["file"] = event.file;
  if (event.position_ms) json["position_ms"] = *event.position_ms;
  json["time"] = time_text(event.taken_ms);
  if (event.is_time_estimated) json["time_estimated"] = true;
  json["number"] = event.number;
  if (event.latency) json["latency_ms"] = event.latency->count();
  json["nodes"] = event.nodes;
  if (!event.model_hash.empty()) json["model_hash"] = event.model_hash;
  add_origin(event.origin, json);
  for (const Event::Missing& missing : event.missing) json["missing"].push_back({{"node", missing.node}, {"why", missing.why}});
  if (event.visit) json["visit"] = visit_json(*event.visit);
  for (const AlarmReport& report : event.reports) json["alarms"].push_back(alarm_json(event, report));
  constexpr std::array kUpdates{"", "news", "digest", "end"};
  if (event.incident != Event::Update::kNone) json["incident"] = kUpdates.at(static_cast<std::size_t>(event.incident));
  if (event.has_zones)
    for (const ZoneObjects& zone : event.zones) json["zones"][zone.zone] = counts_of(zone);
  if (event.is_multi_label) json["multi_label"] = true;
  json["answer"] = result_json(*event.result);
  return write_json(json);
}

void add_site(std::string& line, std::string_view site) {
  // Quotes within the id before it are escaped.
  if (const std::size_t at = line.find(R"(,"task":)"); at != std::string::npos && !site.empty())
    line.insert(at, fmt::format(R"(,"site":"{}")", site));
}

}  // namespace tideline::answers
