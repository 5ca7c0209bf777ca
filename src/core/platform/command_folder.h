// The folder in which a shell command of a configuration file runs.
#pragma once

#include <string>
#include <string_view>

namespace tideline {

// `beside`, the folder of the file that names the command (empty: the working directory). Earlier releases ran commands in the
// working directory, so that is returned, with a warning in the log, if the first file that the command reads or runs is absent
// from `beside`, exists in the working directory, and belongs to this user or to root. Programs count before other files.
// A source that names no file of either folder also keeps the working directory, unless others can write to it.
std::string command_folder(std::string_view command, const std::string& beside, bool is_source = false);

// A shell command that runs a source's `command` in its command_folder().
std::string command_in_folder(const std::string& command, const std::string& beside);

// The text as one word of a shell command.
std::string shell_word(std::string_view text);
// A path in a command that a message suggests: printable, and quoted only if a shell would change it.
std::string suggested_word(std::string_view text);

}  // namespace tideline
