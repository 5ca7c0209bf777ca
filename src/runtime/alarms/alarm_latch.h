// AlarmLatch: turns the results of one sensor into alarms that start once and end once (docs/reference/alarms.md). A value.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <tuple>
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

// A field has a latch for each. No latch reads the state of another, so no alarm can hide another field's fault.
enum class Aspect : std::uint8_t { kRelation, kOwn };
Aspect aspect_of(const std::optional<AlertReason>& reason);

// A latch that is set. Counts are in results.
struct Latch {
  struct Symptom {
    double distance = 0;     // from the middle of the normal range, when it was announced
    std::uint64_t idle = 0;  // since it was last seen
  };
  std::map<std::string, Symptom> symptoms = {};
  std::uint64_t calm = 0;      // since its score was last raised
  std::int64_t raised_ms = 0;  // on the clock of its AlarmLatch

  // Whether the symptom is new or much worse.
  bool record(const AlertReason& reason);
};

// Of one field, or of a value that names none. It stands while it has a latch.
struct LatchedAlarm {
  answers::Alarm alarm = {};  // the latest announcement
  std::map<Aspect, Latch> latches = {};
  std::string model = {};  // that last scored it
};

class AlarmLatch {
 public:
  explicit AlarmLatch(std::vector<LatchedAlarm> standing = {}) : standing_(std::move(standing)) {}

  // Whether an alarm has started or ended, or its latches have changed.
  bool see(const answers::Event& event, const Scoring& scoring, SteadyTime now);
  // The oldest first.
  const std::vector<LatchedAlarm>& standing() const { return standing_; }
  std::vector<answers::Alarm> alarms() const;

 private:
  struct Observation;
  // Of one latch, in results. It is not stored.
  struct Recurrence {
    std::optional<std::uint64_t> raised = {};  // when its score was last raised while it was set
    std::uint64_t hold = 0;                    // the calm that resets a latch which has come back
  };
  // Limits the messages of one value while its alarms stand. It is not stored.
  struct Flood {
    struct Finding {
      double score = 0;
      std::optional<AlertReason> reason = {};
    };
    std::map<std::pair<std::string, Aspect>, Finding> pending = {};  // by field
    std::uint64_t messages = 0;
    std::uint64_t last_message = 0;  // in results
  };
  bool reset_calm(const Observation& seen);
  void set(const Observation& seen, const std::optional<AlertReason>& reason);
  void note(const Observation& seen, double score, const std::optional<AlertReason>& reason);
  void note_alerting(const Observation& seen);
  bool announce_pending(const Observation& seen);

  answers::FrameClock clock_;
  std::uint64_t results_ = 0;
  std::vector<LatchedAlarm> standing_;
  std::map<std::tuple<std::string, std::string, Aspect>, Recurrence> recurrences_;  // by value and field
  std::map<std::string, Flood> floods_;                                             // by value
};

}  // namespace tideline::alarms
