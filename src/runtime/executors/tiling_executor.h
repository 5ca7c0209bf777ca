// The executor of a plan with a tiling: tiles, strips or neurons on several nodes (docs/internals/tiles.md).
//
// A response has these stages: the source with the blocks before the divided part, each node that computed some of it, and the
// source with the blocks behind it, if any. They are numbered as in the prediction (planning/choose/tile_offer.h). Nodes that
// failed are in `missing`, and `details` is a TilingDetails.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "core/base/control.h"
#include "models/load/load.h"
#include "net/client/client.h"
#include "runtime/executors/executor.h"
#include "runtime/executors/tile_sharing.h"

namespace tideline {

struct TilingDetails {
  struct NodeWork {
    std::string node;
    std::size_t tiles = 0;   // whose result was used
    std::int64_t lines = 0;  // of the image, in its strip
    Millis busy{0};          // tiles: with their transfer; strips: computing
    Bytes sent_bytes = 0;    // to the node, along its route
    Bytes returned_bytes = 0;
    std::size_t requests = 0;  // that it completed, repeated tiles included
  };
  // Tensors that crossed a link of the cluster. The way from the caller to the source is no such link.
  struct Transfer {
    std::string from;
    std::string to;
    Bytes sent_bytes = 0;
    Bytes returned_bytes = 0;
  };
  std::uint32_t first_block = 0;
  std::uint32_t last_block = 0;
  Millis until_merged{0};                // from the start of the request
  std::vector<NodeWork> nodes = {};      // all of the tiling, in its order
  std::vector<Transfer> transfers = {};  // one for each link that was used

  // Tiles:
  std::size_t taken_over = 0;  // tiles that a second node started
  std::size_t shared = 0;      // tiles that reused overlaps
  double work = 0;             // computation of all tiles, relative to the undivided blocks

  // Strips:
  bool cuts_rows = true;
  std::size_t exchanges = 0;
  Bytes parameter_bytes = 0;
  Bytes border_bytes = 0;
  std::size_t restarts = 0;  // because a node failed

  // Fully connected layers that are divided by neurons:
  struct Layer {
    struct Part {
      std::size_t neurons = 0;
      std::size_t inputs = 0;
    };
    std::uint32_t block = 0;
    std::size_t outliers = 0;      // weights that this process multiplied
    Millis time{0};                // with the transfers
    std::vector<Part> parts = {};  // as `nodes`
  };
  std::vector<Layer> layers = {};
};

struct TilingOptions {
  // A node's link share holds on each link over which it calls, unless that link has an entry under link_share_key(). Nodes that
  // are reached over the same link get equal parts of it.
  NodeShares shares = {};
  Nanos connect_timeout = limits::kRequestDeadlineDefault;
  // The blocks before and behind the divided part run in this process instead of on the source.
  bool runs_rest_here = false;
  TileSharing sharing = {};  // only for tiles; its gateway overrides `runs_rest_here` for the blocks behind
  bool fetches = false;      // as in CutExecutor
};
StealCounts steal_counts(const TilingDetails& details, const std::string& source);
inline std::string link_share_key(const std::string& from, const std::string& to) { return from + ">" + to; }

// Deploys the parts and adds what it pushed to `deployed`. A node that fails, now or later, is left out and deployed again in the
// background. It is an error if the source fails, or all others. `loaded` and `transport` must outlive the executor.
// REQUIRES: plan.tiling.
Result<std::shared_ptr<Executor>> open_tiling_executor(const LoadedModel& loaded, const Cluster& cluster, Transport& transport,
                                                       const Plan& plan, const TilingOptions& options, const Control& control,
                                                       DeployReport& deployed);

}  // namespace tideline
