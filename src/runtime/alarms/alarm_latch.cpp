#include "runtime/alarms/alarm_latch.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include <fmt/format.h>

namespace tideline::alarms {
namespace {

// Of its threshold. A score that hovers around the threshold is one alarm.
constexpr double kCalmShare = 0.8;
// A fault spreads to other fields. While an alarm stands, another field must be gross or lasting to start its own. A stuck
// field scores exactly the factor, and so must last.
constexpr double kGrossFactor = 5;
constexpr std::uint64_t kLastingWindows = 3;
// A field that is so many times further from normal than its alarm has recorded has another fault.
constexpr double kWorseningFactor = 4;
// While other fields keep the score up, a field that has relapsed once is intermittent, and must stay calm for so long.
constexpr std::uint64_t kRelapseCalmWindows = 10;
// An alarm that comes back within this time is an intermittent fault, and must then outlast such pauses.
constexpr std::uint64_t kRecurrenceWindows = 3, kRecurrenceResultsMin = 96;
// A window of fewer results may pass within a moment, so the value must also stay calm for a time.
constexpr std::uint64_t kTimedResultsMax = 2;
constexpr std::int64_t kCalmMs = 3'000;

std::string threshold_text(const NamedValue& value, const ValueSection& section) {
  const bool is_high = section.above && value.value > *section.above;
  const std::string unit = value.unit.empty() ? "" : " " + value.unit;
  return fmt::format("{} is {:.7g}{}, {} {:.7g}{}", value.name, value.value, unit, is_high ? "above" : "below",
                     (is_high ? section.above : section.below).value_or(0), unit);
}

// How a field is wrong, and by how much. Unlike its score, which follows an average, this is complete at a step's first reading.
std::pair<std::string, double> symptom_of(const AlertReason& reason) {
  if (reason.check == "stuck") return {reason.check, 0};
  const double offset = reason.value - (reason.low + reason.high) / 2;
  if (reason.check == "variation") return {reason.check, std::abs(offset)};
  return {offset > 0 ? "high" : "low", std::abs(offset)};
}

}  // namespace

// One value of one result.
struct AlarmLatch::Observation {
  const NamedValue& value;
  const ValueSection& section;
  std::span<const FieldScore> fields;
  std::uint64_t window;
  std::int64_t taken_ms, clock_ms;
  std::string_view model;

