// `tideline profile MODEL --cluster FILE`: the nodes measure the model themselves.
#pragma once

#include <string>
#include <vector>

#include "command.h"
#include "models/load/load.h"

namespace tideline::app {

struct ProfileNodesArguments {
  ModelArguments model;
  std::string cluster;
  std::vector<std::string> nodes;  // empty: all of the cluster
  std::vector<std::string> codecs;
  Millis time{0};
};
// Measures anew where there is a profile already, keeps the profiles beside the cluster file, and prints a line for each node. A
// node that cannot be asked has its reason there, and the exit code is its error's.
Status profile_nodes(Context& context, const ProfileNodesArguments& arguments);

}  // namespace tideline::app
