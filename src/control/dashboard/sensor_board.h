// SensorBoard: each sensor's latest values, curves and past alerts. It sees every result, whether or not a page is open, and
// keeps them in memory within limits.h. The JSON is in docs/internals/formats/dashboard-state.md. Thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "core/base/result.h"
#include "models/output/value_section.h"
#include "runtime/sinks/event.h"
#include "runtime/sinks/liveness.h"

namespace tideline::page {

// The least and greatest value in each step of time, so that no spike is lost. The step doubles as the curve grows.
struct SensorCurve {
  struct Point {
    std::int64_t time_ms = 0;
    float low = 0, high = 0;
  };
  std::vector<Point> points = {};  // in the order of arrival, so times go back where a clock did
  std::int64_t step_ms = 1000;
  void add(std::int64_t time_ms, float value);
};

class SensorBoard {
 public:
  struct Task {
    bool has_ended = false;  // its file has, so its sensors are not silent
  };

  // `sections`: the model's values, for their thresholds.
  void see(const answers::Event& event, const std::vector<ValueSection>& sections, SteadyTime now);
  // For alarms that were accepted as normal, which a slow sensor would show only with its next result.
  void end_alerts(const std::string& task, const std::string& name, const std::vector<std::int64_t>& starts_ms);
  // Forgets the sensors of other tasks, and on a full board those that have been silent for kSensorMemory.
  void set_tasks(std::map<std::string, Task> tasks, SteadyTime now);

  // Counts, and the first sensors that need attention, without their history. Null: there is no sensor.
  nlohmann::json summary(SteadyTime now) const;
  // Alerts first, then silent sensors. `find`: a part of the task's or the sensor's name, in any case of ASCII.
  nlohmann::json list(std::string_view find, std::size_t count, SteadyTime now) const;

  // For SensorHistory. `now_ms` is the wall clock at `now`.
  using Key = std::tuple<std::string, std::string, std::string>;  // task, source and sensor
  struct Revision {
    SteadyTime last_arrival = {};
    std::uint64_t alert_changes = 0;
    std::chrono::milliseconds timeout{0};
  };
  std::map<Key, Revision> revisions() const;
  // Empty: the sensor has no row.
  std::string record(const Key& key, SteadyTime now, std::int64_t now_ms) const;
  // kInvalidArgument for a damaged record, kOverloaded on a full board.
  Status restore(const Key& key, std::string_view record, SteadyTime now, std::int64_t now_ms);

 private:
  enum class State : std::uint8_t { kAlert, kSilent, kNormal, kEnded };
  struct Value {
    NamedValue latest;
    std::optional<double> above, below;
    SensorCurve curve;
    nlohmann::json json(bool with_curve) const;
    Status read(const nlohmann::json& json);
  };
  struct Alert {
    std::string value = {};
    std::int64_t start_ms = 0;
    double peak = 0;
    std::optional<std::int64_t> end_ms = {};
    std::optional<AlertReason> reason = {};  // at the peak
    Status read(const nlohmann::json& json);
  };
  struct Sensor {
    answers::Liveness liveness;
    std::int64_t time_ms = 0;
    std::string label;  // of a classifier
    std::vector<Value> values;
    std::vector<Value> fields;  // the model's input, each with its normal range at its latest alert
    std::string named_field;    // by the latest alert
    std::vector<Alert> alerts;  // the oldest first
    std::uint64_t alert_changes = 0;
    std::string unchecked;  // the text of that alarm, if it stands
    void update_alerts(const std::vector<answers::Alarm>& alarms);
    void update_fields(const std::vector<FieldReading>& readings, bool keeps_all);
  };
  using Sensors = std::map<Key, Sensor>;
  struct Row {
    State state;
    bool is_silent;
    const Sensors::value_type* entry;
  };
  void see_notice(const answers::Event& notice, SteadyTime now);
  // These require mutex_.
  bool make_room(bool is_alert);
  std::vector<Row> rows(SteadyTime now) const;
  static nlohmann::json row_json(const Row& row, bool with_history);

  mutable std::mutex mutex_;
  // Guarded by mutex_:
  Sensors sensors_;
  std::map<std::string, Task> tasks_;
};

}  // namespace tideline::page
