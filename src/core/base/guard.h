// For threads that must survive an exception, usually std::bad_alloc or std::system_error: it is logged and counted, never
// dropped. Thread-safe.
//
//   if (!guarded("publishing an event", [&] { publish(event); })) ++failed;
#pragma once

#include <cstdint>
#include <string_view>
#include <utility>

namespace tideline {

// Logs the exception that is being handled as "ACTIVITY failed: REASON", at most once in ten seconds for each activity, and
// counts it. `activity` is a constant text. REQUIRES: called inside a catch block.
void report_exception(std::string_view activity) noexcept;

// How many this process has reported.
std::uint64_t exception_count() noexcept;

// Runs `work`; false if it threw.
template <typename Work>
bool guarded(std::string_view activity, Work&& work) noexcept {
  try {
    std::forward<Work>(work)();
    return true;
  } catch (...) {
    report_exception(activity);
    return false;
  }
}

}  // namespace tideline
