#include "runtime/alarms/alarm_latch.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include <fmt/format.h>

namespace tideline::alarms {
namespace {

// Of its threshold. A score that hovers around the threshold is one alarm.
constexpr double kCalmShare = 0.8;
// Of its threshold. From this score on, a latch that is set announces new symptoms.
constexpr double kGrossFactor = 5;
// A symptom that is so many times further from normal than announced is another fault.
constexpr double kWorseningFactor = 4;
// A symptom is forgotten after so long, or one spike would hide every smaller fault.
constexpr std::uint64_t kSymptomWindows = 3;
// A value is rounded to the digits of a float, and the scores of fields are not.
constexpr double kRoundingShare = 1e-5;
// An alarm that comes back within this time is an intermittent fault, and must then outlast such pauses.
constexpr std::uint64_t kRecurrenceWindows = 3, kRecurrenceResultsMin = 96;
// A window of fewer results may pass within a moment, so the value must also stay calm for a time.
constexpr std::uint64_t kTimedResultsMax = 2;
constexpr std::int64_t kCalmMs = 3'000;
// A fault that spreads gets so many messages at once. After that, one message in so many windows has all that is new.
// A gross fault of a field never waits.
constexpr std::uint64_t kPromptMessages = 2, kFloodWindows = 8;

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

Aspect aspect_of(const std::optional<AlertReason>& reason) {
  return reason && reason->check.ends_with("relation") ? Aspect::kRelation : Aspect::kOwn;
}

bool Latch::record(const AlertReason& reason) {
  const auto [name, distance] = symptom_of(reason);
  const auto known = symptoms.find(name);
  if (known == symptoms.end() || distance > kWorseningFactor * known->second.distance) {
    symptoms[name] = {.distance = distance};
    return true;
  }
  if (kWorseningFactor * distance >= known->second.distance) known->second.idle = 0;
  return false;
}

// One value of one result.
struct AlarmLatch::Observation {
  const NamedValue& value;
  const ValueSection& section;
  std::span<const FieldScore> fields;
  std::uint64_t window;
  std::int64_t taken_ms, clock_ms;
  std::string_view model;

