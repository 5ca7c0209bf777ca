#include "net/results/result_json.h"

#include <cmath>
#include <utility>

#include <nlohmann/json.hpp>

namespace tideline {
namespace {

using Json = nlohmann::ordered_json;

Json finite_or_null(double value) { return std::isfinite(value) ? Json(value) : Json(nullptr); }

// An ordered object copies its members whenever it grows.
Json object_for(std::size_t keys) {
  Json json = Json::object();
  json.get_ref<Json::object_t&>().reserve(keys);
  return json;
}

Json detection_json(const Detection& box) {
  Json json = object_for(8);
  if (box.corners.empty()) {
    json["x1"] = finite_or_null(box.x1);
    json["y1"] = finite_or_null(box.y1);
    json["x2"] = finite_or_null(box.x2);
    json["y2"] = finite_or_null(box.y2);
  }
  for (const auto& [x, y] : box.corners) json["corners"].push_back(Json::array({finite_or_null(x), finite_or_null(y)}));
  if (box.prediction.score) json["score"] = finite_or_null(*box.prediction.score);
  if (box.prediction.class_id) json["class"] = *box.prediction.class_id;
  if (box.prediction.label) json["label"] = *box.prediction.label;
  if (box.track != 0) json["track"] = box.track;
  if (!box.zones.empty()) json["zones"] = box.zones;
  if (const SecondResult* const second = box.second.get())
    json["then"] = second->result ? result_json(*second->result) : Json{{"skipped", second->skipped}, {"why", second->why}};
  return json;
}

void add_frame(const Detections::Frame& frame, Json& json) {
  if (frame.size) json["picture"] = {{"width", frame.size->width}, {"height", frame.size->height}};
  Json& boxes = json["boxes"] = Json::array();
  for (const Detection& box : frame.boxes) boxes.push_back(detection_json(box));
  if (frame.is_truncated) json["truncated"] = true;
}

Json json_of(const Detections& detections) {
  Json json{{"coordinates", detections.is_in_image ? "picture" : "model_input"}};
  if (!detections.is_batch && !detections.frames.empty()) {
    add_frame(detections.frames[0], json);
    return json;
  }
  Json& frames = json["pictures"] = Json::array();
  for (const Detections::Frame& frame : detections.frames) {
    Json& one = frames.emplace_back(Json::object());
    if (!frame.file.empty()) one["file"] = frame.file;
    add_frame(frame, one);
  }
  return json;
}

Json json_of(const Classes& classes) {
  if (classes.is_text) {
    const ScoredClass line = classes.rows.empty() || classes.rows[0].empty() ? ScoredClass{} : classes.rows[0][0];
    return Json{{"text", line.label.value_or("")}, {"text_score", finite_or_null(line.score.value_or(0))}};
  }
  Json rows = Json::array();
  for (const std::vector<ScoredClass>& row : classes.rows) {
    Json& list = rows.emplace_back(Json::array());
    for (const ScoredClass& prediction : row) {
      Json& entry = list.emplace_back(Json::object());
      if (prediction.class_id) entry["class"] = *prediction.class_id;
      if (prediction.score) entry["score"] = finite_or_null(*prediction.score);
      if (prediction.label) entry["label"] = *prediction.label;
    }
  }
  Json json = Json::object();
  if (rows.size() == 1)
    json["classes"] = std::move(rows[0]);
  else
    json["rows"] = std::move(rows);
  return json;
}

Json json_of(const OutputArrays& outputs) {
  Json json = object_for(4);
  Json& list = json["outputs"] = Json::array();
  for (const auto& [spec, values, strings] : outputs.arrays) {
    Json& output = list.emplace_back(object_for(4));
    output["name"] = spec.name;
    output["type"] = to_string(spec.dtype);
    output["shape"] = spec.shape;
    if (strings) output["values"] = *strings;
    if (const auto* integers = std::get_if<std::vector<std::int64_t>>(&values)) output["values"] = *integers;
    if (const auto* floats = std::get_if<std::vector<float>>(&values)) {
      Json& numbers = output["values"] = Json::array();
      for (const float value : *floats) numbers.push_back(finite_or_null(value));
    }
    if (!output.contains("values")) output["truncated"] = true;
  }
  for (const NamedValue& value : outputs.named) json["values"][value.name] = finite_or_null(value.value);
  for (const NamedValue& value : outputs.named)
    if (!value.unit.empty()) json["units"][value.name] = value.unit;
  for (const NamedValue& value : outputs.named) {
    if (value.is_alert && !json.contains("alerts")) json["alerts"] = Json::array();
    if (value.is_alert.value_or(false)) json["alerts"].push_back(value.name);
  }
  for (const NamedValue& value : outputs.named)
    if (value.reason && value.is_alert.value_or(false)) json["reasons"][value.name] = reason_json(*value.reason);
  return json;
}

}  // namespace

Json result_json(const ModelResult& result) {
  return std::visit([](const auto& kind) { return json_of(kind); }, result);
}

Json reason_json(const AlertReason& reason) {
  return {{"field", reason.field},
          {"check", reason.check},
          {"value", finite_or_null(reason.value)},
          {"low", finite_or_null(reason.low)},
          {"high", finite_or_null(reason.high)},
          {"text", describe(reason)}};
}

void add_origin(const ResultOrigin& origin, Json& object) {
  if (!origin.variant.empty()) object["variant"] = origin.variant;
  if (!origin.exit.empty()) object["exit"] = origin.exit;
  if (!origin.gate.empty()) object["gate"] = origin.gate;
  if (origin.is_repeated) object["repeated"] = true;
  if (origin.is_followed) object["followed"] = true;
  if (origin.is_shared) object["shared"] = true;
  if (origin.age) object["age_ms"] = static_cast<std::int64_t>(std::floor(origin.age->count()));
}

}  // namespace tideline
