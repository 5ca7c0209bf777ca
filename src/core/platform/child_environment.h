// The environments of child processes, as NAME=VALUE for ProcessOptions::environment. A variable that an address uses
// (environment.h) may be a password, and reaches no child that does not ask for it. Not while another thread changes the
// environment.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace tideline {

// For our own programs: the settings of the system, of Tideline, and of the libraries and drivers that it loads.
std::vector<std::string> helper_environment();
// The same with the settings by which a node fetches public models: the hub's address and the proxies.
std::vector<std::string> node_environment();
// For a shell command of the user's: our environment without the variables of addresses. Such a variable, or one that a site
// stores, is passed if `command` contains $NAME or ${NAME.
std::vector<std::string> command_environment(std::string_view command);

}  // namespace tideline
