#include "runtime/sinks/incident.h"

#include <algorithm>
#include <cmath>
#include <string>
#include <string_view>
#include <utility>

namespace tideline::answers {
namespace {

// A fault that spreads gets so many messages at once, and then one in each interval.
constexpr std::int64_t kPromptMessages = 3;
constexpr std::chrono::milliseconds kNewsInterval = std::chrono::hours(1), kDigestInterval = std::chrono::days(1);
constexpr std::string_view kValueKeyPrefix = "value ";

// A clock that is set back must not silence the sink until it has caught up.
bool has_elapsed(std::chrono::milliseconds time, std::int64_t since_ms, const Event& event) {
  return std::abs(event.taken_ms - since_ms) >= time.count();
}

// In thousandths. 0 for a value such as a temperature, which has no zero from which it could double.
std::int64_t score_behind(const Alarm& alarm, const Event& event) {
  // It is stored like a time.
  constexpr double kScoreMax = 1e11;
  const auto* const numbers = std::get_if<OutputArrays>(event.result.get());
  if (numbers == nullptr) return 0;
  for (const NamedValue& value : numbers->named)
    if (value.name == alarm.value && (value.reason || value.name == "anomaly") && value.value > 0)
      return std::llround(1e3 * std::min(value.value, kScoreMax));
  return 0;
}

}  // namespace

Incident::Incident(const TimesByName& stored) {
  for (const auto& [key, number] : stored) {
    if (key.starts_with(kValueKeyPrefix)) (key.find('\0') == std::string::npos ? starts_ : waiting_)[key] = number;
    if (key == "messages") messages_ = number;
    if (key == "sent") sent_ms_ = number;
    if (key == "calm") calm_ms_ = number;
    if (key == "score") score_ = number;
  }
  has_news_ = stored.contains("news");
  is_over_ = stored.contains("over");
}

TimesByName Incident::stored() const {
  TimesByName all{{"messages", messages_}, {"sent", sent_ms_},          {"calm", calm_ms_},
                  {"score", score_},       {"news", has_news_ ? 1 : 0}, {"over", is_over_ ? 1 : 0}};
  std::erase_if(all, [](const auto& entry) { return entry.second == 0; });
  all.insert(starts_.begin(), starts_.end());
  all.insert(waiting_.begin(), waiting_.end());
  return all;
}

void Incident::adopt(AlarmReports& reports, std::int64_t now_ms) {
  std::erase_if(reports.told, [&](const auto& entry) {
    if (!entry.first.starts_with(kValueKeyPrefix)) return false;
    starts_[entry.first] = entry.second;
    sent_ms_ = now_ms;
    return true;
  });
  std::erase_if(reports.held, [&](const auto& entry) {
    const std::string name = entry.first.substr(entry.first.find(' ') + 1);
    if (!name.starts_with(kValueKeyPrefix)) return false;
    starts_[name.substr(0, name.find('\0'))] = waiting_[name] = entry.second;
    has_news_ = true;
    return true;
  });
}

void Incident::follow(const std::vector<Alarm>& standing, const Event& event) {
  if (starts_.empty() || is_over_) return;
  is_over_ = calm_ms_ != 0 && has_elapsed(kIncidentCalm, calm_ms_, event);
  if (is_over_) return;
  if (!standing.empty())
    calm_ms_ = 0;
  else if (calm_ms_ == 0)
    calm_ms_ = event.taken_ms;
  // What the owner has accepted as normal must not delay the next fault.
  if (event.has_new_model) score_ = 0;
  is_over_ = standing.empty() && (event.has_new_model || event.silence_timeout == kSourceHasEnded);
}

bool Incident::add_starts(const std::vector<Alarm>& standing, const Event& event) {
  bool has_doubled = false;
  for (const Alarm& alarm : standing) {
    const std::string key = alarm_key(alarm), prefix = key + '\0';
    const auto [known, is_new] = starts_.try_emplace(key, alarm.start_ms);
    if (!is_new && std::exchange(known->second, alarm.start_ms) == alarm.start_ms) continue;
    has_news_ = has_news_ || is_new;
    std::erase_if(waiting_, [&](const auto& entry) { return entry.first.starts_with(prefix); });
    waiting_[prefix + alarm.text] = alarm.start_ms;
    if (const std::int64_t score = score_behind(alarm, event); score > 0 && score >= 2 * score_) {
      score_ = score;
      has_doubled = true;
    }
  }
  return has_doubled;
}

std::vector<AlarmReport> Incident::take_waiting(const std::vector<Alarm>& standing) {
  std::vector<AlarmReport> reports;
  for (const Alarm& alarm : standing)
    if (waiting_.erase(alarm_key(alarm) + '\0' + alarm.text) > 0) reports.push_back({AlarmReport::Type::kStart, alarm});
  for (const auto& [name, start_ms] : std::exchange(waiting_, {})) {
    Alarm past = alarm_of_key(name.substr(0, name.find('\0')), start_ms);
    past.text = name.substr(name.find('\0') + 1);
    reports.push_back({AlarmReport::Type::kStart, past});
    reports.push_back({AlarmReport::Type::kEnd, std::move(past)});
  }
  return reports;
}

Incident::Message Incident::take_end() {
  // The sentence of starts that have waited also says that all is normal.
  Message message{has_news_ ? Event::Update::kNews : Event::Update::kDigest, take_waiting({})};
  if (message.reports.empty()) {
    Alarm end = alarm_of_key(starts_.begin()->first, calm_ms_);
    end.text = (starts_.size() > 1 ? "all" : end.field.empty() ? end.value : end.field) + " is normal again";
    message = {Event::Update::kEnd, {{AlarmReport::Type::kEnd, std::move(end)}}};
  }
  *this = {};
  return message;
}

Incident::Message Incident::take_due(const std::vector<Alarm>& standing, const Event& event) {
  if (is_over_ && !standing.empty()) *this = Incident(waiting_);
  // A sensor that is not checked is not known to be normal.
  if (is_over_ && !starts_.empty() && std::ranges::all_of(event.alarms, is_value)) return take_end();
  const bool has_doubled = add_starts(standing, event);
  const bool is_due = has_doubled || event.silence_timeout == kSourceHasEnded || (has_news_ && messages_ < kPromptMessages) ||
                      has_elapsed(has_news_ ? kNewsInterval : kDigestInterval, sent_ms_, event);
  if (waiting_.empty() || !is_due) return {};
  const bool is_news = std::exchange(has_news_, false) || has_doubled;
  if (is_news) ++messages_;
  // A digest that a pause in the events has delayed counts from when it was due, or the pause would delay the next one too.
  const std::int64_t first_ms = std::ranges::min_element(waiting_, {}, &TimesByName::value_type::second)->second;
  sent_ms_ = is_news ? event.taken_ms : std::min(event.taken_ms, std::max(first_ms, sent_ms_ + kDigestInterval.count()));
  return {is_news ? Event::Update::kNews : Event::Update::kDigest, take_waiting(standing)};
}

}  // namespace tideline::answers
