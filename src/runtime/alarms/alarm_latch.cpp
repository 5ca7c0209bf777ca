#include "runtime/alarms/alarm_latch.h"

#include <algorithm>
#include <cmath>
#include <tuple>
#include <utility>

#include <fmt/format.h>

namespace tideline::alarms {
namespace {

// Of its threshold. A score that hovers around the threshold is one alarm.
constexpr double kCalmShare = 0.8;
// Of its threshold. From this score on, a standing alarm announces symptoms that are new or worse.
constexpr double kGrossFactor = 3;
// A symptom that is so many times further from normal than announced is another fault.
constexpr double kWorseningFactor = 3;
// The same for a reading, at any score: zero is often only a few times as far from the middle of a range as its limit.
constexpr double kLevelWorseningFactor = 2;
// An announced distance expires after so long, or one spike would hide every smaller fault.
constexpr std::uint64_t kDistanceWindows = 8;
// A value is rounded to the digits of a float, and the scores of fields are not.
constexpr double kRoundingShare = 1e-5;
// An alarm that comes back within this time is an intermittent fault, and must then outlast such pauses.
constexpr std::uint64_t kRecurrenceWindows = 3, kRecurrenceResultsMin = 96;
// A window of fewer results may pass within a moment, so the value must also stay calm for a time.
constexpr std::uint64_t kTimedResultsMax = 2;
constexpr std::int64_t kCalmMs = 3'000;
// An alarm that is further ahead of a result is from before the clock was set back.
constexpr std::int64_t kStartShiftMsMax = 1'000;

std::string threshold_text(const NamedValue& value, const ValueSection& section) {
  const bool is_high = section.above && value.value > *section.above;
  const std::string unit = value.unit.empty() ? "" : " " + value.unit;
  return fmt::format("{} is {:.7g}{}, {} {:.7g}{}", value.name, value.value, unit, is_high ? "above" : "below",
                     (is_high ? section.above : section.below).value_or(0), unit);
}

// A score that alerts.
struct Finding {
  double score = 0;
  std::optional<AlertReason> reason = {};
};

void renew_symptom(LatchedAlarm& latched, const AlertReason& reason) {
  const auto [name, distance] = symptom_of(reason);
  const auto known = latched.symptoms.find(name);
  if (known != latched.symptoms.end() && kWorseningFactor * distance >= known->second.distance) known->second.idle = 0;
}

// Whether the symptom is to be announced.
bool record_symptom(LatchedAlarm& latched, const AlertReason& reason, bool is_gross) {
  renew_symptom(latched, reason);
  // A stuck field is still high or low, which its average shows again while it recovers.
  if (reason.check == "stuck") renew_symptom(latched, {reason.field, "level", reason.value, reason.low, reason.high});
  const auto [name, distance] = symptom_of(reason);
  const auto known = latched.symptoms.find(name);
  if (known == latched.symptoms.end()) {
    // A field that has stopped also varies less, which says less than its level.
    const bool has_own = latched.symptoms.size() > latched.symptoms.count("relation");
    if (has_own && name == "variation" && (!is_gross || reason.value < reason.low)) return false;
  } else if (reason.check == "level") {
    if (distance <= kLevelWorseningFactor * std::max(known->second.distance, (reason.high - reason.low) / 2)) return false;
  } else if (!is_gross || distance <= kWorseningFactor * known->second.distance) {
    return false;
  }
  latched.symptoms[name] = {.distance = distance};
  return true;
}

// High, low or empty. A stuck field has a direction too.
std::string direction_of(const std::optional<AlertReason>& reason) {
  if (!reason || is_relation(reason) || reason->check == "variation") return "";
  return 2 * reason->value > reason->low + reason->high ? "high" : "low";
}

// The last announcement must not stay the opposite of the truth. Each reversal must last twice as long as the one
// before, so an oscillation falls silent.
void forget_if_reversed(LatchedAlarm& latched, const AlertReason& reason, std::uint64_t window) {
  if (const std::string announced = direction_of(latched.alarm.reason); !announced.empty()) latched.direction = announced;
  const std::string direction = direction_of(reason);
  if (direction.empty() || latched.direction.empty()) return;
  latched.reversed = direction == latched.direction ? 0 : latched.reversed + 1;
  if (2 * latched.reversed <= window << latched.reversals) return;
  ++latched.reversals;
  latched.reversed = 0;
  latched.symptoms.erase(symptom_of(reason).first);
}

}  // namespace

// One value of one result.
struct AlarmLatch::Observation {
  const NamedValue& value;
  const ValueSection& section;
  std::span<const FieldScore> fields;
  std::uint64_t window;
  std::int64_t start_ms, clock_ms;
  std::string_view model;