  // Other values, such as a temperature, have no zero from which a share could be taken.
  bool is_score() const { return section.above > 0 && (value.reason || value.name == "anomaly"); }
  bool exceeds(double score, double share) const { return is_score() && score > share * section.above.value_or(0); }
  const FieldScore* field(const std::string& name) const {
    const auto found = std::ranges::find_if(fields, [&](const FieldScore& each) { return each.reason.field == name; });
    return found == fields.end() ? nullptr : &*found;
  }
  bool is_gross_or_stuck(const std::string& name) const {
    const FieldScore* const now = field(name);
    return now != nullptr && exceeds(now->score, now->reason.check == "stuck" ? 1 : kGrossFactor);
  }
  // What else fails now is part of the gross fault that has just been reported.
  bool is_spreading(const LatchedAlarm& latched) const { return latched.age <= window && is_gross_or_stuck(latched.alarm.field); }
  bool has_worsened(const LatchedField& latched) const {
    if (!is_gross_or_stuck(latched.name)) return false;
    const auto [symptom, distance] = symptom_of(field(latched.name)->reason);
    const auto known = latched.symptoms.find(symptom);
    return known == latched.symptoms.end() || distance > kWorseningFactor * known->second;
  }
  // Whether its symptoms have expired.
  bool advance(LatchedField& latched) const {
    const FieldScore* const now = field(latched.name);
    // A model that names only its worst field does not show that another has recovered.
    const bool is_raised = fields.size() < 2 || (now != nullptr && exceeds(now->score, kCalmShare));
    latched.calm = is_raised ? 0 : latched.calm + 1;
    latched.mild = is_gross_or_stuck(latched.name) ? 0 : latched.mild + 1;
    return latched.mild >= kRelapseCalmWindows * window && !std::exchange(latched.symptoms, {}).empty();
  }
};

// An alarm covers a field only while that can be the same fault. Otherwise it would hide another, and accepting it would learn
// that too. start_new() sees the released fields.
bool AlarmLatch::update_fields(const Observation& seen) {
  if (standing_.empty()) histories_.clear();
  bool has_changed = false, has_faulty_field = false;
  for (const FieldScore& field : seen.fields) {
    if (seen.exceeds(field.score, 1)) {
      ++histories_[field.reason.field].alerts;
      has_faulty_field = true;
    } else if (!seen.exceeds(field.score, kCalmShare) && histories_.contains(field.reason.field)) {
      histories_[field.reason.field].alerts = 0;
    }
  }
  for (LatchedAlarm& each : standing_) {
    if (each.alarm.value != seen.value.name) continue;
    ++each.age;
    if (each.fields.empty()) continue;
    LatchedField& own = each.fields.front();
    if (seen.has_worsened(own)) {
      const AlertReason& reason = seen.field(own.name)->reason;
      each.alarm.start_ms = seen.taken_ms;
      each.alarm.reason = reason;
      each.alarm.text = describe(reason);
      each.age = 0;
      own.calm = 0;
      has_changed = true;
    }
    has_changed |= 0 < std::erase_if(each.fields, [&, has_recovered = own.calm >= seen.window](const LatchedField& field) {
                     return field.name != each.alarm.field &&
                            (has_recovered || seen.has_worsened(field) || field.calm >= kRelapseCalmWindows * seen.window);
                   });
    for (LatchedField& field : each.fields) has_changed |= seen.advance(field);
    // The scores of fields leave relations out.
    if (!has_faulty_field && !each.fields.empty() && each.alarm.reason && each.alarm.reason->check.ends_with("relation"))
      each.fields.front().calm = 0;
  }
  if (has_changed) std::ranges::stable_partition(standing_, [](const LatchedAlarm& each) { return each.age > 0; });
  return has_changed;
}

bool AlarmLatch::end_calm(const Observation& seen) {
  const bool is_raised = seen.value.is_alert.value_or(false) || seen.exceeds(seen.value.value, kCalmShare);
  Recurrence& recurrence = recurrences_[seen.value.name];
  if (recurrence.pause) ++*recurrence.pause;
  const std::uint64_t hold = std::max((seen.window + 1) / 2, recurrence.hold);
  const bool has_lasting_fault = std::ranges::any_of(seen.fields, [&](const FieldScore& field) {
    return seen.exceeds(field.score, 1) && histories_[field.reason.field].alerts >= seen.window;
  });
  for (LatchedAlarm& each : standing_) {
    if (each.alarm.value != seen.value.name) continue;
    if (seen.value.is_alert.value_or(false)) each.model = seen.model;
    each.calm = is_raised ? 0 : each.calm + 1;
    recurrence.pause = each.calm;
    if (is_raised) each.raised_ms = seen.clock_ms;
  }
  return 0 < std::erase_if(standing_, [&](const LatchedAlarm& each) {
           if (each.alarm.value != seen.value.name) return false;
           // A new model may score what it has learnt as normal just below the threshold.
           if (each.model != seen.model) return true;
           if (each.calm >= hold && (seen.window > kTimedResultsMax || seen.clock_ms - each.raised_ms > kCalmMs)) return true;
           if (!has_lasting_fault || each.fields.empty()) return false;
           FieldHistory& history = histories_[each.alarm.field];
           if (each.fields.front().calm < (history.has_recovered ? kRelapseCalmWindows : 1) * seen.window) return false;
           history.has_recovered = true;
           return true;
         });
}

// The field that starts an alarm beside a standing one, or null. REQUIRES: `uncovered` is not empty.
const FieldScore* AlarmLatch::further_fault(const Observation& seen, const std::vector<const FieldScore*>& uncovered) {
  const FieldScore* const worst = std::ranges::max(uncovered, {}, &FieldScore::score);
  if (seen.exceeds(worst->score, kGrossFactor)) return worst;
  const auto alerts = [&](const FieldScore* field) { return histories_[field->reason.field].alerts; };
  const FieldScore* const longest = std::ranges::max(uncovered, {}, alerts);
  return alerts(longest) >= kLastingWindows * seen.window ? longest : nullptr;
}

bool AlarmLatch::start_new(const Observation& seen) {
  if (!seen.value.is_alert.value_or(false)) return false;
  LatchedAlarm* newest = nullptr;
  std::vector<const FieldScore*> uncovered;
  for (const FieldScore& field : seen.fields)
    if (seen.exceeds(field.score, 1)) uncovered.push_back(&field);
  for (LatchedAlarm& each : standing_) {
    if (each.alarm.value != seen.value.name) continue;
    newest = &each;
    std::erase_if(uncovered, [&](const FieldScore* field) {
      return std::ranges::count(each.fields, field->reason.field, &LatchedField::name) > 0;
    });
  }
  const auto start = [&](const std::optional<AlertReason>& reason) {
    standing_.push_back({.alarm = {.value = seen.value.name,
                                   .field = reason ? reason->field : "",
                                   .start_ms = seen.taken_ms,
                                   .text = reason ? describe(*reason) : threshold_text(seen.value, seen.section),
                                   .reason = reason},
                         .model = std::string(seen.model),
                         .raised_ms = seen.clock_ms});
    if (reason) standing_.back().fields.push_back({.name = reason->field});
    return &standing_.back();
  };
  if (newest == nullptr) {
    auto& [pause, hold] = recurrences_[seen.value.name];
    const std::uint64_t most = std::max(kRecurrenceResultsMin, kRecurrenceWindows * seen.window);
    hold = seen.is_score() && pause && *pause <= most ? std::min(most, std::max(hold, 2 * *pause)) : 0;
    newest = start(seen.value.reason);
  } else if (uncovered.empty()) {
    return false;
  } else if (!seen.is_spreading(*newest)) {
    if (const FieldScore* const further = further_fault(seen, uncovered))
      newest = start(further->reason);
    else if (newest->age > kLastingWindows * seen.window || newest->fields.empty() || newest->fields.front().calm >= seen.window)
      return false;
  }
  for (const FieldScore* field : uncovered)
    if (field->reason.field != newest->alarm.field) newest->fields.push_back({.name = field->reason.field});
  return true;
}

// Whether it has recorded them, which it does when an alarm starts and while a gross fault spreads.
bool AlarmLatch::record_symptoms(const Observation& seen) {
  const auto is_starting = [&](const LatchedAlarm& each) {
    return each.alarm.value == seen.value.name && (each.age == 0 || seen.is_spreading(each));
  };
  if (std::ranges::none_of(standing_, is_starting)) return false;
  for (LatchedAlarm& each : standing_)
    for (LatchedField& field : each.fields) {
      const FieldScore* const now = seen.field(field.name);
      if (now == nullptr || !seen.exceeds(now->score, 1)) continue;
      const auto [symptom, distance] = symptom_of(now->reason);
      double& known = field.symptoms[symptom];
      known = std::max(known, distance);
      field.mild = 0;
    }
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
  for (const NamedValue& value : numbers->named) {
    const ValueSection* const section = section_of(value.name);
    if (section == nullptr) continue;
    Observation seen{value, *section, {}, std::max(1U, scoring.window_results), event.taken_ms, clock_ms, scoring.model};
    const FieldScore worst{value.value, value.reason.value_or(AlertReason())};
    if (value.reason) seen.fields = scoring.fields.empty() ? std::span(&worst, 1) : std::span(scoring.fields);
    has_changed |= update_fields(seen);
    has_changed |= end_calm(seen);
    has_changed |= start_new(seen);
    has_changed |= record_symptoms(seen);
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
