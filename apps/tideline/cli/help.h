// What --help shows, and how it fits the terminal.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace tideline::app {

// The commands that `tideline --help` describes. It only names the others.
std::vector<std::string> everyday_commands();
// The options that --help shows for a command such as "fleet up". Empty for a command with few options, which shows all.
std::vector<std::string> common_options(std::string_view command);
// Such a command's footer as a paragraph, without its details: the lines that are indented by four spaces or more.
std::string brief_footer(std::string_view footer);

// $COLUMNS, or the width of the terminal on standard output. 0: neither, so lines stay whole for grep.
std::size_t help_width();
// Breaks long lines at spaces, and continues a description in its column. Example commands stay whole, to be copied.
std::string wrap_help(std::string_view text, std::size_t width);

}  // namespace tideline::app
