#include "core/series/json_readings.h"

#include <algorithm>
#include <charconv>
#include <limits>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/text.h"
#include "core/series/cells.h"
#include "core/series/time_cells.h"
#include "core/series/time_columns.h"

namespace tideline::series {
namespace {

using ReadingJson = nlohmann::json;

// Of one object.
constexpr std::size_t kUnusedKeysMax = 256, kUnusedBytesMax = 200;
// Of a text, in which the order of its keys is looked up.
constexpr std::size_t kKeyOrderBytesMax = 4096;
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
  JsonWalker(std::string_view text, std::size_t line, const ReadingFormat& format, const TakeReading& take)
      : beginning_(text.substr(0, kKeyOrderBytesMax)),
        line_(line),
        format_(format),
        take_(take),
        pattern_(parse_time_pattern(format.time)) {}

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

  // `row`: of a batch, whose times may be arrays.
  WrittenTime time_of(const ReadingJson& object, const TimePlace& place, std::optional<std::size_t> row) const {
    const ReadingJson* json = nullptr;
    WrittenTime time = place.read([&](const TimePiece& piece) {
      json = value_at(object, *piece.name);
      if (row && json != nullptr && json->is_array() && *row < json->size()) json = &(*json)[*row];
      return text_of_value(json);
    });
    time.has_other_columns =
        object.size() > place.pieces.size() + width() + format_.labels.size() + (format_.sensor.empty() ? 0U : 1U);
    if (!place.is_number(time.text)) return time;
    const bool is_plain = place.pieces.size() == 1 && json != nullptr && json->is_number();
    if (const auto value = NumberReader(is_plain ? '.' : format_.decimal, '.').read(time.text)) time.number = value->number;
    return time;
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

  // Messages often have dates of other things, so only a usual name is presumed.
  TimePlaces find_time(const ReadingJson& object) const {
    if (format_.time == "none") return {};
    if (!pattern_.empty()) return {TimePlace(pattern_, format_), {}};
    if (!format_.time.empty() && !object.contains(format_.time)) return {TimePlace({{.name = format_.time}}, format_), {}};
    std::vector<FreeColumn> keys;
    std::optional<std::size_t> stated;
    for (auto entry = object.begin(); entry != object.end(); ++entry) {
      const std::string& key = entry.key();
      const ReadingJson& first = entry->is_array() && !entry->empty() ? entry->front() : *entry;
      const bool is_free =
          key != format_.sensor && std::ranges::count(format_.fields, key) + std::ranges::count(format_.labels, key) == 0;
      if (key == format_.time || (is_free && !first.is_null() && keys.size() < kUnusedKeysMax))
        keys.push_back({key, beginning_.find('"' + key + '"'), {text_of_value(&first)}, first.is_number(), key == format_.time});
    }
    // In the order of the text, as columns are.
    std::ranges::stable_sort(keys, {}, &FreeColumn::position);
    for (std::size_t i = 0; i < keys.size(); ++i) {
      keys[i].position = i;
      if (keys[i].is_named && !format_.time.empty()) stated = i;
    }
    TimePlaces places = find_times(keys, stated, false, format_);
    // An ambiguous date under an unusual name, such as 01/02/2026, could reject readings that need no time.
    std::erase_if(places.possible, [&](const TimePlace& place) {
      const std::string& text = keys[place.pieces[0].column].cells[0];
      const std::size_t mark = text.find_first_of("/-");
      return !place.common.is_usual && !place.is_verbatim && mark <= 2 && is_whole_number(text.substr(mark + 1, 1));
    });
    return places;
  }

  // The top-level keys that lead to nothing that is read.
  std::vector<UnusedCell> find_unused(const ReadingJson& object, const std::vector<TimePiece>& time,
                                      const std::vector<const ReadingJson*>& values) const {
    std::vector<UnusedCell> unused;
    for (auto entry = object.begin(); entry != object.end(); ++entry) {
      const std::string& key = entry.key();
      const auto is_below = [&](const std::string& path) {
        return path.starts_with(key) && (path.size() == key.size() || path[key.size()] == '.');
      };
      if (std::ranges::count(values, &*entry) > 0 || is_below(format_.sensor) || std::ranges::any_of(format_.fields, is_below) ||
          std::ranges::any_of(format_.labels, is_below) ||
          std::ranges::any_of(time, [&](const TimePiece& piece) { return piece.name && is_below(*piece.name); }))
        continue;
      const ReadingJson& first = entry->is_array() && !entry->empty() ? entry->front() : *entry;
      unused.push_back({key.substr(0, kUnusedBytesMax), text_of_value(&first).substr(0, kUnusedBytesMax)});
      // Telegraf has the machine's name in "tags".
      for (auto inner = entry->begin(); entry->is_object() && inner != entry->end() && unused.size() < kUnusedKeysMax; ++inner)
        if (inner->is_string())
          unused.push_back({(key.substr(0, kUnusedBytesMax) + "." + inner.key()).substr(0, kUnusedBytesMax),
                            text_of_value(&*inner).substr(0, kUnusedBytesMax)});
      if (unused.size() == kUnusedKeysMax) break;
    }
    return unused;
  }

  bool read_object(const ReadingJson& object) const {
    const auto [presumed, possible] = find_time(object);
    const std::vector<TimePiece> pieces = presumed ? presumed->pieces : std::vector<TimePiece>();
    std::vector<const ReadingJson*> times;
    for (const TimePiece& piece : pieces)
      if (piece.name) times.push_back(value_at(object, *piece.name));
    const bool has_time = !times.empty() && std::ranges::count(times, nullptr) == 0;
    const ReadingJson* const sensor = format_.sensor.empty() ? nullptr : value_at(object, format_.sensor);
    std::vector<const ReadingJson*> values;
    for (const std::string& name : format_.fields) values.push_back(value_at(object, name));
    if (format_.fields.empty()) {
      for (const ReadingJson& value : object)
        if (value.is_number() && std::ranges::count(times, &value) == 0 && &value != sensor) values.push_back(&value);
      // The order of keys means nothing in JSON.
      if (values.size() != 1 || width() > 1) return malformed("a JSON object needs `fields`: the keys to read, in order");
    }
    const bool is_batch = values[0] != nullptr && values[0]->is_array() && !values[0]->empty();
    const std::size_t count = is_batch ? values[0]->size() : 1;
    const auto has_count = [&](const ReadingJson* value) {
      return value != nullptr && value->is_array() && value->size() == count;
    };
    if (is_batch && !std::ranges::all_of(values, has_count)) return malformed("the fields are arrays of different lengths");
    std::vector<UnusedCell> unused = find_unused(object, pieces, values);
    for (const TimePlace& each : possible) times.push_back(value_at(object, *each.pieces.back().name));
    const bool has_each_time = is_batch && std::ranges::any_of(times, has_count);
    for (std::size_t row = 0; row < count; ++row) {
      Reading reading{.line = line_};
      for (std::size_t i = 0; i < values.size(); ++i) add(reading, is_batch ? &(*values[i])[row] : values[i], field(i));
      if (has_time) reading.written = time_of(object, *presumed, has_each_time ? std::optional(row) : std::nullopt);
      for (const auto& each : possible)
        reading.possible_times.push_back(time_of(object, each, is_batch ? std::optional(row) : std::nullopt));
      if (row == 0) reading.unused = std::exchange(unused, {});
      reading.shares_time = row > 0 && !has_each_time;
      reading.sensor = text_of_value(sensor);
      for (const std::string& label : format_.labels) reading.labels.push_back(text_of_value(value_at(object, label)));
      // Another kind of message on the same topic lacks the fields too, and counts as missing.
      if (reading.fault == ReadingFault::kNone && !has_time && !format_.time.empty() && format_.time != "none")
        add_fault(reading, ReadingFault::kMalformed, fmt::format("the time '{}' is missing", printable(format_.time)));
      if (reading.fault == ReadingFault::kNone && !has_time && !format_.time_format.empty())
        add_fault(reading, ReadingFault::kMalformed, "no key has a time that fits `time_format`");
      if (reading.fault == ReadingFault::kNone && !format_.sensor.empty() && reading.sensor.empty())
        add_fault(reading, ReadingFault::kMalformed, "the sensor's name is missing");
      if (!take_(reading)) return false;
    }
    return true;
  }

  std::string_view beginning_;
  std::size_t line_;
  const ReadingFormat& format_;
  const TakeReading& take_;
  std::vector<TimePiece> pattern_;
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
  const JsonWalker walker(text, line, format, take);
  const ReadingJson json = parse_leniently(text);
  return json.is_discarded() ? walker.malformed(fmt::format("expected JSON, found '{}'", printable(text, 60)))
                             : walker.walk(json);
}

void read_json_keys(std::string_view text, const std::function<void(const std::string&)>& take) {
  const ReadingJson root = parse_leniently(text);
  for (std::vector<const ReadingJson*> open{&root}; !open.empty();) {
    const ReadingJson& json = *open.back();
    open.pop_back();
    for (auto entry = json.begin(); json.is_structured() && entry != json.end(); ++entry) {
      if (json.is_object()) take(entry.key());
      if (entry->is_structured()) open.push_back(&*entry);
    }
  }
}

}  // namespace tideline::series
