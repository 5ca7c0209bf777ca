#include "runtime/sinks/incident.h"

#include <algorithm>
#include <cmath>
#include <ranges>
#include <set>

#include "runtime/sinks/alarm_key.h"

namespace tideline::answers {
namespace {

// So many fields of an incident are named at once, or a fault that keeps growing would delay a second one.
constexpr std::ptrdiff_t kPromptFields = 4;

bool is_gross(const Alarm& alarm) {
  if (!alarm.reason) return false;
  const AlertReason& reason = *alarm.reason;
  return reason.check == "stuck" ||
         std::abs(2 * reason.value - reason.low - reason.high) > kGrossDistance * (reason.high - reason.low);
}

// Empty if it is not gross. One failed field breaks the relations of many healthy ones.
std::string gross_symptom(const Alarm& alarm) {
  if (!alarm.reason || alarm.reason->check.ends_with("relation") || !is_gross(alarm)) return "";
  if (alarm.reason->check == "variation" || alarm.reason->check == "stuck") return alarm.reason->check;
  return alarm.reason->value > alarm.reason->high ? "high" : "low";
}

// One look at an incident. docs/internals/formats/event-delivery.md lists the keys of its state.
class IncidentUpdate {
 public:
  IncidentUpdate(AlarmReports& reports, TimesByName& state, const AnswerFilter& filter, std::int64_t now_ms, bool may_hold)
      : reports_(reports), state_(state), filter_(filter), now_ms_(now_ms) {
    step_ = std::clamp<std::int64_t>(state_["step"], 0, std::ssize(kUpdateIntervals));
    if (may_hold && step_ > 0) interval_ms_ = kUpdateIntervals.at(static_cast<std::size_t>(step_ - 1)).count();
    if (filter.cooldown_ms > 0) interval_ms_ = std::min(interval_ms_, filter.cooldown_ms);
  }

  std::vector<AlarmReport> take(std::vector<Alarm> standing) {
    for (Alarm& alarm : standing) see_standing(alarm);
    TimesByName recently_ended = see_ends();
    const bool is_start_due = has_waited("named"), is_end_due = has_end_ && has_waited("updated");
    const auto held = entries("held ");
    // A cooldown may have a reminder or a start of its own to release.
    if (!is_urgent_ && !is_end_due && !(is_start_due && (!held.empty() || filter_.cooldown_ms > 0))) return {};

    std::vector<Alarm> named = ended_while_held();
    named.insert(named.end(), standing.begin(), standing.end());
    state_.erase(held.begin(), held.end());
    for (const Alarm& alarm : named) recently_ended.erase(alarm_key(alarm));
    for (const auto& [key, start_ms] : recently_ended) reports_.told.erase(key);
    std::vector<AlarmReport> due = reports_.take_due(named, filter_, now_ms_);
    for (AlarmReport& end : reports_.take_due(standing, filter_, now_ms_)) due.push_back(std::move(end));
    reports_.told.merge(recently_ended);

    if (!due.empty()) state_["updated"] = now_ms_;
    for (const AlarmReport& report : due)
      if (filter_.cooldown_ms > 0 && !gross_symptom(report.alarm).empty()) reports_.sent[gross_key(report.alarm)] = now_ms_;
    const auto starts_value = [](const AlarmReport& report) {
      return report.type == AlarmReport::Type::kStart && report.alarm.kind == Alarm::Kind::kValue;
    };
    if (std::ranges::any_of(due, starts_value)) {
      state_["named"] = now_ms_;
      if (is_start_due) state_["step"] = step_ + 1;
    }
    return due;
  }

 private:
  std::ranges::subrange<TimesByName::iterator> entries(const std::string& prefix) {
    const auto first = state_.lower_bound(prefix);
    return {first, std::find_if(first, state_.end(), [&](const auto& entry) { return !entry.first.starts_with(prefix); })};
  }

