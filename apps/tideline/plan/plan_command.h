// The last lines of `plan`: the command that runs its choice.
#pragma once

#include "command.h"
#include "planning/choose/plan_answer.h"

namespace tideline::app {

// It names the plan file or the cuts where that is possible, and otherwise repeats the question. `command`: the parsed `plan`.
void print_run_command(const Context& context, const CLI::App& command, const PlanAnswer& answer);

}  // namespace tideline::app
