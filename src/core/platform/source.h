// Files that a person names: a path, or "-" for standard input, once.
#pragma once

#include <cstdint>
#include <string>

#include "core/base/result.h"

namespace tideline {

inline constexpr const char* kStandardInput = "-";

// As read_file(); of "-" standard input to its end, kInvalidArgument when that is longer than `bytes_max`.
Result<std::string> read_source(const std::string& path, std::uint64_t bytes_max);
// How errors call it: the path, or "standard input".
std::string source_name(const std::string& path);

}  // namespace tideline
