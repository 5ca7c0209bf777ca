#include "runtime/readings/watched_feed.h"

#include <fmt/format.h>

#include "core/base/log.h"

namespace tideline {

void WatchedFeed::watch(const series::Reading& reading, std::string_view topic) {
  std::unique_lock lock(watch_mutex_);
  const std::string advice = watch_.add(reading, topic);
  lock.unlock();
  // Mixed readings may never complete a window, so the line does not wait for one. A single run of a file has it in its summary.
  if (advice.empty()) return;
  if (const std::string task = name(); !task.empty())
    log(LogLevel::kWarning, fmt::format("readings of task '{}': {}", task, advice));
  else if (source().kind != series::ReadingSource::Kind::kFile)
    log(LogLevel::kWarning, advice);
}

FrameCounts WatchedFeed::counts() const {
  FrameCounts counts = ReadingFeed::counts();
  const std::lock_guard lock(watch_mutex_);
  if (counts.readings) counts.readings->columns += watch_.note();
  return counts;
}

}  // namespace tideline
