// What `tideline tiles --sources` prints after a run.
#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "command.h"
#include "control/api/run.h"
#include "runtime/executors/tiling_executor.h"

namespace tideline::app {

// One source's run, and the sums of its responses.
struct TileSourceRun {
  struct Work {
    std::size_t tiles = 0;  // whose result was used
    std::size_t requests = 0;
    Millis compute{0};
    Bytes sent_bytes = 0;
    Bytes returned_bytes = 0;
  };
  void add(const InferResponse& response);

  std::string name;
  Cluster cluster;  // with this source
  PlanTiling tiling;
  TileSharing sharing;
  RunReport report = {};
  SteadyTime began = {};
  SteadyTime ended = {};
  std::size_t tiled_frames = 0;  // without those that a gate returned
  StealCounts counts = {};
  std::map<std::string, Work> nodes = {};
  std::map<std::pair<std::string, std::string>, std::pair<Bytes, Bytes>> links = {};  // by from and to: sent and returned
  Millis behind{0};  // the blocks behind the tiles, without transfers and queues
};

// REQUIRES: each run has a result.
void print_tile_sources(const Context& context, const LoadedModel& loaded, const std::vector<TileSourceRun>& runs,
                        nlohmann::json json);

}  // namespace tideline::app
