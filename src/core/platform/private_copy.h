// Copies a file of any size without holding it in memory.
#pragma once

#include <string>

#include "core/base/result.h"

namespace tideline {

// The copy is private to this account, and appears at `path` when it is whole and on the disk.
Status copy_private_file(const std::string& original, const std::string& path);

}  // namespace tideline
