// SpotChecks: repeats some live frames on the previous model version, on a thread of the lowest priority. It sees the site's
// events in front of the dashboard. Thread-safe.
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "control/multisite/trial.h"
#include "core/base/mutex.h"
#include "core/platform/thread_pool.h"
#include "runtime/events/event_publisher.h"

namespace tideline::multisite {

class SpotChecks final : public EventWatcher {
 public:
  // `next` gets all that it wants, and may be null.
  explicit SpotChecks(std::shared_ptr<EventWatcher> next) : next_(std::move(next)) {}
  ~SpotChecks() override { stop(); }
  SpotChecks(const SpotChecks&) = delete;
  SpotChecks& operator=(const SpotChecks&) = delete;

  struct Job {
    std::string model;  // of the previous version
    std::string config;
    std::string hash;                                         // of the new one, whose events count
    std::map<std::string, std::vector<std::string>> classes;  // by task: those that it reports; empty: all
    Millis pause{0};                                          // between two frames, once enough of them have had objects
  };
  // These two are for one thread.
  void start(Job job);
  void stop();
  struct Findings {
    std::vector<SpotCheck> checks = {};  // since the last call
    bool has_objects = true;             // false: the previous version makes neither boxes nor classes
    std::string error = {};              // why it cannot run
  };
  Findings take();

  bool wants(const std::string& task, const std::string& source) override;
  bool is_watching() const override { return is_waiting_ || (next_ && next_->is_watching()); }
  void see(answers::Event event) override;
  void see_sensor(const answers::Event& event, const std::vector<ValueSection>& values) override;
  bool wants_visits() const override { return next_ && next_->wants_visits(); }
  bool wants_all_visits() const override { return next_ && next_->wants_all_visits(); }
  void see_visit(const answers::Event& event) override;

 private:
  Status run(const Job& job, const CancelToken& stop);
  std::optional<answers::Event> next_frame(const CancelToken& stop);

  const std::shared_ptr<EventWatcher> next_;
  std::atomic<bool> is_waiting_ = false;
  Mutex mutex_;
  Job job_ TIDELINE_GUARDED_BY(mutex_);
  std::optional<answers::Event> frame_ TIDELINE_GUARDED_BY(mutex_);
  Findings findings_ TIDELINE_GUARDED_BY(mutex_);
  CancelToken stop_;
  std::optional<ThreadPool> pool_;
};

}  // namespace tideline::multisite
