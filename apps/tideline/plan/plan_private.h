// `plan --private`: the rounds, bytes and time of a request, and the owner's two files. It contacts no node.
#pragma once

#include <memory>
#include <string>

#include "command.h"
#include "planning/task/task_spec.h"

namespace tideline::app {

struct PrivateArguments {
  std::string public_out;
  std::string weights_out;
};
std::shared_ptr<PrivateArguments> add_private_plan_options(CLI::App& command);

// Without a cluster there is no time.
Status plan_privately(const Context& context, const PrivateArguments& arguments, const TaskSpec& spec);

}  // namespace tideline::app
