// `place-path` and `place-fog`, and what they share with `place`.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "command.h"
#include "planning/cluster/cluster.h"

namespace tideline::app {

void add_place_network_commands(CLI::App& app, Context& context);

void add_solver_time_option(CLI::App& command, double& seconds);
std::vector<std::string> node_names(const Cluster& cluster, const std::vector<std::size_t>& nodes);

}  // namespace tideline::app
