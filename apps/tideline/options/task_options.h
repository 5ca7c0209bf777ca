// The flags of the table of options (planning/task/options.h).
#pragma once

#include <initializer_list>
#include <string_view>

#include "command.h"
#include "planning/task/options.h"

namespace tideline::app {

struct Context;

// Those of spec.entry, or only the named ones. check_task() reports the bad values that are no wrong command line.
void add_task_options(CLI::App& command, TaskSpec& spec, std::initializer_list<std::string_view> only = {});

// With --private, refuses every flag but the model's, the safe ones of the table and `allowed`: a flag that is added later must
// not be ignored, or disclose the input, by default.
Status check_private_flags(const CLI::App& command, const TaskSpec& spec, std::initializer_list<std::string_view> allowed);

// A time or a rate of the command's own, with or without its unit.
void add_seconds_option(CLI::App& command, const std::string& flag, double& seconds, double most, const std::string& help);
void add_rate_option(CLI::App& command, double& per_s, const std::string& help);

// The parser's "--plan excludes --cuts" with the reason of its rule. Empty for any other message.
std::string explained_exclusion(const std::string& message);

// Reads the cluster file, chooses its source, and says where requests start.
Result<Cluster> open_cluster(const Context& context, const std::string& path, const SourceQuery& source);

}  // namespace tideline::app
