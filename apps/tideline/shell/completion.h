// What a shell needs to complete the command line, written from the tree of commands itself: nothing is listed twice.
#pragma once

#include <string>
#include <vector>

// CLI11's own.
namespace CLI {
class App;
}

namespace tideline::app {

// Scripts for `source <(tideline completion bash)`, the same in a zsh, and `tideline completion fish | source`. Commands,
// options, the values of options that have a list of them, and file names for the rest.
std::string bash_completion(const ::CLI::App& app);
std::string zsh_completion(const ::CLI::App& app);
std::string fish_completion(const ::CLI::App& app);

// "there is no command 'plna'; did you mean 'plan'?", for subcommands too; nothing when the leading arguments name a command.
std::string unknown_command(const ::CLI::App& app, const std::vector<std::string>& arguments);

// "there is no option --limt here; did you mean --limit?" for the first of these arguments that no command among them has;
// nothing when each is known.
std::string unknown_option(const ::CLI::App& app, const std::vector<std::string>& arguments);

}  // namespace tideline::app
