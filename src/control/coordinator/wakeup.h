// Wakeup: lets other threads start the coordinator's next round early. Thread-safe.
#pragma once

#include <chrono>

#include "core/base/mutex.h"
#include "core/base/units.h"

namespace tideline::fleet {

class Wakeup {
 public:
  void notify() {
    const MutexLock lock(mutex_);
    is_notified_ = true;
    notified_.notify_all();
  }

  // Returns at once if notify() was called since the last wait.
  void wait_for(Nanos timeout) {
    const SteadyTime deadline = deadline_in(timeout);
    MutexLock lock(mutex_);
    while (!is_notified_)
      if (!notified_.wait_until(lock, deadline)) break;
    is_notified_ = false;
  }

 private:
  Mutex mutex_;
  Condition notified_;
  bool is_notified_ TIDELINE_GUARDED_BY(mutex_) = false;
};

}  // namespace tideline::fleet
