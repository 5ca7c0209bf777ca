// TaskStates: what stands retained at a broker about the tasks of one place, for Home Assistant and everybody who comes later:
// what each task sees now, whether its answers come, and the messages by which Home Assistant finds it.
//
// Pure: time is what the caller says it is. Not thread-safe. docs/formats/events.md has the topics.
#pragma once

#include <chrono>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "core/endpoints/answer_sink.h"
#include "core/series/source_account.h"
#include "runtime/sinks/event.h"
#include "runtime/sinks/event_filter.h"
#include "runtime/sinks/liveness.h"
#include "runtime/sinks/route.h"
#include "runtime/sinks/site_id.h"
#include "runtime/sinks/zone_states.h"

namespace tideline::answers {

// The ids by which Home Assistant knows topics. An id has only letters, digits, '_' and '-', so "yard.1" and "yard_1" would share
// one: the plainer topic keeps it, and the other gets a suffix. Thread-safe.
class DiscoveryIds {
 public:
  // The ids of these topics do not depend on their order.
  explicit DiscoveryIds(std::vector<std::string> topics = {});
  std::string id_of(const std::string& topic);

 private:
  std::mutex mutex_;
  // Guarded by mutex_:
  std::map<std::string, std::string> ids_;  // by topic
  std::set<std::string> taken_;
};

class TaskStates {
 public:
  using Time = std::chrono::steady_clock::time_point;
  // `status_topic`: where "online" says that the site runs; empty: nowhere. Without `ids` there are no discovery messages.
  // The name of `site_id` is shown with each device.
  TaskStates(AnswerSink sink, std::string status_topic, std::shared_ptr<DiscoveryIds> ids = std::make_shared<DiscoveryIds>(),
             SiteId site_id = {});

  // Announces a task before its first event. It is offline until then. Numeric sensors are announced with their first value.
  void expect(const std::string& task, const std::string& source, std::int64_t period_ms, bool is_numeric = false);
  // Expects the new ones of these, and takes the tasks offline that have lost theirs.
  void set_routes(const std::vector<Route>& routes, Time now);
  void see(const Event& event, Time now);
  // By task.
  void see_accounts(const std::map<std::string, SourceAccount>& accounts);
  // Matches the status topics of all sensors.
  std::string sensor_status_filter() const;
  // The broker has "online" on that topic. If that is left from a process that crashed, look() corrects it.
  void recall(const std::string& status_topic);
  // A task is offline when none of its sources has had a result within its timeout.
  void look(Time now);
  void end();  // all are offline
  // Topics whose messages are new since this was asked last.
  std::map<std::string, std::string> take_new();

 private:
  struct Source : Liveness {
    Counts seen;
    std::chrono::milliseconds min_timeout{0};  // by the rate of its task
  };
  struct Task {
    std::map<std::string, Source> sources;
    std::string status;
    std::string name;                // of its device
    std::optional<bool> has_counts;  // "Seen" and "Count" are announced, or removed; none: neither yet
    std::vector<NamedValue> values;  // the newest
    std::set<std::string> entities;  // the discovery topics of these
    std::string announced;           // their names, units and classes
    bool has_new_values = false;     // that are not yet in its state
    std::optional<Time> values_sent;
    bool is_sensor = false;  // one of a task's sensors, each of which is a device
    std::optional<SourceAccount> account;
    ZoneStates zones;
    std::set<std::string> zone_entities;  // their discovery topics
  };
  void end_task(const std::string& topic, Task& task);
  Task& task_at(const std::string& topic, const std::string& name);
  Source& record_arrival(const std::string& topic, Task& task, const Event& event, Time now);
  // Publishes the discovery message of an entity of the task's device, and returns its topic.
  std::string announce(const std::string& topic, const Task& task, const std::string& component, const std::string& object_id,
                       nlohmann::ordered_json config);
  void withdraw(const std::string& config_topic);
  void set_has_counts(const std::string& topic, Task& task, bool has_counts);
  void announce_values(const std::string& topic, Task& task);
  void send_values(const std::string& topic, Task& task, Time now, bool is_urgent);
  void send_zones(const std::string& topic, Task& task);
  void set_state(const std::string& topic, const Task& task);
  void set_status(const std::string& topic, Task& task, const std::string& status);

  const AnswerSink sink_;
  const std::string status_topic_;
  const std::shared_ptr<DiscoveryIds> ids_;
  const SiteId site_id_;
  EventFilter filter_;
  std::map<std::string, Task> tasks_;    // by their topic
  std::set<std::string> routed_;         // topics
  std::map<std::string, Time> removed_;  // by topic: when it lost its routes
  std::map<std::string, std::string> new_;
  std::map<std::string, std::set<std::string>> recalled_;  // sensors' topics, by that of their task
};

}  // namespace tideline::answers
