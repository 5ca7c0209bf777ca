#include "core/platform/state_folder.h"

#include <cstdlib>

namespace tideline {

Result<std::string> state_folder() {
  if (const char* const state = std::getenv("XDG_STATE_HOME"); state != nullptr && *state == '/')
    return std::string(state) + "/tideline";
  if (const char* const home = std::getenv("HOME"); home != nullptr && *home == '/')
    return std::string(home) + "/.local/state/tideline";
  return Error{ErrorCode::kNotFound, "there is no folder for this account's keys and history: set HOME or XDG_STATE_HOME"};
}

}  // namespace tideline
