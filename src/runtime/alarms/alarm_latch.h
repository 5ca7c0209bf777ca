// AlarmLatch: turns the results of one sensor into alarms that start once and end once (docs/reference/alarms.md). A value.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <vector>

#include "models/output/value_section.h"
#include "runtime/sinks/event_filter.h"

namespace tideline::alarms {

// What one field alone contributes to the model's first value.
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

struct LatchedField {
  std::string name = {};
  // The symptoms that the alarm covers, each with its distance from the middle of the normal range.
  std::map<std::string, double> symptoms = {};
  // In results:
  std::uint64_t mild = 0;  // since it was last gross, or a symptom was recorded
  std::uint64_t calm = 0;  // since it was last raised
};

struct LatchedAlarm {
  answers::Alarm alarm = {};
  std::vector<LatchedField> fields = {};  // alarm.field, and then those that started with it
  std::string model = {};                 // that last found the value beyond its threshold
  // In results:
  std::uint64_t age = 0;
  std::uint64_t calm = 0;      // since the value was last raised
  std::int64_t raised_ms = 0;  // on the latch's clock
};

class AlarmLatch {
 public:
  explicit AlarmLatch(std::vector<LatchedAlarm> standing = {}) : standing_(std::move(standing)) {}

  // Whether an alarm has started or ended, or its fields have changed.
  bool see(const answers::Event& event, const Scoring& scoring, SteadyTime now);
  // The oldest first.
  const std::vector<LatchedAlarm>& standing() const { return standing_; }
  std::vector<answers::Alarm> alarms() const;

 private:
  struct Observation;
  // Of one value, in results. It is not stored.
  struct Recurrence {
    std::optional<std::uint64_t> pause = {};  // since the value was last raised during an alarm
    std::uint64_t hold = 0;                   // the calm that ends an alarm which has come back
  };
  // Of one field, since the sensor was last without an alarm. It is not stored.
  struct FieldHistory {
    std::uint64_t alerts = 0;    // results beyond the threshold since it was last calm
    bool has_recovered = false;  // an alarm of it has ended
  };
  bool end_calm(const Observation& seen);
  bool update_fields(const Observation& seen);
  bool start_new(const Observation& seen);
  bool record_symptoms(const Observation& seen);
  const FieldScore* further_fault(const Observation& seen, const std::vector<const FieldScore*>& uncovered);

  answers::FrameClock clock_;
  std::vector<LatchedAlarm> standing_;
  std::map<std::string, Recurrence> recurrences_;
  std::map<std::string, FieldHistory> histories_;
};

}  // namespace tideline::alarms
