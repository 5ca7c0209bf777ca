// The options of `node` that make it the server or the dealer of private inference (docs/guides/privacy.md).
#pragma once

#include <string>

#include "command.h"
#include "node/daemon/options.h"

namespace tideline::app {

struct PrivateNodeArguments {
  bool is_dealer = false;
  std::string models;
  std::string dealer;  // NAME=HOST:PORT
};

void add_private_node_options(CLI::App& command, PrivateNodeArguments& arguments);
// REQUIRES: `node` has its name, address and credentials.
Status set_private_role(const PrivateNodeArguments& arguments, NodeOptions& node);

}  // namespace tideline::app
