// Runs a subcommand of tideline-train as a child, and not by exec, because temporary files have to be removed afterwards.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "command.h"

namespace tideline::app {

// Passes on -o, --quiet and interrupts; the child's exit code becomes the context's. `memory_option`: what to lower if the child
// is killed.
Status run_in_trainer(Context& context, const std::string& program, const std::string& subcommand,
                      const std::vector<std::string>& arguments, std::string_view memory_option);

}  // namespace tideline::app
