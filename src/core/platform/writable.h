// Whether a folder takes a file: asked before work of hours whose result is to lie there. Stateless; thread-safe.
#pragma once

#include <cstdint>
#include <string>

#include "core/base/result.h"

namespace tideline {

// Makes the folder where it is not there, and tries whether a file of so many bytes can be written in it. kInvalidArgument,
// saying why not.
Status check_writable(const std::string& folder, std::uint64_t bytes);

}  // namespace tideline
