// AlarmLatch: turns the results of one sensor into alarms that start once and end once (docs/guides/alerts.md). A value.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "models/output/value_section.h"
#include "runtime/sinks/event_filter.h"

namespace tideline::alarms {

// What one field alone, or its relation to the others, contributes to the model's first value.
struct FieldScore {
  double score = 0;
  AlertReason reason = {};
};

// What a result does not say itself.
struct Scoring {
  std::span<const ValueSection> values = {};
  std::uint32_t window_results = 0;     // results until a window has only new readings; 0: the model takes no readings
  std::vector<FieldScore> fields = {};  // empty: the model names only its worst field, or none
  std::string_view model = {};          // its hash
};

using answers::is_relation;
using answers::symptom_of;

// Below every distance, also the 0 of a stuck field.
inline constexpr double kExpiredDistance = -1;

// Of one field, or of a value that names none. None reads the state of another, so none can hide another field's fault.
// Counts are in results.
struct LatchedAlarm {
  struct Symptom {
    double distance = 0;     // when it was announced, or kExpiredDistance
    std::uint64_t idle = 0;  // since it was last near that distance
  };
  answers::Alarm alarm = {};                     // the latest announcement
  std::map<std::string, Symptom> symptoms = {};  // all that it has announced
  std::string model = {};                        // that last scored it
  std::uint64_t calm = 0;                        // since a score of its field was last raised
  std::int64_t raised_ms = 0;                    // on the clock of its AlarmLatch
  std::string direction = {};                    // that was last announced: high or low; not stored
  std::uint64_t reversed = 0;                    // in a row with the other direction
  unsigned reversals = 0;                        // that were announced
};

class AlarmLatch {
 public:
  explicit AlarmLatch(std::vector<LatchedAlarm> standing = {}) : standing_(std::move(standing)) {}

  // Whether an alarm has started or ended, or its stored state has changed.
  bool see(const answers::Event& event, const Scoring& scoring, SteadyTime now);
  // The oldest first.
  const std::vector<LatchedAlarm>& standing() const { return standing_; }
  std::vector<answers::Alarm> alarms() const;

 private:
  struct Observation;
  // Of one field, in results. It is not stored.
  struct Recurrence {
    std::optional<std::uint64_t> raised = {};  // when a score was last raised during an alarm
    std::uint64_t hold = 0;                    // the calm that ends an alarm which has come back
  };
  bool end_calm_alarms(const Observation& seen);
  bool raise(const Observation& seen, double score, const std::optional<AlertReason>& reason);

  answers::FrameClock clock_;
  std::uint64_t results_ = 0;
  std::vector<LatchedAlarm> standing_;
  std::map<std::pair<std::string, std::string>, Recurrence> recurrences_;  // by value and field
};

}  // namespace tideline::alarms
