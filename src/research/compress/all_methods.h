// The methods of `tideline compress`.
#pragma once

#include <span>

#include "models/compress/method.h"

namespace tideline::compression {

// Returns methods(), followed by the methods of this folder. The list lives until the program ends. Thread-safe.
std::span<const Method> all_methods();

}  // namespace tideline::compression
