// TileLoad: the times that one source's frames take on shared workers and links, and two models of several such sources: a
// simulation with the real scheduler, and a worst case for admission (docs/internals/tiles.md). Pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "core/base/units.h"

namespace tideline {

struct TileLoad {
  struct Hop {
    std::size_t link = 0;
    Millis forward{0};  // that the request's bytes occupy the link
    Millis back{0};     // the same of the result
    Millis rtt{0};
    bool is_delivery = false;  // it takes the result to a gateway, so it follows the computing
  };
  // One request: along `hops` to a node, and back.
  struct Step {
    std::optional<std::size_t> node;  // nothing: it runs in the caller, and waits for nothing
    Millis compute{0};
    std::vector<Hop> hops = {};
  };
  std::size_t tiles = 0;                 // of a frame; all take the same time
  std::vector<Step> workers = {};        // one tile on each; distinct nodes, at least one
  std::optional<std::size_t> home = {};  // position in `workers`
  std::vector<Step> before = {};
  std::vector<Step> behind = {};
};

struct SimulatedFrame {
  Millis started{0};  // at its arrival, or when the source's previous frame has finished
  Millis finished{0};
  std::vector<std::size_t> tiles;  // by worker: whose result was used
};
// `arrivals`: by source, ascending. A source runs one frame at a time. Engines and each direction of a link serve requests in
// the order of their arrival. Returns each source's frames.
std::vector<std::vector<SimulatedFrame>> simulate_tiles(const std::vector<TileLoad>& loads,
                                                        const std::vector<std::vector<Millis>>& arrivals);

// By source: the longest that a frame takes from its start, whenever the other sources are busy. It counts on the source's
// home and on its turns at workers that are no source's home. REQUIRES: every load has a home.
std::vector<Millis> worst_frame_times(const std::vector<TileLoad>& loads);

}  // namespace tideline
