// TileOffer: the tiles in which several nodes of a site would run a model together, by profiles and arithmetic alone: fast enough
// to be asked beside every plan. (docs/internals/tiles.md)
//
//   if (const auto offer = offer_tiles(cost); offer && offer->latency < plan.latency) show(in_words(*offer));
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "models/load/load.h"
#include "models/tiles/tiles.h"
#include "planning/cost/cost.h"

namespace tideline {

struct TileOffer {
  TileGrid grid;
  std::uint32_t last_block = 0;    // in tiles
  bool reuse = false;              // they hand their overlaps on (models/tiles/overlaps.h)
  std::vector<std::string> nodes;  // that compute them, in the order of the cluster
  Bytes bytes_each = 0;            // what one of them needs
  Bytes bytes_behind = 0;          // what the blocks behind the tiles need, on the source
  Millis latency{0};               // of a picture
  Millis in_tiles{0};              // of it, until the last tile is back
  bool operator==(const TileOffer&) const = default;
};

// The tiles that answer soonest on nodes that can hold them; nothing when the model is not to be cut into tiles, its profiles do
// not say how far its blocks look, or no node can hold a tile. `cost`: the cluster and the model's profiles.
//
// A tile's time on a node is that of its share of every block, its region's way there and its result's way back. All tiles are
// back at the least time within which the nodes can do so many, and each link can carry theirs: a link that several nodes are
// reached by is shared. So more bandwidth, and a further node, never make it later.
std::optional<TileOffer> offer_tiles(const CostInput& cost);

// How far each block of the model looks, for a profile that does not say so. REQUIRES: it is a profile of loaded.chain.
void add_reach(const LoadedModel& loaded, Profile& profile);

// "tideline tiles MODEL --cluster FILE --grid 3x3 --last-block 7 --nodes left,right".
std::string command_of(const TileOffer& offer);
// "in 3x3 tiles on left, right it fits, with 23 MB each, and takes about 420 ms: tideline tiles MODEL ..".
std::string in_words(const TileOffer& offer);

}  // namespace tideline
