// What help shows first, and how it fits the terminal.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace tideline::app {

// The commands that `tideline` and `tideline help` list.
std::vector<std::string> everyday_commands();
// The options that lead the help of a command such as "fleet up". Empty for commands with few options.
std::vector<std::string> common_options(std::string_view command);

// $COLUMNS, or the width of the terminal on standard output. 0: neither, so lines stay whole for grep.
std::size_t help_width();
// Breaks long lines at spaces, and continues a description in its column. Example commands stay whole, to be copied.
std::string wrap_help(std::string_view text, std::size_t width);

}  // namespace tideline::app
