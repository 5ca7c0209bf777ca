#include "runtime/sinks/event_filter.h"
#include "core/endpoints/zone.h"

#include <algorithm>
#include <cmath>

#include <fmt/format.h>
#include <fmt/ranges.h>

namespace tideline::answers {
namespace {

constexpr std::int64_t kGoneAfterMs = 3'000;
constexpr std::int64_t kArrivalGoneAfterMs = 60'000;
// From this score a class of a multi-label result is present, unless the filter has its own.
constexpr double kPresentScore = 0.5;
// With the version of their entries.
constexpr std::string_view kIncidentPart = "incident 1", kRestingPart = "resting 1";

bool is_wanted(const AnswerFilter& filter, const ScoredClass& entry) {
  // An argmax has no score, and passes every threshold.
  if (entry.score && !(std::isfinite(*entry.score) && *entry.score >= filter.score)) return false;
  if (filter.classes.empty()) return true;
  const auto is_named = [&](const std::string& name) {
    return std::find(filter.classes.begin(), filter.classes.end(), name) != filter.classes.end();
  };
  return is_named(entry.name()) || (entry.class_id && is_named(std::to_string(*entry.class_id)));
}

bool wants_zone(const AnswerFilter& filter, std::string_view zone) {
  return filter.zones.empty() || std::ranges::find(filter.zones, zone) != filter.zones.end();
}

// Another sink's `score` may have lowered the tracker's threshold, which must not change what this one gets.
bool is_wanted_visitor(const AnswerFilter& filter, const ScoredClass& label) {
  return is_wanted(filter, label) && (filter.score > 0 || label.score.value_or(1) >= kVisitScore);
}

std::optional<Event> pass_visit(const AnswerFilter& filter, Event event) {
  Visit& visit = *event.visit;
  const auto matches = [&](const ScoredClass& label) { return is_wanted_visitor(filter, label); };
  if (!wants_visit(filter, visit) || std::ranges::any_of(visit.earlier, matches)) return std::nullopt;
  const std::string label = std::ranges::find_if(visit.labels, matches)->name();
  if (std::exchange(visit.label, label) != label) event.line = event_json(event);
  return event;
}

// Whether it has removed anything from the result of `event`. Without zones, every box is in that of the whole frame.
bool remove_unwanted(const AnswerFilter& filter, const Event& event, ModelResult& result) {
  const auto is_in_zone = [&](const Detection& box) {
    if (filter.zones.empty() || !event.has_zones) return wants_zone(filter, kWholeFrameZone);
    return std::ranges::any_of(box.zones, [&](const std::string& zone) { return wants_zone(filter, zone); });
  };
  std::size_t removed = 0;
  if (auto* detections = std::get_if<Detections>(&result))
    for (Detections::Frame& frame : detections->frames)
      removed += std::erase_if(frame.boxes,
                               [&](const Detection& box) { return !is_wanted(filter, box.prediction) || !is_in_zone(box); });
  const auto is_absent = [&](const ScoredClass& each) {
    return !is_wanted(filter, each) || (filter.score == 0 && each.score.value_or(1) < kPresentScore);
  };
  if (auto* classes = std::get_if<Classes>(&result))
    for (std::vector<ScoredClass>& row : classes->rows) {
      // Where classes exclude each other, the best decides for its row: the others are what the model found less likely.
      if (event.is_multi_label)
        removed += std::erase_if(row, is_absent);
      else if (!row.empty() && !is_wanted(filter, row[0]))
        removed += std::exchange(row, {}).size();
    }
  return removed > 0;
}

std::string stream_of(const Event& event) {
  return event.task + '/' + event.source + (event.sensor.empty() ? "" : '/' + event.sensor);
}

bool selects_content(const AnswerFilter& filter) {
  return !filter.classes.empty() || filter.score > 0 || filter.changes || filter.needs_tracking();
}

AnswerFilter with_notification_defaults(AnswerFilter filter) {
  if (!filter.visits && filter.cooldown_ms == 0) filter.changes = true;
  return filter;
}

}  // namespace

EventFilter::EventFilter(AnswerFilter filter, bool notifies)
    : written_(std::move(filter)), filter_(notifies ? with_notification_defaults(written_) : written_), notifies_(notifies) {}

// With the options that tell entries of one destination apart, and that memory_prefix() lacks.
std::string EventFilter::memory_key(const std::string& stream, std::string_view part) const {
  return fmt::format("{}\n{} {} {} {}", stream, part, written_.changes, written_.visits, written_.score);
}

TimesByName EventFilter::load_times(const std::string& stream, std::string_view part) const {
  constexpr std::size_t kYear10000Ms = 253'402'300'800'000;
  TimesByName times;
  for (const auto& [name, ms] : memory_ ? memory_->load(memory_key(stream, part)) : Counts())
    if (ms < kYear10000Ms) times[name] = static_cast<std::int64_t>(ms);
  return times;
}

void EventFilter::store_times(const std::string& stream, std::string_view part, const TimesByName& times) const {
  if (memory_) memory_->store(memory_key(stream, part), Counts(times.begin(), times.end()));
}

bool EventFilter::admit(const std::string& stream, const Counts& seen, std::int64_t taken_ms) {
  const auto [entry, is_new] = cooldowns_.try_emplace(stream);
  TimesByName& reported = entry->second;
  if (is_new) reported = load_times(stream, "cooldowns");
  // A clock that is set back must not silence the sink until it has caught up. Results may overtake each other by a little.
  std::erase_if(reported, [&](const auto& last) {
    return taken_ms - last.second >= filter_.cooldown_ms || taken_ms - last.second <= -kGoneAfterMs;
  });
  if (std::ranges::all_of(seen, [&](const auto& each) { return reported.contains(each.first); })) return false;
  for (const auto& [name, count] : seen) reported[name] = taken_ms;
  store_times(stream, "cooldowns", reported);
  return true;
}

bool EventFilter::wants_alarm(const Event& event, const Alarm& alarm) const {
  if (alarm.kind != Alarm::Kind::kValue && !event.is_of_readings) return notifies_;
  if (filter_.needs_tracking()) return false;
  if (alarm.kind == Alarm::Kind::kValue) return is_wanted(filter_, {.label = alarm.value});
  const auto* const numbers = std::get_if<OutputArrays>(event.result.get());
  return numbers == nullptr || numbers->named.empty() ||
         std::ranges::any_of(numbers->named, [&](const NamedValue& value) { return is_wanted(filter_, {.label = value.name}); });
}

EventFilter::KnownAlarms& EventFilter::known_alarms(const Event& event) {
  const std::string stream = stream_of(event);
  const auto [entry, is_new] = alarms_.try_emplace(stream);
  KnownAlarms& known = entry->second;
  if (!is_new) return known;
  known.reports = {.told = load_times(stream, "alarms"),
                   .sent = load_times(stream, "alarm cooldowns"),
                   .held = load_times(stream, "held alarms")};
  // Up to 1.1.0 alerts were stored as changes. One that has ended during the upgrade still gets its end.
  if (memory_ && !event.is_notice && std::holds_alternative<OutputArrays>(*event.result)) {
    for (const auto& [name, count] : memory_->load(stream))
      if (std::ranges::count(event.alarms, name, &Alarm::value) == 0) known.reports.told["value " + name] = event.taken_ms;
    memory_->store(stream, {});
  }
  if (!reports_incidents(event)) return known;
  known.incident = Incident(load_times(stream, kIncidentPart));
  known.incident.adopt(known.reports, event.taken_ms);
  return known;
}

void EventFilter::store_alarms(const Event& event, const KnownAlarms& known) const {
  const std::string stream = stream_of(event);
  store_times(stream, "alarms", known.reports.told);
  store_times(stream, "alarm cooldowns", known.reports.sent);
  store_times(stream, "held alarms", known.reports.held);
  store_times(stream, kIncidentPart, known.incident.stored());
}

Incident::Message EventFilter::due_reports(const Event& event, bool is_open) {
  KnownAlarms& known = known_alarms(event);
  if (event.alarms.empty() && known == KnownAlarms()) return {};
  std::vector<Alarm> of_incident, single;
  for (const Alarm& alarm : event.alarms)
    if (wants_alarm(event, alarm)) (reports_incidents(event) && is_value(alarm) ? of_incident : single).push_back(alarm);
  const KnownAlarms before = known;
  if (event.is_forgotten) known = {};
  known.incident.follow(of_incident, event);
  Incident::Message due;
  if (is_open) {
    due = known.incident.take_due(of_incident, event);
    for (AlarmReport& report : known.reports.take_due(single, written_, notifies_, event))
      due.reports.push_back(std::move(report));
  }
  if (known != before) store_alarms(event, known);
  return due;
}

std::int64_t FrameClock::advance(std::int64_t taken_ms, SteadyTime arrived) {
  if (taken_ms_) {
    const std::int64_t step = taken_ms - *taken_ms_;
    const std::int64_t waited = std::chrono::duration_cast<std::chrono::milliseconds>(arrived - arrived_).count();
    // Results may overtake each other by a little.
    if (step < 0 && step > -kGoneAfterMs && waited < kGoneAfterMs) return now_ms_;
    // No frame arrives before it is taken. In a burst of older frames, arrivals say nothing about a gap between two of them.
    constexpr std::int64_t kJitterMs = 1'000;
    const bool is_clock_step = step_ms_ && lag_ms_ > -2 * kJitterMs && step > *step_ms_ + kJitterMs &&
                               step > waited + std::max<std::int64_t>(lag_ms_, 0) + kJitterMs;
    step_ms_ = step > 0 && !is_clock_step ? step : std::max<std::int64_t>(waited, 0);
    now_ms_ += *step_ms_;
    lag_ms_ += waited - *step_ms_;
    // A burst is forgotten after some seconds at the source's own pace.
    if (lag_ms_ < 0) lag_ms_ = std::clamp<std::int64_t>(lag_ms_ + waited / 2, -4 * kJitterMs, 0);
  }
  taken_ms_ = taken_ms;
  arrived_ = arrived;
  return now_ms_;
}

bool Changes::has_changed(const Counts& seen, std::int64_t taken_ms, SteadyTime arrived) {
  const std::int64_t now = clock_.advance(taken_ms, arrived);
  const std::int64_t gone = now - (only_arrivals_ ? kArrivalGoneAfterMs : kGoneAfterMs);
  const std::int64_t since = std::min(gone, before_ms_.value_or(now));
  before_ms_ = now;
  bool is_more = false;
  for (const auto& [name, count] : seen) {
    std::vector<std::int64_t>& last = last_ms_[name];
    while (!last.empty() && last.back() < since) last.pop_back();
    is_more = is_more || count > last.size();
    last.resize(std::max(last.size(), count));
    std::fill_n(last.begin(), count, now);
  }
  Counts lately;
  for (auto entry = last_ms_.begin(); entry != last_ms_.end();) {
    std::vector<std::int64_t>& last = entry->second;
    while (!last.empty() && last.back() < gone) last.pop_back();
    if (!last.empty()) lately[entry->first] = last.size();
    entry = last.empty() ? last_ms_.erase(entry) : std::next(entry);
  }
  if (!is_more && (only_arrivals_ || seen == reported_ || seen != lately)) return false;
  reported_ = seen;
  return true;
}

bool EventFilter::has_changed(const Event& event, const Counts& seen, SteadyTime arrived) {
  const std::string stream = stream_of(event);
  auto changes = changes_.find(stream);
  if (changes == changes_.end())
    changes = changes_.try_emplace(stream, memory_ ? memory_->load(stream) : Counts(), !written_.changes).first;
  // The speed at which a video is read must not change its gaps.
  if (event.position_ms && event.file.empty()) arrived = SteadyTime(std::chrono::milliseconds(event.taken_ms));
  if (!changes->second.has_changed(seen, event.taken_ms, arrived)) return false;
  if (memory_) memory_->store(stream, seen);
  return true;
}

// Otherwise tonight's first visitor would be no change against the last one of this morning.
void EventFilter::forget_changes(const Event& event) {
  const std::string stream = stream_of(event);
  changes_.erase(stream);
  if (memory_) memory_->store(stream, {});
}

// REQUIRES: select() has returned the event.
bool EventFilter::is_alert_due(const Event& event) {
  if (event.visit)
    return event.visit->type == Visit::Type::kEnter &&
           admit(stream_of(event) + ' ' + event.visit->zone, {{event.visit->label, 1}}, event.taken_ms);
  // Numbers without thresholds count as one class.
  return admit(stream_of(event), counts_of(event).value_or(Counts{{"", 1}}), event.taken_ms);
}

std::optional<Event> EventFilter::pass(Event event, SteadyTime arrived) {
  if (event.is_filtered || (filter_ == AnswerFilter{} && !event.is_notice)) return event;
  const bool has_visits = notifies_ && event.is_tracked;
  if (has_visits && !event.is_notice) {
    const std::string stream = stream_of(event);
    if (RestingVisits& visits = resting_visits(stream); visits.see_frame(event.taken_ms) && memory_)
      memory_->store(memory_key(stream, kRestingPart), visits.resting());
  }
  const bool is_open = event.visit || is_within(filter_.hours, event.taken_ms);
  if (!is_open && filter_.changes) forget_changes(event);
  if (has_state() && !event.visit && event.result) {
    if (Incident::Message due = due_reports(event, is_open); !due.reports.empty()) {
      event.incident = due.update;
      return with_reports(std::move(event), std::move(due.reports));
    }
    const bool wants_only_alarms = notifies_ && written_.cooldown_ms == 0;
    if (std::holds_alternative<OutputArrays>(*event.result) && (wants_only_alarms || counts_of(event))) return std::nullopt;
  }
  if (event.is_notice || !is_open || has_visits) return std::nullopt;
  std::optional<Event> selected = select(std::move(event), arrived);
  if (selected && filter_.cooldown_ms > 0 && !is_alert_due(*selected)) return std::nullopt;
  return selected;
}

RestingVisits& EventFilter::resting_visits(const std::string& stream) {
  const auto known = resting_.find(stream);
  if (known != resting_.end()) return known->second;
  return resting_.emplace(stream, memory_ ? memory_->load(memory_key(stream, kRestingPart)) : Counts()).first->second;
}

std::optional<Event> EventFilter::select_visit(Event event) {
  if (!notifies_) return filter_.visits ? pass_visit(filter_, std::move(event)) : std::nullopt;
  // A car that was parked before the hours is no news within them.
  AnswerFilter all_day = filter_;
  all_day.hours.clear();
  std::optional<Event> passed = pass_visit(all_day, std::move(event));
  if (!passed) return passed;
  const Visit& visit = *passed->visit;
  const bool is_wanted =
      (visit.type == Visit::Type::kEnter || written_.visits || written_.changes) && is_within(filter_.hours, visit.start_ms);
  return resting_visits(stream_of(*passed)).is_news(visit) && is_wanted ? std::move(passed) : std::nullopt;
}

std::optional<Event> EventFilter::select(Event event, SteadyTime arrived) {
  if (event.visit) return select_visit(std::move(event));
  if (filter_.visits) return std::nullopt;
  const bool alerts_of_labels = event.is_multi_label && filter_.cooldown_ms > 0;
  if (!event.result || !(selects_content(filter_) || alerts_of_labels)) return event;
  if (!filter_.zones.empty() && boxes_of(*event.result) == nullptr) return std::nullopt;
  if (std::holds_alternative<OutputArrays>(*event.result)) {
    const std::optional<Counts> alerts = counts_of(event);
    const auto is_named = [&](const auto& alert) { return is_wanted(filter_, {.label = alert.first}); };
    if (!alerts || filter_.classes.empty() || std::ranges::any_of(*alerts, is_named)) return event;
    return std::nullopt;
  }
  bool is_edited = false;
  if (!filter_.classes.empty() || filter_.score > 0 || !filter_.zones.empty() || event.is_multi_label) {
    ModelResult wanted = *event.result;
    is_edited = remove_unwanted(filter_, event, wanted);
    if (is_edited) event.result = std::make_shared<const ModelResult>(std::move(wanted));
  }
  const Counts counts = *counts_of(event);
  if (filter_.changes) {
    if (!has_changed(event, counts, arrived)) return std::nullopt;
  } else if (counts.empty()) {
    return std::nullopt;
  }
  event.zones = wanted_objects(filter_, std::move(event.zones));
  if (is_edited || event.has_zones) event.line = event_json(event);
  return event;
}

// Stored files have these keys, so a filter without zones or hours must keep its text.
std::string memory_prefix(const std::string& sink, const AnswerFilter& filter) {
  std::string prefix = fmt::format("{} {} ", sink, fmt::join(filter.classes, ","));
  for (const std::vector<std::string>& names : {filter.zones, hours_texts(filter.hours)})
    if (!names.empty()) prefix += fmt::format("{} ", fmt::join(names, ","));
  return prefix;
}

void keep_classes(const std::vector<std::string>& classes, ModelResult& result) {
  remove_unwanted({.classes = classes}, Event(), result);
}

std::vector<ZoneObjects> wanted_objects(const AnswerFilter& filter, std::vector<ZoneObjects> zones) {
  std::erase_if(zones, [&](const ZoneObjects& zone) { return !wants_zone(filter, zone.zone); });
  for (ZoneObjects& zone : zones)
    std::erase_if(zone.objects, [&](const ScoredClass& label) { return !is_wanted_visitor(filter, label); });
  return zones;
}

bool wants_visit(const AnswerFilter& filter, const Visit& visit) {
  const bool wants_place =
      watches_whole_frame(filter) ? visit.zone == kWholeFrameZone : !visit.is_beside_zones && wants_zone(filter, visit.zone);
  return wants_place && is_within(filter.hours, visit.start_ms) &&
         std::ranges::any_of(visit.labels, [&](const ScoredClass& label) { return is_wanted_visitor(filter, label); });
}

Counts counts_of(const ZoneObjects& zone) {
  Counts counts;
  for (const ScoredClass& object : zone.objects) ++counts[object.name()];
  return counts;
}

std::optional<Counts> counts_of(const Event& event) {
  if (!event.result) return std::nullopt;
  Counts counts;
  if (const auto* outputs = std::get_if<OutputArrays>(event.result.get())) {
    if (std::ranges::none_of(outputs->named, [](const NamedValue& value) { return value.is_alert.has_value(); }))
      return std::nullopt;
    for (const NamedValue& value : outputs->named)
      if (value.is_alert.value_or(false)) counts[value.name] = 1;
  }
  if (const auto* detections = std::get_if<Detections>(event.result.get()))
    for (const Detections::Frame& frame : detections->frames)
      for (const Detection& box : frame.boxes) ++counts[box.prediction.name()];
  if (const auto* classes = std::get_if<Classes>(event.result.get()))
    for (const std::vector<ScoredClass>& row : classes->rows)
      for (const ScoredClass& each : std::span(row).first(event.is_multi_label || row.empty() ? row.size() : 1))
        ++counts[each.name()];
  return counts;
}

}  // namespace tideline::answers
