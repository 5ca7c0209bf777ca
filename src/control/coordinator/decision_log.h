// What a coordinator says about its decisions (docs/internals/supervision.md). Thread-safe.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "core/base/log.h"
#include "core/base/mutex.h"
#include "core/base/text.h"

namespace tideline::fleet {

// Lines may quote a node's message, so they are made printable and cut at this length.
inline constexpr std::size_t kLogLineBytesMax = 2000;

// Writes one decision and its inputs to the debug log.
template <typename... Args>
void log_decision(fmt::format_string<Args...> format, Args&&... args) {
  if (!logs(LogLevel::kDebug)) return;
  log(LogLevel::kDebug, printable(fmt::format(format, std::forward<Args>(args)...), kLogLineBytesMax));
}

inline void warn_if_failed(const Status& status) {
  if (!status) log(LogLevel::kWarning, status.error().message);
}

// Lines for the user, which the coordinator's owner shows in its log and on the dashboard.
class NewsQueue {
 public:
  void add(std::string line) {
    const MutexLock lock(mutex_);
    lines_.push_back(std::move(line));
  }

  std::vector<std::string> take() {
    const MutexLock lock(mutex_);
    return std::exchange(lines_, {});
  }

 private:
  Mutex mutex_;
  std::vector<std::string> lines_ TIDELINE_GUARDED_BY(mutex_);
};

}  // namespace tideline::fleet
