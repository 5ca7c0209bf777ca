#include "core/series/time_zones.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstdlib>
#include <ctime>
#include <filesystem>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/text.h"

namespace tideline::series {
namespace {

constexpr std::size_t kFoundZonesMax = 64;
// Words that name a zone, but not which: CST lies in America and in China, and many who write CET mean its summer time too.
constexpr std::string_view kZoneWords =
    " acdt acst adt aedt aest akdt akst ast awst brt bst cdt cest cet cst edt eest eet est hkt hst ist jst kst mdt mesz mez msk"
    " mst nzdt nzst pdt pht pst sast sgt wet wib wita ept cpt mpt ppt central eastern mountain pacific universal zulu ";
// Only in capitals.
constexpr std::string_view kShortZoneWords = " CT ET MT PT ";
constexpr std::string_view kZoneAreas = " africa america antarctica asia atlantic australia europe ";
constexpr std::string_view kOtherZoneAreas = " brazil canada etc indian pacific us ";

std::optional<cctz::time_zone> load_zone(const std::string& name) {
  if (const auto minutes = offset_minutes(name))
    return is_offset(*minutes) ? std::optional(cctz::fixed_time_zone(std::chrono::minutes(*minutes))) : std::nullopt;
  // A sender chooses the name. The library would open any path, and keeps every name that it was asked for.
  const char* const folder = std::getenv("TZDIR");
  const std::string path = fmt::format("{}/{}", folder != nullptr && *folder != '\0' ? folder : "/usr/share/zoneinfo", name);
  std::error_code ignored;
  if (!is_zone_path(name) || !std::filesystem::is_regular_file(path, ignored)) return std::nullopt;
  cctz::time_zone zone;
  return cctz::load_time_zone(name, &zone) ? std::optional(zone) : std::nullopt;
}

// East of UTC, with its abbreviation. No zone: local time, where the C library also knows the rules that TZ may spell out.
std::pair<double, std::string_view> offset_at(const std::optional<cctz::time_zone>& zone, double utc_ms) {
  const auto seconds = static_cast<std::time_t>(std::floor(utc_ms / 1e3));
  if (zone) {
    const auto found = zone->lookup(cctz::time_point<cctz::seconds>(cctz::seconds(seconds)));
    return {1e3 * found.offset, found.abbr};
  }
  std::tm parts{.tm_zone = ""};
  (void)::localtime_r(&seconds, &parts);
  return {1e3 * static_cast<double>(parts.tm_gmtoff), parts.tm_zone};
}

std::optional<Moments> moments_in(const std::optional<cctz::time_zone>& zone, double ms, bool is_day, std::string_view word) {
  // No zone changes its offset twice within two days.
  const double before = offset_at(zone, ms - kDayMs).first, after = offset_at(zone, ms + kDayMs).first;
  if (before == after && word.empty()) return Moments{ms - before, ms - before};
  const auto fits = [&](double offset) {
    const auto [found, abbreviation] = offset_at(zone, ms - offset);
    return found == offset && (word.empty() || word == abbreviation);
  };
  // Some zones change at midnight, and the day exists all the same.
  if (!fits(before) && !fits(after)) return is_day ? std::optional(Moments{ms - before, ms - before}) : std::nullopt;
  const double first_ms = ms - (fits(before) ? before : after);
  return Moments{first_ms, fits(after) && !is_day ? ms - after : first_ms};
}

// "Berlin" or "New York", by the database, and names such as "Alaska Standard Time".
bool is_zone_description(std::string text) {
  const std::string lower = lower_case(text);
  if (lower.ends_with(" standard time") || lower.ends_with(" daylight time")) return !lower.starts_with("local");
  std::ranges::replace(text, ' ', '_');
  return std::ranges::any_of(std::array{"Africa/", "America/", "Asia/", "Australia/", "Europe/", "Pacific/"},
                             [&](const char* area) { return load_zone(area + text).has_value(); });
}

// "TimeCET" as "Time CET".
std::string with_separate_capitals(std::string text) {
  for (std::size_t at = 1; at + 1 < text.size(); ++at) {
    const auto is_capital = [&](std::size_t i) { return text[i] >= 'A' && text[i] <= 'Z'; };
    if (text[at - 1] >= 'a' && text[at - 1] <= 'z' && is_capital(at) && is_capital(at + 1)) text.insert(at++, " ");
  }
  return text;
}

}  // namespace

bool is_time_zone(const std::string& text) { return text == "local" || load_zone(text); }

std::string zone_in_name(std::string_view name) {
  std::string text = with_separate_capitals(std::string(name.substr(0, kTimeBytesMax)));
  if (const std::size_t minus = text.find("\u2212"); minus != std::string::npos) text.replace(minus, 3, "-");
  const std::string lower = lower_case(text);
  for (std::size_t at = 0, end = 0; at < text.size(); at = end + 1) {
    end = std::min(lower.find_first_not_of("abcdefghijklmnopqrstuvwxyz", at), text.size());
    std::string word = lower.substr(at, end - at), rest = text.substr(at, text.find_first_of(")]>", at) - at);
    const bool is_bracketed = at > 0 && (text[at - 1] == '(' || text[at - 1] == '[');
    if ((text[end] == '/' && is_among(word, kOtherZoneAreas)) ||
        ((text[end] == '/' || text[end] == '_') && is_among(word, kZoneAreas)))
      return rest.substr(0, rest.find(' '));
    if (at > 0 && word.size() <= 1 && (is_bracketed || rest.find(':') != std::string::npos) && offset_minutes(rest)) return rest;
    if (is_bracketed && ((rest.size() == word.size() && is_zone_name(rest)) || is_zone_description(rest))) return rest;
    if (at > 0 && rest.size() == word.size() && is_among(rest, kShortZoneWords)) return rest;
    // In front of other words, "Ist" and "est" mean something else.
    if (is_among(word, kZoneWords) && (at > 0 || word.size() > 4 || is_zone_name(text.substr(0, end)))) return word;
    const std::size_t found = std::min(word.find("utc"), word.find("gmt"));
    if (found == std::string::npos || word.starts_with("outc")) continue;
    // No word ends in "utc", but abbreviations such as "mgmt" end in "gmt".
    const std::string before = word.substr(0, found);
    if (word[found] == 'g' && found > 0 && !before.ends_with("time") && !before.ends_with("date") && !before.ends_with("stamp"))
      continue;
    // Any other word may change its meaning, as in "GMT/BST".
    const std::size_t from = at + found, to = std::min(lower.find_first_not_of("0123456789+-: ", from + 3), text.size());
    std::string behind = lower.substr(to);
    std::erase_if(behind, [](char each) { return std::string_view(" _)]>").find(each) != std::string_view::npos; });
    return std::string(trim_blanks(behind.empty() || is_time_name(behind) ? text.substr(from, to - from) : text));
  }
  return {};
}

std::string_view zone_in_cell(std::string_view cell) {
  const std::string_view zone = cell.substr(0, cell.find(" ("));
  if (zone.size() < 3 || zone.size() > kTimeBytesMax) return {};
  if (const std::size_t slash = zone.find('/'); slash != zone.npos) {
    const std::string area = lower_case(zone.substr(0, slash));
    return is_zone_path(zone) && (is_among(area, kZoneAreas) || is_among(area, kOtherZoneAreas)) ? zone : "";
  }
  const bool is_offset_text = zone.starts_with("UTC") || zone.starts_with("GMT") || (zone.size() == 6 && zone[3] == ':');
  // WET is rather the state of a leak sensor.
  return (is_offset_text ? offset_minutes(zone).has_value()
                         : is_zone_name(zone) && zone != "WET" && is_among(lower_case(zone), kZoneWords))
             ? zone
             : "";
}

const char* why_no_moment(const TimeCell& cell) {
  if (cell.kind == TimeCell::Kind::kUtc) return "has an impossible offset: if it is an interval, put spaces around the dash";
  if (!cell.zone.empty())
    return "has an unclear zone: set `time_zone` to a name such as Europe/Prague, which uses it at that time";
  return "does not exist in its zone, since summer time begins: set the sensor's `time_zone`, such as UTC or +01:00";
}

const std::optional<cctz::time_zone>& TimeZones::find(const std::string& name) {
  if (const auto known = found_.find(name); known != found_.end()) return known->second;
  if (found_.size() == kFoundZonesMax) found_.clear();
  return found_[name] = load_zone(name);
}

Status TimeZones::check_local(std::string_view cell, double utc_ms) {
  const std::string name(stated_.empty() ? zone_in_cell(cell) : "");
  if (name.empty() || name == ::tzname[0] || name == ::tzname[1]) return {};
  const bool is_abbreviation = name.find('/') == std::string::npos && !offset_minutes(name);
  if (!is_abbreviation && (!find(name) || offset_at(find(name), utc_ms).first == offset_at(std::nullopt, utc_ms).first))
    return {};
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("the zone of the times is unclear, because the data mention '{}', which is not this machine's: set "
                           "`time_zone` to a name such as Europe/Prague, an offset such as +01:00, or local",
                           printable(name))};
}