  // Other values, such as a temperature, have no zero from which a share could be taken.
  bool is_score() const { return section.above > 0 && (value.reason || !fields.empty() || value.name == "anomaly"); }
  bool exceeds(double score, double share) const { return is_score() && score > share * section.above.value_or(0); }
  bool is_gross(double score, const AlertReason& reason) const { return reason.check == "stuck" || exceeds(score, kGrossFactor); }
  // Where the model gives no score for a latch, the value is its upper bound.
  bool exceeds(const std::string& field, Aspect aspect, double share) const {
    for (const FieldScore& each : fields)
      if (each.reason.field == field && aspect_of(each.reason) == aspect)
        return section.is_alert(each.score) || exceeds(each.score, share);
    return value.is_alert.value_or(false) || exceeds(value.value, share);
  }
};

bool AlarmLatch::reset_calm(const Observation& seen) {
  bool has_changed = false;
  for (LatchedAlarm& each : standing_) {
    if (each.alarm.value != seen.value.name) continue;
    // A new model may score what it has learnt as normal just below the threshold.
    const bool has_new_model = each.model != seen.model;
    each.model = seen.model;
    has_changed |= has_new_model;
    for (auto entry = each.latches.begin(); entry != each.latches.end();) {
      auto& [aspect, latch] = *entry;
      Recurrence& recurrence = recurrences_[{each.alarm.value, each.alarm.field, aspect}];
      for (auto& [name, symptom] : latch.symptoms) ++symptom.idle;
      has_changed |=
          0 < std::erase_if(latch.symptoms, [&](const auto& one) { return one.second.idle > kSymptomWindows * seen.window; });
      if (seen.exceeds(each.alarm.field, aspect, has_new_model ? 1 : kCalmShare)) {
        latch.calm = 0;
        latch.raised_ms = seen.clock_ms;
        recurrence.raised = results_;
      } else if (has_new_model || (++latch.calm >= std::max((seen.window + 1) / 2, recurrence.hold) &&
                                   (seen.window > kTimedResultsMax || seen.clock_ms - latch.raised_ms > kCalmMs))) {
        entry = each.latches.erase(entry);
        has_changed = true;
        continue;
      }
      ++entry;
    }
  }
  std::erase_if(standing_, [](const LatchedAlarm& each) { return each.latches.empty(); });
  return has_changed;
}

// Sets the latch of a score that alerts. That makes its field's alarm the newest.
void AlarmLatch::set(const Observation& seen, const std::optional<AlertReason>& reason) {
  const std::string field = reason ? reason->field : "";
  auto found = std::ranges::find_if(
      standing_, [&](const LatchedAlarm& each) { return each.alarm.value == seen.value.name && each.alarm.field == field; });
  if (found == standing_.end()) found = standing_.insert(found, LatchedAlarm{.model = std::string(seen.model)});
  const auto [entry, is_new] = found->latches.try_emplace(aspect_of(reason), Latch{.raised_ms = seen.clock_ms});
  auto& [aspect, latch] = *entry;
  if (is_new) {
    auto& [raised, hold] = recurrences_[{seen.value.name, field, aspect}];
    const std::uint64_t most = std::max(kRecurrenceResultsMin, kRecurrenceWindows * seen.window);
    hold = seen.is_score() && raised && results_ - *raised <= most ? std::min(most, std::max(hold, 2 * (results_ - *raised))) : 0;
    raised = results_;
  }
  if (reason) latch.record(*reason);
  found->alarm = {.value = seen.value.name,
                  .field = field,
                  .start_ms = seen.taken_ms,
                  .text = reason ? describe(*reason) : threshold_text(seen.value, seen.section),
                  .reason = reason};
  std::rotate(found, found + 1, standing_.end());
}

// A score that alerts is pending, unless its latch has announced it.
void AlarmLatch::note(const Observation& seen, double score, const std::optional<AlertReason>& reason) {
  const std::string field = reason ? reason->field : "";
  for (LatchedAlarm& each : standing_) {
    const auto latch = each.latches.find(aspect_of(reason));
    if (each.alarm.value != seen.value.name || each.alarm.field != field || latch == each.latches.end()) continue;
    if (!reason || !seen.is_gross(score, *reason)) return;
    // Latches are stored, so a new symptom is recorded only when it is announced.
    if (Latch tried = latch->second; !tried.record(*reason)) {
      latch->second = std::move(tried);
      return;
    }
  }
  const auto [entry, is_new] = floods_[seen.value.name].pending.try_emplace({field, aspect_of(reason)});
  if (is_new || score > entry->second.score) entry->second = {score, reason};
}

void AlarmLatch::note_alerting(const Observation& seen) {
  const NamedValue& value = seen.value;
  if (!value.is_alert.value_or(false)) return;
  bool has_field = false, is_explained = false;
  for (const FieldScore& field : seen.fields) {
    if (!seen.section.is_alert(field.score)) continue;
    has_field = true;
    is_explained |= value.value - field.score <= kRoundingShare * std::abs(value.value);
    note(seen, field.score, field.reason);
  }
  // What the model's list of scores does not explain has a latch too. Its reason is known only if no listed score alerts.
  if (!is_explained) note(seen, value.value, has_field ? std::nullopt : value.reason);
}

bool AlarmLatch::announce_pending(const Observation& seen) {
  Flood& flood = floods_[seen.value.name];
  const bool is_over =
      std::ranges::none_of(standing_, [&](const LatchedAlarm& each) { return each.alarm.value == seen.value.name; });
  const std::uint64_t pause = results_ - flood.last_message, interval = kFloodWindows * seen.window;
  if (is_over || pause > 2 * interval) flood.messages = 0;
  // A relation that has recovered with the fault was a part of it.
  if (is_over && !seen.value.is_alert.value_or(false))
    std::erase_if(flood.pending, [](const auto& entry) { return entry.first.second == Aspect::kRelation; });
  const bool is_gross = std::ranges::any_of(flood.pending, [&](const auto& entry) {
    const auto& [score, reason] = entry.second;
    return reason && aspect_of(reason) == Aspect::kOwn && seen.is_gross(score, *reason);
  });
  if (flood.pending.empty() || (!is_gross && flood.messages >= kPromptMessages && pause < interval)) return false;
  std::vector<Flood::Finding> findings;
  for (auto& [key, finding] : std::exchange(flood.pending, {})) findings.push_back(std::move(finding));
  // The newest alarm is the reason of an event. That should be the worst field, and not a relation which it has broken.
  std::ranges::stable_sort(findings, {}, [](const Flood::Finding& each) {
    return std::tuple(each.reason.has_value(), aspect_of(each.reason), each.score);
  });
  for (const Flood::Finding& each : findings) set(seen, each.reason);
  ++flood.messages;
  flood.last_message = results_;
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
  for (const NamedValue& value : numbers->named) {
    const ValueSection* const section = section_of(value.name);
    if (section == nullptr) continue;
    Observation seen{value, *section, {}, std::max(1U, scoring.window_results), event.taken_ms, clock_ms, scoring.model};
    if (section == &scoring.values.front()) seen.fields = scoring.fields;
    has_changed |= reset_calm(seen);
    note_alerting(seen);
    has_changed |= announce_pending(seen);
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
