// Event: one result on its way to the sinks. A value; copies share the result and the image. make_event() (runtime/events) makes
// it.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/units.h"
#include "net/client/report.h"
#include "net/results/model_result.h"
#include "runtime/sinks/alarm.h"
#include "runtime/sinks/visit.h"

namespace tideline::answers {

struct Event {
  std::string task = {};  // empty in an event that a node keeps for its caller
  std::string source = {};
  std::int64_t taken_ms = 0;  // when the source had the frame, since 1970
  // event_json() of this event: what sinks send. Whoever changes a field writes it again. A spool stores only `task`, `source`
  // and this, so an event that comes out of one has nothing else.
  std::string line = {};
  // The image file as the model was given it; null where there is none, or no sink wants it.
  std::shared_ptr<const std::string> picture = nullptr;
  int orientation = 1;             // of the image, as orient_image() takes it
  bool has_upstream_copy = false;  // a node keeps the result until it is acknowledged, and otherwise sends it again

  std::string id = {};
  std::uint64_t number = 0;  // of the frame, at its source
  std::optional<Millis> latency = {};
  std::vector<std::string> nodes = {};  // in the order of the route
  ResultOrigin origin = {};
  std::string model_hash = {};
  struct Missing {
    std::string node;
    std::string why;
  };
  std::vector<Missing> missing = {};  // nodes that should have contributed
  std::shared_ptr<const ModelResult> result = nullptr;

  std::optional<Visit> visit = {};  // set: the event is an enter or a leave, and not the result of a frame
  // Of a tracked frame: every zone of the task, also the empty ones. Without `has_zones` the only one is the whole frame, which
  // the JSON omits.
  std::vector<ZoneObjects> zones = {};
  bool has_zones = false;
  bool is_tracked = false;                 // its source has visits
  std::string sensor = {};                 // of a task with several: its topic, or the value of its sensor column
  std::string file = {};                   // of a recording of sound: its name
  std::optional<double> position_ms = {};  // ... and where in it the window begins
  bool is_time_estimated = false;          // its reading was taken at some earlier time

  std::vector<Alarm> alarms = {};                // that stand for its source or sensor, the oldest first
  std::vector<AlarmReport> reports = {};         // set by a sink's filter; the key `alarms` of the JSON
  std::chrono::milliseconds silence_timeout{0};  // its source is silent after so long without a result; 0: unknown
  std::chrono::milliseconds usual_pause{0};      // between the arrivals of its sensor's results; 0: unknown
  bool is_of_readings = false;
  bool is_multi_label = false;  // its classes do not exclude each other
  // It has no new result and no line, and only brings `alarms` to the filters. `result` is the source's last one.
  bool is_notice = false;
  bool is_filtered = false;    // a task's own filter for a node's sink has passed it
  bool has_new_model = false;  // its sensor's previous result came from another one
  bool is_forgotten = false;   // of a notice: the owner has retired its sensor
  // What `reports` say of the sensor's incident (incident.h); set by a notification's filter.
  enum class Update : std::uint8_t { kNone, kNews, kDigest, kEnd };
  Update incident = Update::kNone;
};

// One line of JSON without its newline (docs/formats/event.schema.json). The only writer of events. REQUIRES: event.result.
std::string event_json(const Event& event);
// Adds the key `site` to such a line, if it has a task. REQUIRES: is_name(site), or it is empty, which adds nothing.
void add_site(std::string& line, std::string_view site);

}  // namespace tideline::answers