Result<std::optional<Moments>> TimeZones::moments_of(const TimeCell& cell, double ms, const std::string& of_name) {
  if (cell.kind != TimeCell::Kind::kLocal) return is_offset(cell.zone_minutes) ? std::optional(Moments{ms, ms}) : std::nullopt;
  const auto is_full_name = [](const std::string& name) { return name.find('/') != std::string::npos; };
  if (is_full_name(cell.zone)) return find(cell.zone) ? moments_in(find(cell.zone), ms, false, "") : std::nullopt;
  const std::optional<cctz::time_zone> zone = find(stated_.empty() ? of_name : stated_);
  if (!cell.zone.empty()) {
    const std::optional<Moments> moments = moments_in(zone, ms, false, cell.zone);
    return moments || !find(cell.zone) ? moments : moments_in(find(cell.zone), ms, false, cell.zone);
  }
  if (!stated_.empty() || of_name.empty() || (zone && (is_full_name(of_name) || offset_minutes(of_name))))
    return moments_in(zone, ms, !cell.has_time_of_day, "");
  if (lower_case(of_name) == lower_case(::tzname[0]) || lower_case(of_name) == lower_case(::tzname[1]))
    return moments_in(std::nullopt, ms, !cell.has_time_of_day, "");
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("the zone '{}' in the time's name is unclear: set `time_zone` to a name such as Europe/Prague, an "
                           "offset such as +01:00, or local",
                           printable(of_name))};
}

}  // namespace tideline::series
