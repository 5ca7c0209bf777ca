// SensorWindows: applies the rule for gaps and unusable readings (docs/guides/sensors.md#what-happens-to-each-reading), keeps a
// window for each sensor, and counts. Pure: the caller says what time it is. Not thread-safe.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <limits>
#include <list>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "core/base/result.h"
#include "core/base/units.h"
#include "core/series/reading.h"
#include "core/series/reading_counts.h"
#include "core/series/reading_rules.h"
#include "core/series/round_start.h"
#include "core/series/sensor_watch.h"
#include "core/series/windower.h"

namespace tideline::series {

// So many late readings in a row, in their own order, show a clock that was set back.
inline constexpr std::size_t kClockResetReadings = 5;

// kInvalidArgument if `rules.first` is none of the fields.
Status check_first_field(const ReadingRules& rules, const std::vector<std::string>& fields);

class SensorWindows {
 public:
  // Called within add(), when a reading completes a window. That sensor is then the last of sensors().
  using Emit = std::function<void(const std::string& sensor, const SampleWindow& window)>;

  // `fields` name the channels in messages; empty: they have no names. Between readings without a time of their own, no pause
  // up to `arrival_gap` is a gap, unless the rules state one.
  SensorWindows(const WindowShape& shape, std::vector<std::string> fields, const ReadingRules& rules,
                Millis arrival_gap = Millis(std::numeric_limits<double>::infinity()));

  // The index points into the list.
  SensorWindows(const SensorWindows&) = delete;
  SensorWindows& operator=(const SensorWindows&) = delete;

  // Whether the reading has entered a window, or waits for the other fields of a join.
  bool add(const Reading& reading, const ReadingArrival& arrival, const Emit& emit);
  // Readings were lost, or have ended: no window continues. `is_gap`: count it as one for each sensor.
  void restart(bool is_gap);

  // The reading of the latest add(), if it was such a one.
  std::optional<UncheckedReading> take_unchecked() { return std::exchange(unchecked_, std::nullopt); }
  const ReadingCounts& counts() const { return counts_; }
  // How many sensors it keeps at most.
  std::size_t sensors_max() const { return sensors_max_; }

  // The latest usable value of one field of a sensor.
  struct Field {
    std::optional<float> value = {};      // nothing: none since the last gap, or since the last joined reading
    std::optional<double> clock_ms = {};  // of its sensor, when the latest one came
    std::size_t repeats = 0;              // readings since then
    double waited_ms = 0;                 // it may have been so old when it came
    bool is_early = false;                // of a join: it came before its round began, and does not complete that
  };
  struct Sensor {
    std::string name;
    Windower windower;
    std::vector<Field> fields = {};  // with kRepeat and kJoin
    std::vector<float> last = {};    // the values of the latest reading that was in order; NaN where it had none
    bool is_running = false;         // a reading was used since the last restart
    double clock_ms = 0;             // never goes back: the sum of the intervals between its readings
    // Of a join:
    bool is_joining = false;  // some fields wait, and count as one reading
    std::optional<double> part_ms = {};
    std::optional<SteadyTime> part_arrived = {};
    RoundStart round = {};
    // Of the latest reading that was in order:
    std::optional<double> time_ms = {};
    std::optional<SteadyTime> arrived = {};
    std::array<double, 9> intervals_ms = {};  // the latest ones above zero
    std::size_t intervals = 0;
    std::size_t behind = 0;         // late readings in a row whose times rise
    double behind_ms = 0;           // the time of the last of them
    std::size_t run = 0;            // readings since the last restart
    bool has_coarse_clock = false;  // different readings have had the same time
    // The first reading of the latest message or body, by which the same one is known when it is sent again.
    std::optional<double> batch_ms = {};
    std::vector<float> batch_first = {};
    std::optional<SteadyTime> resent = {};  // when that last happened
    // For dead fields; not stored:
    std::optional<double> used_ms = {};  // the time of the latest used reading
    std::vector<double> value_ms = {};   // that of each field's latest value; empty: used_ms for all
    std::vector<std::string> dead = {};  // as last reported
  };
  const WindowShape& shape() const { return shape_; }
  const ReadingRules& rules() const { return rules_; }
  Millis arrival_gap() const { return arrival_gap_; }
  const std::list<Sensor>& sensors() const { return sensors_; }
  // Continues the sensors of another object, whose hop and rules may differ. REQUIRES: no reading has been added.
  void resume(std::list<Sensor> sensors, ReadingCounts counts);

