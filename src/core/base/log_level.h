// The log level that the user has chosen for this process and for those that it starts. Thread-safe.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/base/logging.h"

namespace tideline {

inline constexpr std::string_view kLogLevelFlag = "--log-level";

// The values of the flag, from the most verbose to the least.
std::vector<std::string> log_level_names();

// Sets the level, and remembers it as the user's choice. REQUIRES: `name` is one of log_level_names().
void choose_log_level(std::string_view name);

// Sets the level unless the user has chosen one.
void set_default_log_level(LogLevel level);

// Appends the flag to the command line of a child process, if the user has chosen a level.
void pass_on_log_level(std::vector<std::string>& words);

}  // namespace tideline
