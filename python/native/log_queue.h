// The library's log on its way to Python's `logging`. Its threads must not wait for the GIL: a session's destructor joins them
// while it holds that. So lines wait here until a Python thread takes them. Thread-safe.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/base/logging.h"
#include "core/base/mutex.h"

namespace tideline::python {

class LogQueue {
 public:
  using Lines = std::vector<std::pair<LogLevel, std::string>>;

  void add(LogLevel level, std::string_view message) {
    const MutexLock lock(mutex_);
    if (lines_.size() < kLinesMax)
      lines_.emplace_back(level, message);
    else if (lines_.size() == kLinesMax)
      lines_.emplace_back(LogLevel::kWarning, "further log lines were dropped while no session was used");
  }

  Lines take() {
    const MutexLock lock(mutex_);
    return std::exchange(lines_, {});
  }

 private:
  static constexpr std::size_t kLinesMax = 1000;
  Mutex mutex_;
  Lines lines_ TIDELINE_GUARDED_BY(mutex_);
};

}  // namespace tideline::python