 private:
  // Null: it is new.
  Sensor* find(std::string_view name);
  // Null: there is no room.
  Sensor* add_sensor(std::string_view name, const ReadingArrival& arrival);
  // Counts it, and returns false. `why`: empty for the reading's own.
  bool reject(Outcome outcome, std::string_view sensor, const Reading& reading, std::string_view why);
  // Puts the values into row_. What is wrong with them, if anything.
  std::optional<Outcome> check_values(const Reading& reading, std::string& why);
  // `sensor`: null if it has had no usable reading. `missing`: fields, in ascending order.
  void note_missing(std::string_view name, Sensor* sensor, const Reading& reading, const std::vector<std::size_t>& missing);
  bool spans_gaps() const { return shape_.spans_gaps && rules_.on_invalid != OnInvalid::kRestart; }
  std::string field_name(std::size_t field) const;
  // Keeps the values of row_, and completes it with earlier ones. Returns why that is not possible, or nothing.
  std::optional<std::string> repeat_values(Sensor& sensor, bool is_absent, Millis waited);
  // Keeps the values of row_ until each field has one. Then puts them all into row_, and returns nothing; until then, the result
  // of add().
  std::optional<bool> join_values(Sensor& sensor, const Reading& reading, const ReadingArrival& arrival, const Emit& emit);
  // Uses the waiting values as one reading, with the times of the latest part.
  void use_waiting_values(Sensor& sensor, const Reading& next, const Emit& emit);
  // The rest of add(), for the values in row_.
  bool use_row(Sensor& sensor, const Reading& reading, const ReadingArrival& arrival, std::optional<Outcome> invalid,
               std::string_view why, const Emit& emit);
  // Discards the values that wait for a join or may be repeated.
  void forget_values(Sensor& sensor);
  // The time since the fields of row_ last had values, or 0. Fields that arrive one by one come in bursts, which are not the
  // pace.
  double pace_ms(const Sensor& sensor, double interval_ms) const;
  // Why it cannot follow the previous reading, if so. Restarts the window after a gap.
  std::optional<Outcome> check_time(Sensor& sensor, const Reading& reading, const ReadingArrival& arrival);
  // Whether it is part of a batch that the sensor has sent before.
  bool is_resent(Sensor& sensor, const Reading& reading, const ReadingArrival& arrival) const;
  // The first interval has no usual one to be compared with until the second is known.
  void check_first_interval(Sensor& sensor, double second_ms);
  void measure_rate(double interval_ms);
  // Whether a late reading shows that the sensor's clock was set back.
  bool is_clock_reset(Sensor& sensor, double time_ms) const;
  bool exceeds_gap(const Sensor& sensor, double interval_ms, bool is_own_time) const;
  void restart(Sensor& sensor, bool is_gap);

  WindowShape shape_;
  std::vector<std::string> fields_;
  ReadingRules rules_;
  Millis arrival_gap_;
  std::size_t sensors_max_;
  std::optional<std::size_t> first_field_;  // of rules_.first
  std::list<Sensor> sensors_;               // the one that was seen longest ago first
  std::unordered_map<std::string_view, std::list<Sensor>::iterator> by_name_;
  std::vector<float> row_;
  std::uint64_t measured_ = 0;  // intervals, and their sum
  double measured_ms_ = 0;
  ReadingCounts counts_;
  std::optional<UncheckedReading> unchecked_;
};

}  // namespace tideline::series
