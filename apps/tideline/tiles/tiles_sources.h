// `tideline tiles --sources`: several sources run at once on the same nodes, as in DeepThings' experiments.
#pragma once

#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "command.h"
#include "control/api/run.h"

namespace tideline::app {

struct TileSourceOptions {
  std::vector<std::string> sources;
  std::string gateway;                    // empty: this process runs the blocks behind the tiles
  std::string distribution = "stealing";  // or "sharing", or "none"
};

// Checks the names. Returns the nodes that compute tiles: `nodes`, or else all but the gateway.
Result<std::vector<std::string>> shared_tile_nodes(const TileSourceOptions& options, const Cluster& cluster,
                                                   std::vector<std::string> nodes);

// Runs `settings` on each source, and prints the result beside its simulation. `json`: the keys that are known before the run.
Status run_tile_sources(Context& context, const TileSourceOptions& options, const RunSettings& settings, const Task& task,
                        const PlanTiling& tiling, nlohmann::json json);

}  // namespace tideline::app
