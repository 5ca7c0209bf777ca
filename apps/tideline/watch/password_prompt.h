// Asks for the password that an address lacks, so that it is neither on the command line nor in the shell's history.
#pragma once

#include <string>

#include "core/base/cancel.h"
#include "core/base/result.h"

namespace tideline::app {

// `address` has a scheme, or is USER@HOST. If it has a user without a password, and this process is in the foreground of a
// terminal, returns it with the password that is typed there. Otherwise, and for an empty line, returns it as it is. kCancelled.
Result<std::string> with_typed_password(const std::string& address, const CancelToken& cancel);

}  // namespace tideline::app
