// Incident: what a person has been told of one sensor's trouble, and what is news (docs/guides/alerts.md#incidents). It takes
// only alarms of values, and follows the times of the events. A value.
#pragma once

#include <chrono>
#include <cstdint>
#include <vector>

#include "runtime/sinks/alarm_reports.h"

namespace tideline::answers {

// An incident ends when no alarm has stood for so long.
inline constexpr std::chrono::milliseconds kIncidentCalm = std::chrono::hours(1);

class Incident {
 public:
  Incident() = default;
  // From stored(), whose keys are in docs/internals/formats/event-delivery.md.
  explicit Incident(const TimesByName& stored);
  TimesByName stored() const;

  // Takes over the alarms of values that the sink was told of one by one, as by 1.2.0 or with a cooldown.
  void adopt(AlarmReports& reports, std::int64_t now_ms);
  // For every event, also outside the sink's hours.
  void follow(const std::vector<Alarm>& standing, const Event& event);

  struct Message {
    Event::Update update = Event::Update::kNone;
    std::vector<AlarmReport> reports = {};
  };
  // After follow().
  Message take_due(const std::vector<Alarm>& standing, const Event& event);
  bool operator==(const Incident&) const = default;

 private:
  // Returns whether one of the new starts must be sent at once.
  bool add_starts(const std::vector<Alarm>& standing, const Event& event);
  std::vector<AlarmReport> take_waiting(const std::vector<Alarm>& standing);
  Message take_end();

  TimesByName starts_;         // the latest of each field, by alarm_key(); empty: there is no incident
  TimesByName waiting_;        // by alarm_key(), a zero byte and the text
  std::int64_t messages_ = 0;  // without digests
  std::int64_t sent_ms_ = 0;
  std::int64_t calm_ms_ = 0;  // since when no alarm stands; 0: one does
  std::int64_t score_ = 0;    // in thousandths, at the start or the last doubling
  bool has_news_ = false;     // a new field waits
  bool is_over_ = false;      // only its end is still to be sent
};

}  // namespace tideline::answers
