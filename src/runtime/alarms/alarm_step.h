// AlarmStep: the step between a result and its sinks that keeps the alarms of every sensor and camera. It belongs to whoever owns
// the sinks, so it outlives plans, runners and reloads. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "core/base/cancel.h"
#include "core/series/sensor_watch.h"
#include "runtime/alarms/alarm_latch.h"

namespace tideline::alarms {

class AlarmStep {
 public:
  // One call at a time for each task. It must not call the step.
  using Publish = std::function<void(const answers::Event&)>;

  // `notify` gets the notices (Event::is_notice). `file`: for the state; empty: it is not kept.
  AlarmStep(Publish notify, std::string file, SteadyTime now = std::chrono::steady_clock::now());
  // Calls stop().
  ~AlarmStep();
  AlarmStep(const AlarmStep&) = delete;
  AlarmStep& operator=(const AlarmStep&) = delete;

  // From now on a thread calls tick() every second. kOverloaded when the system has none.
  Status start();
  // Saves the state. No notice follows.
  void stop();

  struct Context {
    Scoring scoring = {};
    bool is_watched = false;     // silence of its source is an alarm
    std::uint64_t sequence = 0;  // of its window; 0: unknown
  };
  // Sets the event's `alarms` and `silence_timeout`, and publishes it in order with the notices.
  void see(answers::Event& event, const Context& context, const Publish& publish,
           SteadyTime now = std::chrono::steady_clock::now());

  // The task's feed of readings has started in this process.
  void set_rules(const std::string& task, const series::SilenceRules& rules, SteadyTime now = std::chrono::steady_clock::now());
  // The task's source on `node` has started, and is watched even if it never has a result. After set_rules().
  void expect(const std::string& task, const std::string& node, bool is_of_readings,
              SteadyTime now = std::chrono::steady_clock::now());
  // The feed may be ahead of the results.
  void see_unchecked(const std::string& task, const std::string& node, const series::UncheckedReading& reading,
                     SteadyTime now = std::chrono::steady_clock::now());
  // The tasks that can still have results. Others raise no alarm, and are forgotten after a while.
  void set_running(std::set<std::string> tasks);
  // Drops the sensor, or all sources of the task, and has filters and the dashboard do so. Returns whether it was known.
  bool forget(const std::string& task, const std::optional<std::string>& sensor,
              SteadyTime now = std::chrono::steady_clock::now());

  // Of the tasks that can still have results.
  std::size_t standing_count();

  // Finds silent sources, repeats standing alarms for filters whose cooldown or quiet hours may have ended, and saves.
  void tick(SteadyTime now = std::chrono::steady_clock::now());

 private:
  struct Source;
  struct Task;

  std::shared_ptr<Task> task_of(const std::string& name, SteadyTime now);
  std::vector<std::shared_ptr<Task>> running_tasks(SteadyTime now);
  // These five require the task's mutex.
  void remove_placeholder(Task& task, const std::string& node, bool has_result, SteadyTime now);
  void raise_overdue(Task& task, Source& source, SteadyTime now);
  void check_silence(const Task& task, Source& source, SteadyTime now);
  void send_notice(Source& source, SteadyTime now);
  void end_sources(Task& task, SteadyTime now);
  void load(SteadyTime now);
  void save(SteadyTime now);

  const Publish notify_;
  const std::string file_;
  const std::string run_;  // distinguishes the ids of this start from those of others
  const CancelToken stopped_;
  std::atomic<std::uint64_t> notices_ = 0;
  std::atomic<bool> is_changed_ = false;
  SteadyTime save_due_;  // of tick()
  std::mutex mutex_;     // taken before a task's
  // Guarded by mutex_:
  std::map<std::string, std::shared_ptr<Task>> tasks_;
  std::optional<std::set<std::string>> running_;  // none: all
  std::thread thread_;
};

}  // namespace tideline::alarms
