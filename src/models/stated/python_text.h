// Ultralytics writes its metadata with Python's str(). Pure; thread-safe.
#pragma once

#include <string>
#include <string_view>

namespace tideline {

// A dict or list of Python as YAML: each string in double quotes, where the escapes of both languages mean the same.
std::string python_as_yaml(std::string_view text);

}  // namespace tideline
