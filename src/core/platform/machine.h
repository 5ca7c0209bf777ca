// What kind of machine this is: measured times are of such a one. Stateless; thread-safe.
#pragma once

#include <string>

#include "core/base/hash.h"

namespace tideline {

// Of the processors: what they are called and how many there are. Two machines of one kind have the same. `root` is a folder with
// the system's files, for tests.
Sha256 machine_kind(const std::string& root = "");

}  // namespace tideline
