// HealthMonitor: whether one remote party works, and the background checks that find out when it is back. Workers of tiles,
// groups and the detector's cluster each have one. Thread-safe; only await() and the destructor wait.
//
//   HealthMonitor health([&](const CancelToken& stop) { return reconnect(stop); });
//   if (!response) health.report_failure(response.error());
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>

#include "core/base/backoff.h"
#include "core/base/cancel.h"
#include "core/base/mutex.h"
#include "core/base/result.h"
#include "core/platform/thread_pool.h"

namespace tideline {

struct HealthSchedule {
  // After a failure, checks follow a back-off between these two.
  std::chrono::milliseconds first_retry{200};
  std::chrono::milliseconds longest_retry{10'000};
  std::optional<std::chrono::milliseconds> period = {};  // of checks while it is healthy; nothing: there are none
};

class HealthMonitor {
 public:
  // Probes, and repairs what it can. One call at a time, on another thread.
  using Check = std::function<Status(const CancelToken& stop)>;

  // Healthy and idle at first. Declare it after all that `check` uses.
  explicit HealthMonitor(Check check, const HealthSchedule& schedule = {});
  ~HealthMonitor() { stop(); }
  HealthMonitor(const HealthMonitor&) = delete;
  HealthMonitor& operator=(const HealthMonitor&) = delete;

  // Unhealthy until a check that begins later succeeds. Returns whether it was healthy.
  bool report_failure(Error error);
  // Of real work. Only this ends the back-off, so a party that passes checks and fails requests is tried ever more rarely.
  void report_success();
  // Without waiting for the back-off; does nothing while a check is running. False when no thread can be started.
  bool check_now();
  // Waits for a check that is running or was asked for. False if that has not ended.
  bool await(SteadyTime deadline, const CancelToken& cancel);
  // Nothing: it is healthy.
  std::optional<Error> failure() const;
  // Cancels the running check, and starts no other.
  void stop() { stop_.cancel(); }

 private:
  // Replaces the scheduled check.
  bool schedule(Nanos delay) TIDELINE_REQUIRES(mutex_);
  void run(std::uint64_t turn);

  const Check check_;
  const std::optional<std::chrono::milliseconds> period_;
  const CancelToken stop_;
  mutable Mutex mutex_;
  Condition checked_;
  std::optional<Error> failure_ TIDELINE_GUARDED_BY(mutex_);
  Backoff backoff_ TIDELINE_GUARDED_BY(mutex_);
  std::uint64_t turn_ TIDELINE_GUARDED_BY(mutex_) = 0;
  bool is_scheduled_ TIDELINE_GUARDED_BY(mutex_) = false;
  bool is_checking_ TIDELINE_GUARDED_BY(mutex_) = false;
  bool has_failed_meanwhile_ TIDELINE_GUARDED_BY(mutex_) = false;
  ThreadPool pool_{1};  // last: its jobs use the members above
};

}  // namespace tideline
