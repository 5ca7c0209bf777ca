#include "runtime/alarms/alarm_latch.h"

#include <algorithm>

#include <fmt/format.h>

namespace tideline::alarms {
namespace {

// Of its threshold. A score that hovers around the threshold is one alarm.
constexpr double kCalmShare = 0.8;
// A fault spreads to other fields. While an alarm stands, only a gross one counts as another fault.
constexpr double kFurtherFaultFactor = 3;
// A field whose score is suddenly so many times its earlier peak has another fault.
constexpr double kWorseningFactor = 4;
// While other fields keep the score up, the machine is not well, and a field that has recovered often relapses.
constexpr std::uint64_t kFieldCalmWindows = 30;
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
};

bool AlarmLatch::end_calm(const Observation& seen) {
  const bool is_raised = seen.value.is_alert.value_or(false) || seen.exceeds(seen.value.value, kCalmShare);
  Recurrence& recurrence = recurrences_[seen.value.name];
  if (recurrence.pause) ++*recurrence.pause;
  const std::uint64_t hold = std::max((seen.window + 1) / 2, recurrence.hold);
  const bool has_faulty_field =
      std::ranges::any_of(seen.fields, [&](const FieldScore& field) { return seen.exceeds(field.score, 1); });
  for (LatchedAlarm& each : standing_) {
    if (each.alarm.value != seen.value.name) continue;
    // A model that names only its worst field does not show that another has recovered.
    const bool is_field_raised = seen.fields.size() < 2 || std::ranges::any_of(seen.fields, [&](const FieldScore& field) {
                                   return seen.exceeds(field.score, kCalmShare) && field.reason.field == each.alarm.field;
                                 });
    ++each.age;
    if (seen.value.is_alert.value_or(false)) each.model = seen.model;
    each.calm = is_raised ? 0 : each.calm + 1;
    recurrence.pause = each.calm;
    each.fields_calm = is_field_raised ? 0 : each.fields_calm + 1;
    if (is_raised) each.raised_ms = seen.clock_ms;
  }
  return 0 < std::erase_if(standing_, [&](const LatchedAlarm& each) {
           if (each.alarm.value != seen.value.name) return false;
           // A new model may score what it has learnt as normal just below the threshold.
           if (each.model != seen.model) return true;
           if (each.calm >= hold && (seen.window > kTimedResultsMax || seen.clock_ms - each.raised_ms > kCalmMs)) return true;
           // The scores of fields leave relations out.
           const bool is_of_relation = each.alarm.reason && each.alarm.reason->check.ends_with("relation");
           return has_faulty_field && !is_of_relation && each.fields_calm >= kFieldCalmWindows * seen.window;
         });
}

// Otherwise a mild alarm would hide a gross fault of its field, and accepting the former would learn the latter.
bool AlarmLatch::restart_worsened(const Observation& seen) {
  for (auto each = standing_.begin(); each != standing_.end(); ++each) {
    const auto field =
        std::ranges::find_if(seen.fields, [&](const FieldScore& one) { return one.reason.field == each->alarm.field; });
    if (each->alarm.value != seen.value.name || field == seen.fields.end()) continue;
    // A step takes a window to reach its full score, so the comparison looks back further than that.
    auto& [peak, recent, earlier] = each->peaks;
    if (earlier > 0 && field->score > kWorseningFactor * earlier && seen.exceeds(field->score, kWorseningFactor)) {
      each->alarm.start_ms = seen.taken_ms;
      each->alarm.reason = field->reason;
      each->alarm.text = describe(field->reason);
      each->age = 0;
      each->peaks = {};
      std::rotate(each, each + 1, standing_.end());
      return true;
    }
    peak = std::max(peak, field->score);
    if (each->age % seen.window != 0) continue;
    earlier = recent > 0 ? recent : peak;
    recent = peak;
  }
  return false;
}

bool AlarmLatch::start_new(const Observation& seen) {
  if (!seen.value.is_alert.value_or(false)) return false;
  LatchedAlarm* newest = nullptr;
  std::vector<const FieldScore*> unnamed;
  for (const FieldScore& field : seen.fields)
    if (seen.exceeds(field.score, 1)) unnamed.push_back(&field);
  for (LatchedAlarm& each : standing_) {
    if (each.alarm.value != seen.value.name) continue;
    newest = &each;
    std::erase_if(unnamed, [&](const FieldScore* field) { return std::ranges::count(each.fields, field->reason.field) > 0; });
  }
  if (newest != nullptr && unnamed.empty()) return false;
  if (newest == nullptr || newest->age > seen.window) {
    std::optional<AlertReason> reason = seen.value.reason;
    if (newest != nullptr) {
      const FieldScore* const worst = std::ranges::max(unnamed, {}, &FieldScore::score);
      if (!seen.exceeds(worst->score, kFurtherFaultFactor)) return false;
      reason = worst->reason;
    } else {
      auto& [pause, hold] = recurrences_[seen.value.name];
      const std::uint64_t most = std::max(kRecurrenceResultsMin, kRecurrenceWindows * seen.window);
      hold = seen.is_score() && pause && *pause <= most ? std::min(most, std::max(hold, *pause + *pause / 4)) : 0;
    }
    standing_.push_back({.alarm = {.value = seen.value.name,
                                   .field = reason ? reason->field : "",
                                   .start_ms = seen.taken_ms,
                                   .text = reason ? describe(*reason) : threshold_text(seen.value, seen.section),
                                   .reason = reason},
                         .model = std::string(seen.model),
                         .raised_ms = seen.clock_ms});
    newest = &standing_.back();
    if (reason) newest->fields.push_back(reason->field);
  }
  for (const FieldScore* field : unnamed)
    if (field->reason.field != newest->alarm.field) newest->fields.push_back(field->reason.field);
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
    has_changed |= end_calm(seen);
    has_changed |= restart_worsened(seen);
    has_changed |= start_new(seen);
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
