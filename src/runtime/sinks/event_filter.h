// Which events a sink gets: by class, score, zone and time of day; all frames, changes, visits or alarms; and how often.
//
// Not thread-safe. Each entry of the configuration has its own filter, because a change is one against what that entry reported.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/base/units.h"
#include "core/endpoints/answer_sink.h"
#include "runtime/sinks/alarm_reports.h"
#include "runtime/sinks/event.h"
#include "runtime/sinks/incident.h"
#include "runtime/sinks/resting_visits.h"

namespace tideline::answers {

// How many of each class one picture shows; of a classifier its best class, or all that a multi-label one finds.
using Counts = std::map<std::string, std::size_t>;

// A monotonic time for the frames of one source. It advances with their capture times, so a backlog that arrives in a burst keeps
// its durations. Where the source's clock stands still, is set back, or jumps further than the arrivals allow, it advances
// with the time between arrivals.
class FrameClock {
 public:
  // In milliseconds since the first frame.
  std::int64_t advance(std::int64_t taken_ms, SteadyTime arrived);

 private:
  std::int64_t now_ms_ = 0;
  std::optional<std::int64_t> taken_ms_;  // of the frame that set now_ms_
  SteadyTime arrived_;
  std::optional<std::int64_t> step_ms_;  // the last advance
  std::int64_t lag_ms_ = 0;  // how far the arrivals have fallen behind; negative while frames arrive faster than they were taken
};

// What one source of one task shows over time. A class that the model misses in single frames has not gone.
class Changes {
 public:
  // `reported`: the last change that was reported before a restart. With `only_arrivals` nothing less is reported, and a class
  // has gone after a minute, so a dog that barks now and then is one arrival.
  explicit Changes(Counts reported = {}, bool only_arrivals = false)
      : reported_(std::move(reported)), only_arrivals_(only_arrivals) {}

  // Whether this frame is to be reported:
  // - it shows more of a class than the frames of the last 3 seconds (if frames are rarer, than the previous one);
  // - or it shows less than was reported, and that has lasted as long.
  bool has_changed(const Counts& seen, std::int64_t taken_ms, SteadyTime arrived);

 private:
  FrameClock clock_;
  // For each class, when at least one, two .. were last seen.
  std::map<std::string, std::vector<std::int64_t>> last_ms_;
  Counts reported_;
  bool only_arrivals_;
  std::optional<std::int64_t> before_ms_;  // the previous frame
};

class EventFilter {
 public:
  // Keeps the last reported change, the cooldowns and the reported alarms of each "TASK/SOURCE" across restarts.
  struct Memory {
    std::function<Counts(const std::string&)> load;
    std::function<void(const std::string&, const Counts&)> store;
  };

  // `notifies`: the sink is read by a person, who gets alarms and arrivals instead of every result. Of tracked frames those are
  // visits, with a leave only if the filter has `visits` or `changes`, and the object has left.
  explicit EventFilter(AnswerFilter filter, bool notifies = false);
  // Whether it selects alarms, and so has something to remember.
  bool has_state() const { return notifies_ || filter_.changes || filter_.cooldown_ms > 0; }
  void remember_in(Memory memory) { memory_ = std::move(memory); }

  // The event without the detections that are not wanted; nothing if the event is dropped. Of numeric results, the alerts count
  // as classes; those without thresholds always pass. With a cooldown only events that show something pass, so no leaves.
  std::optional<Event> pass(Event event, SteadyTime arrived = std::chrono::steady_clock::now());

 private:
  std::optional<Event> select(Event event, SteadyTime arrived);
  std::optional<Event> select_visit(Event event);
  RestingVisits& resting_visits(const std::string& stream);
  bool has_changed(const Event& event, const Counts& seen, SteadyTime arrived);
  void forget_changes(const Event& event);
  bool is_alert_due(const Event& event);
  // Whether one of `seen` has not been reported for the cooldown. If so, all of them count as reported now. Times are capture
  // times, so a backlog that arrives in a burst gives the alerts that it would have given live.
  bool admit(const std::string& stream, const Counts& seen, std::int64_t taken_ms);
  bool wants_alarm(const Event& event, const Alarm& alarm) const;
  // What the sink knows of one source.
  struct KnownAlarms {
    AlarmReports reports = {};
    Incident incident = {};
    bool operator==(const KnownAlarms&) const = default;
  };
  bool reports_incidents(const Event& event) const { return notifies_ && written_.cooldown_ms == 0 && event.is_of_readings; }
  KnownAlarms& known_alarms(const Event& event);
  void store_alarms(const Event& event, const KnownAlarms& known) const;
  // Nothing is due unless the sink `is_open`, which is within its hours.
  Incident::Message due_reports(const Event& event, bool is_open);
  std::string memory_key(const std::string& stream, std::string_view part) const;
  TimesByName load_times(const std::string& stream, std::string_view part) const;
  void store_times(const std::string& stream, std::string_view part, const TimesByName& times) const;

  const AnswerFilter written_;  // for alarms
  const AnswerFilter filter_;   // for frames and visits, with the defaults of notifications
  const bool notifies_;
  std::optional<Memory> memory_;
  std::map<std::string, Changes> changes_;        // by "TASK/SOURCE"
  std::map<std::string, TimesByName> cooldowns_;  // the same; when each class was last reported
  std::map<std::string, KnownAlarms> alarms_;     // the same
  std::map<std::string, RestingVisits> resting_;  // the same
};

// The prefix of a filter's keys in a FilterState. Entries of one `sink` may watch different classes, zones or hours of one task.
std::string memory_prefix(const std::string& sink, const AnswerFilter& filter);

// Nothing for numbers without thresholds, or an event without its result.
std::optional<Counts> counts_of(const Event& event);
Counts counts_of(const ZoneObjects& zone);

// Removes what a filter with these `classes` would.
void keep_classes(const std::vector<std::string>& classes, ModelResult& result);
// The zones and objects that the filter selects.
std::vector<ZoneObjects> wanted_objects(const AnswerFilter& filter, std::vector<ZoneObjects> zones);
// Whether the filter selects the visit as it is known so far. Its start decides about `hours`, so an enter keeps its leave.
bool wants_visit(const AnswerFilter& filter, const Visit& visit);
// Of a sink that wants visits: it is a notification that asks for no zones, and so gets each visitor once, wherever they are.
inline bool watches_whole_frame(const AnswerFilter& filter) { return !filter.needs_tracking(); }

}  // namespace tideline::answers