  bool has_waited(const std::string& name) {
    const auto since = state_.find(name);
    if (since == state_.end()) return true;
    // A clock that is set back must not silence the sink until it has caught up.
    since->second = std::min(since->second, now_ms_);
    return now_ms_ - since->second >= interval_ms_;
  }

  bool is_cooling_down(const std::string& key) const {
    const auto sent = reports_.sent.find(key);
    return sent != reports_.sent.end() && std::abs(now_ms_ - sent->second) < filter_.cooldown_ms;
  }

  // A gross start waits only for the cooldown of its own symptom.
  static std::string gross_key(const Alarm& alarm) { return fmt::format("gross {} {}", gross_symptom(alarm), alarm_key(alarm)); }

  // A field that returns before its end was sent gets the start that the sink knows. Any other new alarm is held.
  void see_standing(Alarm& alarm) {
    const std::string key = alarm_key(alarm);
    standing_.insert(key);
    const bool was_calm = state_.erase("calm " + key) > 0;
    const std::string held_prefix = "held " + key + '\0';
    if (const auto told = reports_.told.find(key); told != reports_.told.end()) {
      if (was_calm && filter_.cooldown_ms == 0 && !is_gross(alarm) && entries(held_prefix).empty())
        state_["returned " + key] = alarm.start_ms;
      const auto returned = state_.find("returned " + key);
      if (returned != state_.end() && returned->second == alarm.start_ms) alarm.start_ms = told->second;
      if (alarm.start_ms == told->second) return;
    }
    if (!gross_symptom(alarm).empty() && !is_cooling_down(gross_key(alarm))) {
      is_urgent_ = true;
      reports_.sent.erase(key);
    }
    if (is_cooling_down(key)) return;
    const auto earlier = entries(held_prefix);
    state_.erase(earlier.begin(), earlier.end());
    state_[held_prefix + alarm.text] = alarm.start_ms;
    if (alarm.kind != Alarm::Kind::kValue)
      is_urgent_ = true;
    else if (std::ranges::distance(entries("field ")) < kPromptFields)
      is_urgent_ |= state_.try_emplace("field " + key, 1).second;
  }

  // Returns the reported alarms that ended less than an interval ago, and may yet return.
  TimesByName see_ends() {
    TimesByName recent;
    for (const auto& [key, start_ms] : reports_.told) {
      if (standing_.contains(key)) continue;
      state_.try_emplace("calm " + key, now_ms_);
      if (alarm_of_key(key, start_ms).kind != Alarm::Kind::kValue)
        is_urgent_ = true;
      else if (has_waited("calm " + key))
        has_end_ = true;
      else
        recent.emplace(key, start_ms);
    }
    return recent;
  }

  std::vector<Alarm> ended_while_held() {
    const std::string prefix = "held ";
    std::vector<Alarm> ended;
    for (const auto& [name, start_ms] : entries(prefix)) {
      const std::size_t separator = name.find('\0');
      const std::string key = name.substr(prefix.size(), separator - prefix.size());
      if (separator == std::string::npos || standing_.contains(key)) continue;
      ended.emplace_back(alarm_of_key(key, start_ms)).text = name.substr(separator + 1);
    }
    return ended;
  }

  AlarmReports& reports_;
  TimesByName& state_;
  const AnswerFilter& filter_;
  const std::int64_t now_ms_;
  std::int64_t step_ = 0, interval_ms_ = 0;
  std::set<std::string> standing_;
  bool is_urgent_ = false, has_end_ = false;
};

}  // namespace

std::vector<AlarmReport> take_update(AlarmReports& reports, TimesByName& incident, std::vector<Alarm> standing,
                                     const AnswerFilter& filter, std::int64_t now_ms, bool may_hold) {
  const bool is_over = standing.empty();
  std::vector<AlarmReport> due =
      IncidentUpdate(reports, incident, filter, now_ms, may_hold && !is_over).take(std::move(standing));
  if (is_over) incident.clear();
  return due;
}

}  // namespace tideline::answers