  // Other values, such as a temperature, have no zero from which a share could be taken.
  bool is_score() const { return section.above > 0 && (value.reason || !fields.empty() || value.name == "anomaly"); }
  bool exceeds(double score, double share) const { return is_score() && score > share * section.above.value_or(0); }
  bool is_gross(double score, const AlertReason& reason) const { return reason.check == "stuck" || exceeds(score, kGrossFactor); }
  // Where the model does not list the score behind an alarm, the value is its upper bound.
  bool sustains(const answers::Alarm& alarm, double share) const {
    bool is_listed = false;
    for (const FieldScore& each : fields) {
      if (each.reason.field != alarm.field) continue;
      if (section.is_alert(each.score) || exceeds(each.score, share)) return true;
      is_listed |= is_relation(each.reason) == is_relation(alarm.reason);
    }
    return !is_listed && (value.is_alert.value_or(false) || exceeds(value.value, share));
  }

  std::optional<double> score_of(const answers::Alarm& alarm) const {
    for (const FieldScore& each : fields)
      if (each.reason.field == alarm.field && is_relation(each.reason) == is_relation(alarm.reason)) return each.score;
    if (alarm.field.empty() || (value.reason && value.reason->field == alarm.field)) return value.value;
    return std::nullopt;
  }

  // The value may come from a relation that its reason does not name. Only the reason for an average shows its own score.
  double score_of_reason() const {
    if (!value.reason || value.reason->check != "mean_level") return value.value;
    const double own = 2 * symptom_of(*value.reason).second / (value.reason->high - value.reason->low);
    const double scaled = own * section.scale + section.offset;
    return value.value > kWorseningFactor * scaled ? scaled : value.value;
  }

