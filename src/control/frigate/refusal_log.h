// RefusalLog: a LogLimit for each distinct message, because Frigate shows no reasons itself. Thread-safe.
#pragma once

#include <chrono>
#include <map>
#include <mutex>
#include <string>

#include "core/base/log.h"

namespace tideline::frigate {

class RefusalLog {
 public:
  void log(LogLevel level, const std::string& message) {
    const SteadyTime now = std::chrono::steady_clock::now();
    const std::lock_guard lock(mutex_);
    std::erase_if(recent_, [&](const auto& entry) { return now - entry.second.seen > kMemory; });
    if (recent_.size() >= kMessagesMax && !recent_.contains(message)) return others_.log(level, message);
    Recent& recent = recent_[message];
    recent.seen = now;
    recent.limit.log(level, message);
  }

 private:
  // Clients choose parts of the messages. Further ones share one limit.
  static constexpr std::size_t kMessagesMax = 32;
  static constexpr std::chrono::seconds kMemory{30};
  struct Recent {
    SteadyTime seen;
    LogLimit limit;
  };

  std::mutex mutex_;
  std::map<std::string, Recent> recent_;  // guarded by mutex_
  LogLimit others_;
};

}  // namespace tideline::frigate
