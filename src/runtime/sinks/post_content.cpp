#include "runtime/sinks/post_content.h"

#include <algorithm>
#include <array>
#include <ctime>
#include <map>
#include <set>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "core/base/base64.h"
#include "core/base/name.h"
#include "core/base/text.h"
#include "core/endpoints/hours.h"
#include "core/endpoints/zone.h"
#include "runtime/sinks/event_age.h"

namespace tideline::answers {
namespace {

// More does not fit a phone's screen, and ntfy turns a message above 4 kB into a file.
constexpr std::size_t kFindingsBytesMax = 300;

// These three accept any JSON, because a line may come from a damaged spool.
const nlohmann::json& member_of(const nlohmann::json& object, const char* key) {
  static const nlohmann::json kAbsent;
  const auto found = object.find(key);
  return found == object.end() ? kAbsent : *found;
}

std::string word_of(const nlohmann::json& value) {
  if (value.is_string()) return value.get<std::string>();
  return value.is_number() ? value.dump() : "";
}

std::string label_of(const nlohmann::json& object) {
  if (object.contains("label")) return word_of(member_of(object, "label"));
  return object.contains("class") ? "class " + word_of(member_of(object, "class")) : "object";
}

std::string visit_words(const nlohmann::json& visit) {
  const bool is_leave = word_of(member_of(visit, "type")) == "leave";
  const std::string zone = word_of(member_of(visit, "zone"));
  if (zone == kWholeFrameZone) return label_of(visit) + (is_leave ? " left" : " appeared");
  return label_of(visit) + (is_leave ? " left " : " entered ") + zone;
}

std::string result_words(const nlohmann::json& line) {
  const nlohmann::json& answer = member_of(line, "answer");
  std::vector<std::string> words;
  std::map<std::string, std::size_t> counts;
  for (const nlohmann::json& box : member_of(answer, "boxes")) ++counts[label_of(box)];
  words.reserve(counts.size());
  for (const auto& [label, count] : counts) words.push_back(count > 1 ? fmt::format("{} {}", count, label) : label);
  for (const nlohmann::json& each : member_of(answer, "classes")) {
    words.push_back(label_of(each));
    if (!line.contains("multi_label")) break;
  }
  for (const nlohmann::json& alert : member_of(answer, "alerts")) words.push_back(word_of(alert) + " in alert");
  if (const std::string text = word_of(member_of(answer, "text")); !text.empty()) words.push_back(text);
  if (!words.empty()) return fmt::format("{}", fmt::join(words, ", "));
  if (answer.contains("alerts")) return "no alert";
  return answer.contains("boxes") || answer.contains("classes") ? "nothing" : "a result";
}

std::optional<std::time_t> seconds_of(const std::string& utc) {
  std::tm parts{};
  if (::strptime(utc.c_str(), "%Y-%m-%dT%H:%M:%S", &parts) == nullptr) return std::nullopt;
  return ::timegm(&parts);
}

std::string clock_words(std::time_t time) { return minute_text(local_minute(std::int64_t{1000} * time)); }

std::string time_words(const std::string& utc) {
  const std::optional<std::time_t> time = seconds_of(utc);
  return time ? " at " + clock_words(*time) : "";
}

std::string start_words(const std::string& start_utc, const std::string& now_utc) {
  constexpr std::time_t kDaySeconds = 86'400;
  const std::time_t start = seconds_of(start_utc).value_or(0), days = (seconds_of(now_utc).value_or(0) - start) / kDaySeconds;
  return clock_words(start) + (days < 1 ? "" : fmt::format(", {} day{} ago", days, days == 1 ? "" : "s"));
}

// In the order of a sentence. kPast: the same update has its start and its end.
enum class AlarmPhase : std::uint8_t { kStanding, kPast, kEnded };

// Nothing for the end of a past alarm, whose start says both.
std::optional<AlarmPhase> phase_of(const nlohmann::json& alarm, const nlohmann::json& alarms) {
  const bool is_past = alarm.contains("id") && std::count_if(alarms.begin(), alarms.end(), [&](const nlohmann::json& each) {
                                                 return word_of(member_of(each, "id")) == word_of(member_of(alarm, "id"));
                                               }) > 1;
  if (word_of(member_of(alarm, "type")) != "end") return is_past ? AlarmPhase::kPast : AlarmPhase::kStanding;
  return is_past ? std::nullopt : std::optional(AlarmPhase::kEnded);
}

// An alarm that is sent late, or again, says when it started and what its reading is now.
std::string alarm_clause(const nlohmann::json& alarm, AlarmPhase phase, const std::string& time) {
  const std::string text = printable(word_of(member_of(alarm, "text")), kFindingsBytesMax);
  const std::string start = word_of(member_of(alarm, "start"));
  // A result that a node stored during an outage is older than the silence which it ends.
  if (phase == AlarmPhase::kEnded) return text + (seconds_of(time) < seconds_of(start) ? "" : time_words(time));
  if (phase == AlarmPhase::kPast) return fmt::format("earlier: {} (at {})", text, start_words(start, time));
  const bool is_reminder = word_of(member_of(alarm, "type")) == "reminder";
  if (const nlohmann::json& reading = member_of(alarm, "reading"); reading.is_number())
    return fmt::format("{}{} is now {:.7g} (at {}: {})", is_reminder ? "still in alarm: " : "",
                       printable(word_of(member_of(alarm, alarm.contains("field") ? "field" : "value")), kFindingsBytesMax),
                       reading.get<double>(), start_words(start, time), text);
  if (is_reminder) return fmt::format("still in alarm (at {}: {})", start_words(start, time), text);
  return fmt::format("{} (since {})", text, start_words(start, time));
}

bool is_of_value(const nlohmann::json& alarm) { return word_of(member_of(alarm, "kind")) == "value"; }

std::string alarm_words(const nlohmann::json& line) {
  const nlohmann::json& alarms = member_of(line, "alarms");
  const bool is_in_alarm = !member_of(member_of(line, "answer"), "alerts").empty();
  // An incident's end is sent long after the calm began, which is its `start`.
  const auto time_of = [&](const nlohmann::json& alarm) {
    return word_of(word_of(member_of(line, "incident")) == "end" && is_of_value(alarm) ? member_of(alarm, "start")
                                                                                       : member_of(line, "time"));
  };
  constexpr std::size_t kAlarmsNamedMax = 2;
  constexpr std::array kHeadings{std::pair(AlarmPhase::kStanding, "Also in alarm"), std::pair(AlarmPhase::kPast, "Also earlier"),
                                 std::pair(AlarmPhase::kEnded, "Also ended")};
  std::vector<std::string> words;
  std::size_t others = 0;
  for (const auto& [phase, heading] : kHeadings) {
    std::vector<std::string> fields;
    // The newest first, which is also the worst of those that started together.
    for (auto each = alarms.rbegin(); each != alarms.rend(); ++each) {
      if (phase_of(*each, alarms) != phase) continue;
      if (words.size() < kAlarmsNamedMax)
        words.push_back(alarm_clause(*each, phase, time_of(*each)));
      else if (each->contains("field"))
        fields.push_back(word_of(member_of(*each, "field")));
      else
        ++others;
    }
    if (!fields.empty()) words.push_back(printable(fmt::format("{}: {}", heading, fmt::join(fields, ", ")), kFindingsBytesMax));
  }
  if (others > 0) words.push_back(fmt::format("{} more", others));
  const auto has = [&](AlarmPhase phase) {
    return std::any_of(alarms.begin(), alarms.end(), [&](const nlohmann::json& each) { return phase_of(each, alarms) == phase; });
  };
  if (is_in_alarm && !has(AlarmPhase::kStanding)) words.emplace_back("Other alarms remain");
  if (!is_in_alarm && has(AlarmPhase::kPast)) words.emplace_back("All is normal now");
  return fmt::format("{}", fmt::join(words, ". "));
}

// Nothing unless the event is old.
std::optional<std::time_t> old_time(const Event& event, const nlohmann::json& line, std::int64_t now_ms) {
  const std::optional<std::time_t> time = seconds_of(word_of(member_of(line, "time")));
  return time && is_old(std::int64_t{1000} * *time, now_ms, event.usual_pause) ? time : std::nullopt;
}

// What a notification is about: a sensor, whatever its alarms, or the kinds of objects at a camera.
std::set<std::string> subjects_of(const nlohmann::json& line) {
  std::set<std::string> subjects{"sensor " + word_of(member_of(line, "sensor"))};
  if (line.contains("alarms")) return subjects;
  const nlohmann::json &visit = member_of(line, "visit"), &answer = member_of(line, "answer");
  if (visit.is_object() || member_of(answer, "boxes").empty()) {
    subjects.insert(visit.is_object() ? visit_words(visit) : result_words(line));
  } else {
    for (const nlohmann::json& box : member_of(answer, "boxes")) subjects.insert(label_of(box));
  }
  return subjects;
}

struct Notification {
  std::string text;
  bool is_quiet = false;  // it calls for no response, so the phone need not ring
  std::string site = {};  // may be empty
};

Notification notification_of(const Event& event, std::int64_t now_ms) {
  const nlohmann::json line = nlohmann::json::parse(event.line, nullptr, false);
  const nlohmann::json& alarms = member_of(line, "alarms");
  const auto is_quiet = [&](const nlohmann::json& alarm) {
    return word_of(member_of(alarm, "type")) == "end" || (is_of_value(alarm) && word_of(member_of(line, "incident")) == "digest");
  };
  Notification notification{event_sentence(event), !alarms.empty() && std::all_of(alarms.begin(), alarms.end(), is_quiet)};
  if (const std::string site = word_of(member_of(line, "site")); is_name(site)) notification.site = site;
  const std::optional<std::time_t> time = old_time(event, line, now_ms);
  if (std::tm day{}; time && ::localtime_r(&*time, &day) != nullptr)
    notification.text +=
        fmt::format(" (as of {}-{:02}-{:02} {})", 1900 + day.tm_year, 1 + day.tm_mon, day.tm_mday, clock_words(*time));
  return notification;
}

}  // namespace

std::string event_sentence(const Event& event) {
  const nlohmann::json line = nlohmann::json::parse(event.line, nullptr, false);
  const std::string sensor = word_of(member_of(line, "sensor"));
  const std::string subject = event.task + (sensor.empty() ? "" : " " + printable(sensor, kFindingsBytesMax));
  const std::string time = word_of(member_of(line, "time"));
  if (line.contains("alarms")) return subject + ": " + alarm_words(line);
  const nlohmann::json& visit = member_of(line, "visit");
  const std::string findings = visit.is_object() ? visit_words(visit) : result_words(line);
  return subject + ": " + printable(findings, kFindingsBytesMax) + time_words(time);
}

std::string subject_if_old(const Event& event, std::int64_t now_ms) {
  const nlohmann::json line = nlohmann::json::parse(event.line, nullptr, false);
  if (!old_time(event, line, now_ms) || notification_of(event, now_ms).is_quiet) return {};
  return fmt::format("{}/{}\n{}", event.task, event.source, fmt::join(subjects_of(line), "\n"));
}

PostContent chat_content(const Event& event, std::int64_t now_ms, bool has_rung) {
  const auto [words, is_quiet, site] = notification_of(event, now_ms);
  const std::string sentence = site.empty() ? words : site + ", " + words;
  // Slack and Telegram share `text`, and only Slack decodes entities, so what could mention somebody becomes its full-width form.
  std::string text, markdown;
  for (const char each : sentence) text += each == '@' ? "\uff20" : each == '<' ? "\uff1c" : std::string(1, each);
  for (const char each : text) {
    if (std::string_view("\\*_~`|[]").find(each) != std::string_view::npos) markdown += '\\';
    markdown += each;
  }
  nlohmann::json body{{"text", text},
                      {"mrkdwn", false},
                      {"content", markdown},
                      {"allowed_mentions", {{"parse", nlohmann::json::array()}}},
                      {"message", text}};
  // For Telegram, Pushover and Discord. Slack has no such key.
  constexpr int kSuppressNotifications = 1 << 12;
  if (is_quiet || has_rung) body.update({{"disable_notification", true}, {"priority", -1}, {"flags", kSuppressNotifications}});
  return {.headers = {"Content-Type: application/json"},
          .body = body.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace)};
}

PostContent json_content(const Event& event, std::string_view jpeg) {
  PostContent content{.headers = {"Content-Type: application/json"}, .body = event.line};
  if (!jpeg.empty() && content.body.ends_with('}'))
    content.body.insert(content.body.size() - 1, fmt::format(R"(,"snapshot":"{}")", to_base64(jpeg)));
  return content;
}

PostContent ntfy_content(const Event& event, std::string_view jpeg, std::int64_t now_ms, bool has_rung) {
  const auto [sentence, is_quiet, site] = notification_of(event, now_ms);
  PostContent content{.headers = {"Content-Type: text/plain; charset=utf-8"}, .body = sentence};
  // The encoding of RFC 2047 takes any label through a header.
  if (!jpeg.empty())
    content = {.headers = {"Content-Type: image/jpeg", "X-Filename: snapshot.jpg",
                           fmt::format("X-Message: =?UTF-8?B?{}?=", to_base64(sentence))},
               .body = std::string(jpeg)};
  if (!site.empty()) content.headers.push_back("X-Title: " + site);
  // It overrides a priority in the address.
  if (is_quiet || has_rung) content.headers.emplace_back("X-Priority: low");
  return content;
}

}  // namespace tideline::answers
