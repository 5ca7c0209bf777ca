#include "core/series/json_readings.h"

#include <algorithm>
#include <charconv>
#include <limits>
#include <string>
#include <vector>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/text.h"
#include "core/series/cells.h"
#include "core/series/time_cells.h"
#include "core/series/time_parts.h"

namespace tideline::series {
namespace {

using ReadingJson = nlohmann::json;

constexpr double kAbsent = std::numeric_limits<double>::quiet_NaN();

// Python writes NaN, and C nan, where JSON has only null.
std::string with_nulls(std::string_view text) {
  std::string changed;
  bool is_in_string = false;
  for (std::size_t at = 0; at < text.size(); ++at) {
    const std::size_t sign = text[at] == '-' ? 1 : 0;
    if (!is_in_string && (text.substr(at + sign, 3) == "NaN" || text.substr(at + sign, 3) == "nan")) {
      changed += "null";
      at += 2 + sign;
      continue;
    }
    changed += text[at];
    if (text[at] == '"') is_in_string = !is_in_string;
    if (text[at] == '\\' && at + 1 < text.size()) changed += text[++at];
  }
  return changed;
}

ReadingJson parse_leniently(std::string_view text) {
  ReadingJson json = ReadingJson::parse(text, nullptr, false);
  if (json.is_discarded()) return ReadingJson::parse(with_nulls(text), nullptr, false);
  return json;
}

const ReadingJson* child_of(const ReadingJson& json, std::string_view key) {
  if (json.is_object()) {
    const auto found = json.find(key);
    return found == json.end() ? nullptr : &*found;
  }
  std::size_t index = 0;
  const auto [rest, error] = std::from_chars(key.data(), key.data() + key.size(), index);
  return json.is_array() && error == std::errc() && rest == key.data() + key.size() && index < json.size() ? &json[index]
                                                                                                           : nullptr;
}

// Keys may contain dots themselves, so the longest key that exists wins.
const ReadingJson* value_at(const ReadingJson& root, std::string_view path) {
  for (const ReadingJson* json = &root;;) {
    std::size_t end = path.size();
    const ReadingJson* child = nullptr;
    while ((child = child_of(*json, path.substr(0, end))) == nullptr) {
      end = end == 0 ? std::string_view::npos : path.rfind('.', end - 1);
      if (end == std::string_view::npos) return nullptr;
    }
    if (end == path.size()) return child;
    json = child;
    path.remove_prefix(end + 1);
  }
}

// Never the content of an array or object, whose depth has no limit.
std::string text_of_value(const ReadingJson* json) {
  if (json == nullptr) return {};
  if (json->is_string()) return json->get<std::string>();
  return json->is_structured() ? fmt::format("an {}", json->type_name()) : json->dump();
}

class JsonWalker {
 public:
  JsonWalker(std::size_t line, const ReadingFormat& format, const TakeReading& take)
      : line_(line), format_(format), take_(take) {}

  bool malformed(std::string_view why) const {
    Reading reading{.line = line_};
    add_fault(reading, ReadingFault::kMalformed, why);
    return take_(reading);
  }

  bool walk(const ReadingJson& json) const {
    const auto is_structured = [](const ReadingJson& each) { return each.is_structured(); };
    const bool is_batch =
        json.is_array() && !json.empty() && (width() == 1 || std::any_of(json.begin(), json.end(), is_structured));
    if (!is_batch) return read_one(json);
    return std::all_of(json.begin(), json.end(), [&](const ReadingJson& each) { return read_one(each); });
  }

 private:
  std::size_t width() const { return format_.fields.empty() ? format_.width : format_.fields.size(); }
  std::string_view field(std::size_t i) const { return i < format_.fields.size() ? format_.fields[i] : std::string_view(); }

  void add(Reading& reading, const ReadingJson* json, std::string_view name) const {
    if (json != nullptr && json->is_number()) return reading.values.push_back(json->get<double>());
    const std::string text = text_of_value(json);
    const auto value = NumberReader(format_.decimal, '.').read(text);
    if (!value) add_fault(reading, ReadingFault::kMalformed, value.error().message);
    add_value(reading, value ? *value : CellValue{kAbsent, ReadingFault::kMalformed}, name, text);
  }

  void add_time(Reading& reading, const ReadingJson* json, std::string_view key) const {
    WrittenTime& time = reading.written.emplace(WrittenTime{.text = text_of_value(json), .unit_ms = unit_ms_of_name(key)});
    if (is_time_cell(time.text)) return;
    if (json->is_number())
      time.number = json->get<double>();
    else if (const auto number = NumberReader(format_.decimal, '.').read(time.text); number && is_number_cell(time.text))
      time.number = number->number;
  }

