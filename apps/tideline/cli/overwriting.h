// Keeps a command from writing over the files that it reads.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "command_line.h"
#include "core/base/result.h"

namespace tideline::app {

// kInvalidArgument if `output`, the value of `flag`, is one of the inputs, also through a link.
Status refuse_overwriting(std::string_view flag, const std::string& output, const std::vector<std::string>& inputs);

// The same for the options that most commands share: no output file may be another output, or an input that the command line
// names. A plan may replace a plan, and a profile a profile.
Status refuse_overwriting_arguments(const CLI::App& command);

}  // namespace tideline::app