  // The newest alarm is the reason of an event, so the worst field comes last, after the relations which it has broken.
  std::vector<Finding> findings() const {
    if (!value.is_alert.value_or(false)) return {};
    std::vector<Finding> all;
    for (const FieldScore& field : fields)
      if (section.is_alert(field.score)) all.push_back({field.score, field.reason});
    if (all.empty()) all.push_back({score_of_reason(), value.reason});
    // What no field explains has an alarm without a field.
    if (value.value - std::ranges::max_element(all, {}, &Finding::score)->score > kRoundingShare * std::abs(value.value))
      all.push_back({value.value});
    std::ranges::stable_sort(
        all, {}, [](const Finding& each) { return std::tuple(each.reason.has_value(), !is_relation(each.reason), each.score); });
    return all;
  }
};

bool AlarmLatch::end_calm_alarms(const Observation& seen) {
  bool has_changed = false;
  const auto has_ended = [&](LatchedAlarm& each) {
    // A new model may score what it has learnt as normal just below the threshold.
    const bool has_new_model = each.model != seen.model;
    each.model = seen.model;
    each.alarm.score = seen.score_of(each.alarm);
    has_changed |= has_new_model;
    for (auto& [name, symptom] : each.symptoms)
      if (++symptom.idle > kDistanceWindows * seen.window)
        has_changed |= std::exchange(symptom.distance, kExpiredDistance) != kExpiredDistance;
    Recurrence& recurrence = recurrences_[{each.alarm.value, each.alarm.field}];
    if (!seen.sustains(each.alarm, has_new_model ? 1 : kCalmShare))
      return has_new_model || (++each.calm >= std::max((seen.window + 1) / 2, recurrence.hold) &&
                               (seen.window > kTimedResultsMax || seen.clock_ms - each.raised_ms > kCalmMs));
    each.calm = 0;
    each.raised_ms = seen.clock_ms;
    recurrence.raised = results_;
    return false;
  };
  const std::size_t before = standing_.size();
  for (auto each = standing_.begin(); each != standing_.end();)
    each = each->alarm.value == seen.value.name && has_ended(*each) ? standing_.erase(each) : each + 1;
  return has_changed || standing_.size() != before;
}

// Whether the score starts an alarm, which is then the newest.
bool AlarmLatch::raise(const Observation& seen, double score, const std::optional<AlertReason>& reason) {
  const std::string field = reason ? reason->field : "";
  auto found = std::ranges::find_if(
      standing_, [&](const LatchedAlarm& each) { return each.alarm.value == seen.value.name && each.alarm.field == field; });
  const bool is_new = found == standing_.end();
  if (is_new) {
    found = standing_.insert(found, LatchedAlarm{.model = std::string(seen.model), .raised_ms = seen.clock_ms});
    auto& [raised, hold] = recurrences_[{seen.value.name, field}];
    const std::uint64_t most = std::max(kRecurrenceResultsMin, kRecurrenceWindows * seen.window);
    hold = seen.is_score() && raised && results_ - *raised <= most ? std::min(most, std::max(hold, 2 * (results_ - *raised))) : 0;
    raised = results_;
  }
  if (reason) forget_if_reversed(*found, *reason, seen.window);
  if (!(reason ? record_symptom(*found, *reason, seen.is_gross(score, *reason)) : is_new)) return false;
  found->alarm = {.value = seen.value.name,
                  .field = field,
                  .start_ms = seen.start_ms,
                  .text = reason ? describe(*reason) : threshold_text(seen.value, seen.section),
                  .reason = reason,
                  .score = score};
  std::rotate(found, found + 1, standing_.end());
  return true;
}

bool AlarmLatch::see(const answers::Event& event, const Scoring& scoring, SteadyTime now) {
  const auto section_of = [&](const std::string& name) -> const ValueSection* {
    const auto found = std::ranges::find(scoring.values, name, &ValueSection::name);
    return found != scoring.values.end() && found->has_threshold() ? &*found : nullptr;
  };
  bool has_changed =
      std::erase_if(standing_, [&](const LatchedAlarm& each) { return section_of(each.alarm.value) == nullptr; }) > 0;
  const auto* const numbers = std::get_if<OutputArrays>(event.result.get());
  if (numbers == nullptr) return has_changed;
  // The speed at which a video is read must not change its gaps.
  if (event.position_ms && event.file.empty()) now = SteadyTime(std::chrono::milliseconds(event.taken_ms));
  const std::int64_t clock_ms = clock_.advance(event.taken_ms, now);
  ++results_;
  // An alarm is identified by its start, but the readings of a batch may share one time.
  std::int64_t start_ms = event.taken_ms;
  if (!standing_.empty())
    if (const std::int64_t newest = standing_.back().alarm.start_ms; newest >= start_ms && newest < start_ms + kStartShiftMsMax)
      start_ms = newest + 1;
  for (const NamedValue& value : numbers->named) {
    const ValueSection* const section = section_of(value.name);
    if (section == nullptr) continue;
    Observation seen{value, *section, {}, std::max(1U, scoring.window_results), start_ms, clock_ms, scoring.model};
    if (section == &scoring.values.front()) seen.fields = scoring.fields;
    has_changed |= end_calm_alarms(seen);
    for (const Finding& each : seen.findings()) has_changed |= raise(seen, each.score, each.reason);
  }
  return has_changed;
}

std::vector<answers::Alarm> AlarmLatch::alarms() const {
  std::vector<answers::Alarm> all;
  all.reserve(standing_.size());
  for (const LatchedAlarm& each : standing_) all.push_back(each.alarm);
  return all;
}

}  // namespace tideline::alarms
