#include "core/series/reading_keys.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <limits>
#include <span>
#include <string_view>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/encoding.h"
#include "core/base/quantities.h"
#include "core/base/text.h"
#include "core/series/time_zones.h"

namespace tideline::series {
namespace {

constexpr std::size_t kKeyNameBytesMax = 200;
constexpr std::size_t kFieldNamesMax = 1024;
constexpr std::array<std::string_view, 2> kDecimalNames{"point", "comma"};
constexpr std::array<std::string_view, 3> kDateOrderNames{"day-first", "month-first", "year-first"};
constexpr std::array<std::string_view, 2> kClockNames{"unix", "uptime"};
constexpr std::array<std::string_view, 2> kRepeatedHourNames{"first", "second"};
constexpr std::array<std::string_view, 4> kTimeUnitNames{"s", "ms", "us", "ns"};
constexpr std::array<std::string_view, 4> kOnInvalidNames{"skip", "repeat", "restart", "join"};

Result<std::size_t> read_choice(const YamlNode& node, std::span<const std::string_view> names) {
  TIDELINE_TRY(const std::string text, node.text());
  const auto found = std::ranges::find(names, text);
  if (found == names.end()) return node.error(fmt::format("expected {}, found '{}'", fmt::join(names, " or "), printable(text)));
  return static_cast<std::size_t>(found - names.begin());
}

Result<std::string> read_key_name(const YamlNode& node) {
  TIDELINE_TRY(std::string name, node.text());
  if (name.empty() || name.size() > kKeyNameBytesMax)
    return node.error(fmt::format("expected the name of a column or key, of at most {} bytes", kKeyNameBytesMax));
  return name;
}

Result<Millis> read_limit(const YamlNode& node) {
  TIDELINE_TRY(const std::string text, node.text());
  if (text == "never") return Millis(std::numeric_limits<double>::infinity());
  const auto gap = parse_seconds(text);
  if (!gap || gap->count() <= 0)
    return node.error(fmt::format("expected a duration above 0, such as 500ms or 90s, or `never`; found '{}'", printable(text)));
  return *gap;
}

std::string limit_text(Millis limit) { return std::isinf(limit.count()) ? "never" : fmt::format("{}ms", limit.count()); }

// Of an enumeration whose first value is kUnknown, which has no name.
template <typename Choice>
Status read_stated(const YamlNode& node, std::span<const std::string_view> names, Choice& choice) {
  if (!node.present()) return {};
  TIDELINE_TRY(const std::size_t index, read_choice(node, names));
  choice = static_cast<Choice>(index + 1);
  return {};
}

// After the keys that `time_format` excludes.
Status read_text_keys(YamlMap& map, ReadingFormat& format) {
  if (const YamlNode zone = map.optional("time_zone"); zone.present()) {
    TIDELINE_TRY(format.time_zone, zone.text());
    if (!is_time_zone(format.time_zone))
      return zone.error(
          fmt::format("expected local, UTC, an offset such as +01:00, or a name of this system's zone database "
                      "(tzdata) such as Europe/Prague, found '{}'",
                      printable(format.time_zone)));
    if (const auto minutes = offset_minutes(format.time_zone))
      format.time_zone = fmt::format("{}{:02}:{:02}", *minutes < 0 ? '-' : '+', std::abs(*minutes) / 60, std::abs(*minutes) % 60);
  }
  if (const YamlNode pattern = map.optional("time_format"); pattern.present()) {
    TIDELINE_TRY(format.time_format, pattern.text());
    if (format.time_format.size() > kTimeBytesMax || !is_time_format(format.time_format))
      return pattern.error(fmt::format(R"(expected a pattern such as "%d.%m.%Y %H:%M:%S", with a year, month and day or a time )"
                                       "of day, and without %Z; found '{}'",
                                       printable(format.time_format)));
    if (format.time == "none" || format.dates != DateOrder::kUnknown || format.clock != ClockKind::kUnknown ||
        format.time_unit_ms > 0)
      return pattern.error("it decides how times are read: remove `dates`, `clock`, `time_unit` or `time: none`");
  }
  if (const YamlNode encoding = map.optional("encoding"); encoding.present()) {
    TIDELINE_TRY(format.encoding, encoding.text());
    if (const auto known = to_utf8("", format.encoding); !known) return encoding.error(known.error().message);
  }
  return {};
}

}  // namespace

Status read_reading_keys(YamlMap& map, ReadingFormat& format, ReadingRules& rules) {
  if (const YamlNode time = map.optional("time"); time.present()) {
    TIDELINE_TRY(format.time, read_key_name(time));
  }
  if (const YamlNode sensor = map.optional("sensor"); sensor.present()) {
    TIDELINE_TRY(format.sensor, read_key_name(sensor));
    format.is_one_sensor = format.sensor == "none";
    if (format.is_one_sensor) format.sensor.clear();
  }
  if (const YamlNode decimal = map.optional("decimal"); decimal.present()) {
    TIDELINE_TRY(const std::size_t mark, read_choice(decimal, kDecimalNames));
    format.decimal = mark == 0 ? '.' : ',';
  }
  TIDELINE_CHECK_OK(read_stated(map.optional("dates"), kDateOrderNames, format.dates));
  TIDELINE_CHECK_OK(read_stated(map.optional("clock"), kClockNames, format.clock));
  TIDELINE_CHECK_OK(read_stated(map.optional("repeated_hour"), kRepeatedHourNames, format.repeated_hour));
  if (const YamlNode unit = map.optional("time_unit"); unit.present()) {
    TIDELINE_TRY(const std::size_t index, read_choice(unit, kTimeUnitNames));
    format.time_unit_ms = unit_ms_of_name(kTimeUnitNames[index]);
  }
  TIDELINE_CHECK_OK(read_text_keys(map, format));
  if (const YamlNode gap = map.optional("gap"); gap.present()) {
    TIDELINE_TRY(rules.gap, read_limit(gap));
  }
  if (const YamlNode invalid = map.optional("invalid"); invalid.present()) {
    TIDELINE_TRY(const std::size_t rule, read_choice(invalid, kOnInvalidNames));
    rules.on_invalid = static_cast<OnInvalid>(rule);
  }
  if (const YamlNode age = map.optional("max_age"); age.present()) {
    TIDELINE_TRY(rules.max_age, read_limit(age));
    if (rules.on_invalid != OnInvalid::kRepeat && rules.on_invalid != OnInvalid::kJoin)
      return age.error("it limits the age of values that are kept: also set `invalid: repeat` or `invalid: join`");
  }
  if (const YamlNode first = map.optional("first"); first.present()) {
    TIDELINE_TRY(rules.first, read_key_name(first));
    if (rules.on_invalid != OnInvalid::kJoin)
      return first.error("it names the field that begins a join: also set `invalid: join`");
  }
  return {};
}

std::vector<std::pair<std::string, std::string>> reading_keys_of(const ReadingFormat& format, const ReadingRules& rules) {
  std::vector<std::pair<std::string, std::string>> keys;
  if (!format.time.empty()) keys.emplace_back("time", format.time);
  if (!format.sensor.empty()) keys.emplace_back("sensor", format.sensor);
  if (format.is_one_sensor) keys.emplace_back("sensor", "none");
  if (format.decimal != 0) keys.emplace_back("decimal", kDecimalNames[format.decimal == '.' ? 0 : 1]);
  const auto add_stated = [&](const char* key, std::span<const std::string_view> names, auto choice) {
    if (const auto index = static_cast<std::size_t>(choice); index > 0) keys.emplace_back(key, names[index - 1]);
  };
  add_stated("dates", kDateOrderNames, format.dates);
  add_stated("clock", kClockNames, format.clock);
  add_stated("repeated_hour", kRepeatedHourNames, format.repeated_hour);
  for (const std::string_view unit : kTimeUnitNames)
    if (unit_ms_of_name(unit) == format.time_unit_ms) keys.emplace_back("time_unit", unit);
  if (!format.time_zone.empty()) keys.emplace_back("time_zone", format.time_zone);
  if (!format.time_format.empty()) keys.emplace_back("time_format", format.time_format);
  if (!format.encoding.empty()) keys.emplace_back("encoding", format.encoding);
  if (rules.gap) keys.emplace_back("gap", limit_text(*rules.gap));
  if (rules.max_age) keys.emplace_back("max_age", limit_text(*rules.max_age));
  if (!rules.first.empty()) keys.emplace_back("first", rules.first);
  if (rules.on_invalid != OnInvalid::kSkip)
    keys.emplace_back("invalid", kOnInvalidNames[static_cast<std::size_t>(rules.on_invalid)]);
  return keys;
}

Result<std::vector<std::string>> read_field_names(const YamlNode& node) {
  const auto list = node.list();
  const std::vector<YamlNode> entries = list ? *list : std::vector{node};
  if (entries.empty() || entries.size() > kFieldNamesMax)
    return node.error(fmt::format("expected 1 to {} names, such as [x, y, z]", kFieldNamesMax));
  std::vector<std::string> names;
  for (const YamlNode& entry : entries) {
    TIDELINE_TRY(std::string name, read_key_name(entry));
    if (std::ranges::count(names, name) > 0) return entry.error(fmt::format("'{}' is listed twice", printable(name)));
    names.push_back(std::move(name));
  }
  return names;
}

}  // namespace tideline::series
