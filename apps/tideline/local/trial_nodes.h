// The nodes of `local fleet`: how they are started so that they can run a fleet as its site would.
#pragma once

#include <string>

#include "command.h"
#include "control/local/local_cluster.h"
#include "planning/fleet/plan_fleet.h"

namespace tideline::app {

struct TrialNodeArguments {
  std::string links = "auto";
  std::string logs;     // empty: in the temporary folder
  std::string cameras;  // the file of `node --cameras`, for every node
  std::string sinks;    // ... of `node --sinks`
};

// The value of --links.
inline LinkEmulation emulation_of(const std::string& name) {
  if (name == "namespaces") return LinkEmulation::kNamespaces;
  if (name == "transport") return LinkEmulation::kTransport;
  return name == "none" ? LinkEmulation::kNone : LinkEmulation::kAuto;
}

// `folder`: for the nodes' stores. An error names a task whose camera or node sink the arguments lack.
Result<LocalOptions> trial_node_options(const Context& context, const fleet::Fleet& fleet, const fleet::FleetPlan& plan,
                                        const TrialNodeArguments& arguments, const std::string& folder);

}  // namespace tideline::app
