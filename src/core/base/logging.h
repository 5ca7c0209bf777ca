// Where the library's warnings and plan switches go. The settings are those of the process. Thread-safe.
#pragma once

#include <functional>
#include <string_view>

namespace tideline {

enum class LogLevel { kDebug, kInfo, kWarning, kError, kOff };  // NOLINT(performance-enum-size)

// The default is kInfo.
void set_log_level(LogLevel level);

// Replaces standard error; an empty one restores it. It is called on any of the library's threads, one call at a time, and must
// neither throw nor call the library. When this returns, the previous handler is no longer running.
void set_log_handler(std::function<void(LogLevel, std::string_view message)> handler);

}  // namespace tideline