  // Completes a day with the keys `hour`, `minute` and `second`.
  static void add_hour(WrittenTime& time, const ReadingJson& object) {
    if (time.number || time.text.find(':') != std::string::npos) return;
    std::string parts;
    for (const char* key : {"hour", "minute", "second"}) {
      const auto part = object.find(key);
      if (part == object.end()) break;
      parts += (parts.empty() ? "" : ":") + text_of_value(&*part);
    }
    const std::string whole = time.text + " " + with_colons(parts, 0).value_or(parts);
    if (!parts.empty() && is_time_cell(whole)) time.text = whole;
  }

  bool read_one(const ReadingJson& json) const {
    if (json.is_object()) return read_object(json);
    if (!format_.sensor.empty() || (!format_.time.empty() && format_.time != "none"))
      return malformed("expected an object, since `time` or `sensor` names a key");
    Reading reading{.line = line_};
    if (!json.is_array()) add(reading, &json, field(0));
    for (std::size_t i = 0; json.is_array() && i < json.size(); ++i) add(reading, &json[i], field(i));
    return take_(reading);
  }

  const ReadingJson* find_time(const ReadingJson& object, std::string_view& key) const {
    key = format_.time;
    if (!format_.time.empty()) return format_.time == "none" ? nullptr : value_at(object, format_.time);
    const ReadingJson* found = nullptr;
    // Keys are sorted, so "time" wins over "date".
    for (auto entry = object.begin(); entry != object.end(); ++entry) {
      if (entry->is_null() || !is_time_name(entry.key()) || std::ranges::count(format_.fields, entry.key()) > 0) continue;
      found = &*entry;
      key = entry.key();
    }
    return found;
  }

  bool read_object(const ReadingJson& object) const {
    std::string_view time_key;
    const ReadingJson* const time = find_time(object, time_key);
    const ReadingJson* const sensor = format_.sensor.empty() ? nullptr : value_at(object, format_.sensor);
    std::vector<const ReadingJson*> values;
    for (const std::string& name : format_.fields) values.push_back(value_at(object, name));
    if (format_.fields.empty()) {
      for (const ReadingJson& value : object)
        if (value.is_number() && &value != time && &value != sensor) values.push_back(&value);
      // The order of keys means nothing in JSON.
      if (values.size() != 1 || width() > 1) return malformed("a JSON object needs `fields`: the keys to read, in order");
    }
    const bool is_batch = values[0] != nullptr && values[0]->is_array() && !values[0]->empty();
    const std::size_t count = is_batch ? values[0]->size() : 1;
    const auto has_count = [&](const ReadingJson* value) {
      return value != nullptr && value->is_array() && value->size() == count;
    };
    if (is_batch && !std::ranges::all_of(values, has_count)) return malformed("the fields are arrays of different lengths");
    const bool has_each_time = is_batch && has_count(time);
    for (std::size_t row = 0; row < count; ++row) {
      Reading reading{.line = line_};
      for (std::size_t i = 0; i < values.size(); ++i) add(reading, is_batch ? &(*values[i])[row] : values[i], field(i));
      if (time != nullptr) add_time(reading, has_each_time ? &(*time)[row] : time, time_key);
      if (reading.written && !format_.fields.empty()) add_hour(*reading.written, object);
      reading.shares_time = row > 0 && !has_each_time;
      reading.sensor = text_of_value(sensor);
      for (const std::string& label : format_.labels) reading.labels.push_back(text_of_value(value_at(object, label)));
      // Another kind of message on the same topic lacks the fields too, and counts as missing.
      if (reading.fault == ReadingFault::kNone && time == nullptr && !format_.time.empty() && format_.time != "none")
        add_fault(reading, ReadingFault::kMalformed, fmt::format("the time '{}' is missing", printable(format_.time)));
      if (reading.fault == ReadingFault::kNone && !format_.sensor.empty() && reading.sensor.empty())
        add_fault(reading, ReadingFault::kMalformed, "the sensor's name is missing");
      if (!take_(reading)) return false;
    }
    return true;
  }

  std::size_t line_;
  const ReadingFormat& format_;
  const TakeReading& take_;
};

}  // namespace

bool looks_like_json(std::string_view text) {
  const std::size_t first = text.find_first_not_of(" \t\r\n");
  if (first == std::string_view::npos || (text[first] != '{' && text[first] != '[')) return false;
  const std::size_t second = text.find_first_not_of(" \t\r\n", first + 1);
  return text[first] == '{' || second == std::string_view::npos ||
         std::string_view("[]{\"-0123456789nNtf").find(text[second]) != std::string_view::npos;
}

bool is_json(std::string_view text) { return !parse_leniently(text).is_discarded(); }

bool read_json(std::string_view text, std::size_t line, const ReadingFormat& format, const TakeReading& take) {
  const JsonWalker walker(line, format, take);
  const ReadingJson json = parse_leniently(text);
  return json.is_discarded() ? walker.malformed(fmt::format("expected JSON, found '{}'", printable(text, 60)))
                             : walker.walk(json);
}

}  // namespace tideline::series
