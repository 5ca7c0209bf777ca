#include "core/series/time_zones.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <filesystem>
#include <vector>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/text.h"
#include "core/series/cells.h"

namespace tideline::series {
namespace {

constexpr std::size_t kFoundZonesMax = 64;
// Words that name a zone, but not which: CST lies in America and in China, and many who write CET mean its summer time too.
constexpr std::string_view kZoneWords =
    " acdt acst adt aedt aest akdt akst ast awst brt bst cdt cest cet cst edt eest eet est hkt hst ist jst kst mdt mesz mez msk"
    " mst nzdt nzst pdt pht pst sast sgt wet wib wita ept cpt mpt ppt central eastern mountain pacific universal zulu ";
// Only in capitals.
constexpr std::string_view kShortZoneWords = " CT ET MT PT UT ";
// What may qualify a time's name, in brackets or in front of "Time". Any other word there may be a zone, in any language.
constexpr std::string_view kPlainWords =
    " & acq acquisition actual alarm am arrival batch begin capture captured client clock collected collection computer"
    " created creation current cycle data date detection device elapsed end entry event finish format heure hora host hour"
    " hours inspection interval iso last local locale log logged logger logging lokal lokalzeit measure measured measurement"
    " message meter micros millis ntp obs observation observed of ora ortszeit pc period pm process production read reading"
    " real receive received record recorded recording reference report reported rfc rtc run sample sampled sampling scan sec"
    " seconds sensor server shift site start station stop system test the time trigger update updated us valid wake wall ";
constexpr std::string_view kPatternLetters = "adfhjmnsty";
// Without separators.
constexpr auto kZoneLabels = std::to_array<std::string_view>({"timezone", "zeitzone", "utcoffset", "gmtoffset", "tzoffset"});
constexpr std::string_view kZoneAreas = " africa america antarctica asia atlantic australia europe ";
constexpr std::string_view kOtherZoneAreas = " brazil canada etc indian pacific us ";

std::string zone_folder() {
  const char* const folder = std::getenv("TZDIR");
  return folder != nullptr && *folder != '\0' ? folder : "/usr/share/zoneinfo";
}

// "America/New_York" for "new york" or "new_york"; empty for a place that the database lacks.
std::string zone_of_city(std::string city) {
  static const std::map<std::string, std::string> zones = [] {
    std::map<std::string, std::string> found;
    std::error_code ignored;
    for (const std::string area : {"Africa/", "America/", "Asia/", "Australia/", "Europe/"})
      for (const auto& entry : std::filesystem::directory_iterator(zone_folder() + "/" + area, ignored))
        found[lower_case(entry.path().filename().string())] = area + entry.path().filename().string();
    return found;
  }();
  std::ranges::replace(city, ' ', '_');
  const auto zone = zones.find(lower_case(city));
  return zone == zones.end() ? "" : zone->second;
}

std::optional<cctz::time_zone> load_zone(const std::string& name) {
  if (const auto minutes = offset_minutes(name))
    return is_offset(*minutes) ? std::optional(cctz::fixed_time_zone(std::chrono::minutes(*minutes))) : std::nullopt;
  // A sender chooses the name. The library would open any path, and keeps every name that it was asked for.
  std::error_code ignored;
  if (!is_zone_path(name) || !std::filesystem::is_regular_file(zone_folder() + "/" + name, ignored)) return std::nullopt;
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

std::vector<std::string> words_in(const std::string& text, const char* separators) {
  std::vector<std::string> words;
  for (std::size_t at = 0, end = 0; (at = text.find_first_not_of(separators, end)) != std::string::npos;) {
    end = std::min(text.find_first_of(separators, at), text.size());
    words.push_back(text.substr(at, end - at));
  }
  return words;
}

// The first city of the zone database that it names.
std::string city_in(const std::string& text) {
  const std::vector<std::string> words = words_in(text, " \t_,.:;=()[]\"");
  for (std::size_t i = 0; i < words.size(); ++i)
    for (const std::string& city : {i + 1 < words.size() ? words[i] + " " + words[i + 1] : "", words[i]})
      if (!zone_of_city(city).empty()) return city;
  return {};
}

// As the database does: "cdt" for "central daylight time", and "cet" for its German name.
std::string abbreviated(const std::string& name) {
  // China Standard Time is not Chicago's CST.
  if (!name.ends_with(" time") || !is_among(name.substr(0, name.find(' ')), kZoneWords))
    return name == "mez" ? "cet" : name == "mesz" ? "cest" : name;
  std::string initials;
  for (const std::string& word : words_in(name, " ")) initials += word.front();
  return initials;
}

bool is_plain_qualifier(const std::string& text) {
  if (is_zone_name(text) && !text.contains('/')) return false;
  return std::ranges::all_of(words_in(lower_case(text), " 0123456789+-_.,:/'"), [](const auto& word) {
    return word.find_first_not_of(kPatternLetters) == std::string::npos || is_among(word, kPlainWords);
  });
}

// "TimeCET" as "Time CET".
std::string with_separate_capitals(std::string text) {
  for (std::size_t at = 1; at + 1 < text.size(); ++at) {
    const auto is_capital = [&](std::size_t i) { return text[i] >= 'A' && text[i] <= 'Z'; };
    if (text[at - 1] >= 'a' && text[at - 1] <= 'z' && is_capital(at) && is_capital(at + 1)) text.insert(at++, " ");
  }
  return text;
}

// The zone that a cell consists of, such as "UTC", "+02:00", "EDT" or "Europe/Berlin (+02:00)"; empty for any other.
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

}  // namespace

bool is_time_zone(const std::string& text) { return text == "local" || load_zone(text); }

bool has_zone_label(std::string_view text) {
  std::string joined = lower_case(text);
  std::erase_if(joined, [](char each) { return each == ' ' || each == '_' || each == '-'; });
  return joined == "tz" || std::ranges::any_of(kZoneLabels, [&](std::string_view label) { return joined.contains(label); });
}

std::string zone_in_name(std::string_view name) {
  std::string text = with_separate_capitals(std::string(name.substr(0, kTimeBytesMax)));
  if (const std::size_t minus = text.find("\u2212"); minus != std::string::npos) text.replace(minus, 3, "-");
  const std::string lower = lower_case(text);
  std::string unclear;
  for (std::size_t at = 0, end = 0; at < text.size(); at = end + 1) {
    end = std::min(lower.find_first_not_of("abcdefghijklmnopqrstuvwxyz", at), text.size());
    std::string word = lower.substr(at, end - at), rest = text.substr(at, text.find_first_of(")]>", at) - at);
    const bool is_bracketed = at > 0 && (text[at - 1] == '(' || text[at - 1] == '[');
    if ((text[end] == '/' && is_among(word, kOtherZoneAreas)) ||
        ((text[end] == '/' || text[end] == '_') && is_among(word, kZoneAreas)))
      return rest.substr(0, rest.find(' '));
    if (at > 0 && word.size() <= 1 && (is_bracketed || word == "z" || rest.size() >= std::strlen("+0100")) &&
        offset_minutes(rest))
      return rest;
    if (is_bracketed && unclear.empty() && !is_plain_qualifier(rest)) unclear = rest;
    if (rest.size() == word.size() && is_among(rest, kShortZoneWords)) return rest;
    // In front of other words, "Ist" and "est" mean something else.
    if (is_among(word, kZoneWords) && (at > 0 || word.size() > 3 || is_zone_name(text.substr(0, end))))
      return text[end] == '/' || is_bracketed ? rest : word;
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
  if (unclear.empty()) unclear = city_in(text);
  return unclear.empty() && lower.ends_with(" time") && !is_plain_qualifier(text) ? text : unclear;
}

std::string zone_in_text(std::string_view text) {
  const std::vector<std::string> words = words_in(std::string(text), " \t,;=()[]\"");
  const bool is_labelled = has_zone_label(text);
  for (std::size_t i = 0; i < words.size(); ++i) {
    std::string word = words[i].substr(0, words[i].find_last_not_of(".:") + 1);
    const std::string before = i > 0 ? lower_case(words[i - 1]) : "", next = i + 1 < words.size() ? lower_case(words[i + 1]) : "";
    // The zone of a date, such as that of the export.
    if ((before.contains(':') && before.front() <= '9') || before == "am" || before == "pm" || next.starts_with("offset"))
      continue;
    if (!zone_in_cell(word).empty() && (is_labelled || word.front() > '9')) return word;
    if (next.starts_with("time") && is_among(lower_case(word), " standard daylight eastern central mountain pacific "))
      return word + " " + next;
  }
  const auto is_time = [](const std::string& word) { return is_among(lower_case(word), " time times timestamps "); };
  std::string city = is_labelled || std::ranges::any_of(words, is_time) ? city_in(std::string(text)) : "";
  return city.empty() && is_labelled && !words.empty() ? words.back() : city;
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

bool TimeZones::is_local(const std::string& zone, double utc_ms) {
  const auto [offset_ms, abbreviation] = offset_at(std::nullopt, utc_ms);
  // "CET" over times in summer may or may not include summer time. "CET/CEST" is clear.
  for (const std::string& name : words_in(lower_case(zone), "/"))
    if (name == "local" || abbreviated(name) == lower_case(abbreviation)) return true;
  if (const Result<CellValue> value = NumberReader(0, '.').read(zone);
      value && std::ranges::any_of(std::array{kHourMs, 6e4, 1e3}, [&](double unit) { return value->number * unit == offset_ms; }))
    return true;
  const std::optional<cctz::time_zone>& exact = find(zone.contains('/') || offset_minutes(zone) ? zone : zone_of_city(zone));
  return exact && offset_at(exact, utc_ms).first == offset_ms;
}

Status TimeZones::check_local(std::string_view name, std::string_view cell, double utc_ms) {
  if (!stated_.empty()) return {};
  std::string zone(zone_in_cell(cell));
  if (zone.empty() && has_zone_label(name)) zone = trim_blanks(cell.substr(0, kTimeBytesMax));
  if (zone.empty() || is_local(zone, utc_ms)) return {};
  return Error{
      ErrorCode::kInvalidArgument,
      fmt::format("the zone of the times is unclear, because the data mention '{}', which may not be this machine's: set "
                  "`time_zone` to a name such as Europe/Prague, an offset such as +01:00, or local",
                  printable(zone))};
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
  if (const auto local = moments_in(std::nullopt, ms, !cell.has_time_of_day, ""); local && is_local(of_name, local->second_ms))
    return local;
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("the zone '{}' in the time's name is unclear: set `time_zone` to a name such as Europe/Prague, an "
                           "offset such as +01:00, or local",
                           printable(of_name))};
}

}  // namespace tideline::series
