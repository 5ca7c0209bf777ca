// What the files of this folder need to read an event's line. Include only from .cpp files.
#pragma once

#include <array>
#include <string>

#include <nlohmann/json.hpp>

namespace tideline::answers {

using Json = nlohmann::ordered_json;

// The keys of an answer that has classes or boxes, beside `outputs` of one that has arrays (docs/formats/event.schema.json).
inline constexpr std::array<const char*, 4> kThingKeys{"boxes", "classes", "pictures", "rows"};

// The label of a box or a class, its number where it has none, "text" of a box of text.
inline std::string class_name(const Json& entry) {
  if (!entry.is_object()) return "";
  if (entry.contains("label") && entry["label"].is_string()) return entry["label"];
  return entry.contains("class") ? entry["class"].dump() : "text";
}

inline std::string write_json(const Json& json) { return json.dump(-1, ' ', false, Json::error_handler_t::replace); }

}  // namespace tideline::answers
