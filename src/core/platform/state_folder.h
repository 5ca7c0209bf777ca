// Where an account keeps what outlasts a command and belongs to no site. Stateless; thread-safe.
#pragma once

#include <string>

#include "core/base/result.h"

namespace tideline {

// `tideline` in XDG_STATE_HOME, by default ~/.local/state/tideline. It is not created. kNotFound without a home folder.
Result<std::string> state_folder();

}  // namespace tideline
