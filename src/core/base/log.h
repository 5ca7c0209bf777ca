// The log of long-running components; logging.h says where it goes. Other code returns errors instead. Thread-safe.
#pragma once

#include <chrono>
#include <cstdint>
#include <mutex>
#include <optional>
#include <string_view>

#include "core/base/logging.h"
#include "core/base/units.h"

namespace tideline {

// Whether such lines are written; for those that cost something to put together.
bool logs(LogLevel level);
// `message` must hold no secret and no tensor data.
void log(LogLevel level, std::string_view message);

// For lines that somebody else can cause without end: one in ten seconds, which says how many were left out. Thread-safe.
class LogLimit {
 public:
  // A line now? Then how many were left out before it.
  std::optional<std::uint64_t> allow(SteadyTime now);
  void log(LogLevel level, std::string_view message);

 private:
  std::mutex mutex_;
  // Guarded by mutex_.
  std::optional<SteadyTime> last_;
  std::uint64_t left_out_ = 0;
};

}  // namespace tideline
