// The standard output of a shell command that writes frames or readings.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "core/base/cancel.h"

namespace tideline {

struct CommandEnd {
  std::string text;  // For example, "has ended with exit code 1".
  bool is_success = false;
};

// Runs the command until it closes its output, `take` returns false, or `stop`; then ends it with what it has started. `take`
// gets an empty piece whenever the command has been quiet for 200 ms. Returns how it ended.
CommandEnd read_command_output(const std::string& command, const CancelToken& stop,
                               const std::function<bool(std::string_view piece)>& take);

}  // namespace tideline
