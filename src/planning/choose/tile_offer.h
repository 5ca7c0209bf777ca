// TileOffer: the tiles or strips in which several nodes would run a model together, predicted from profiles alone: fast enough to
// be computed beside every plan. (docs/internals/tiles.md)
//
//   if (const auto offer = offer_tiles(cost); offer && offer->latency < latency) deploy(plan_of(*offer, cost));
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "models/load/load.h"
#include "models/tiles/tiles.h"
#include "planning/cost/cost.h"

namespace tideline {

// StageEstimate::at and StageReport::stage of a tiled plan. `node`: its index in the cluster.
inline constexpr std::uint32_t kStageBeforeTiles = 0;
inline constexpr std::uint32_t kStageBehindTiles = 1;
constexpr std::uint32_t divided_stage(std::size_t node) { return 2 + static_cast<std::uint32_t>(node); }

struct TileOffer {
  bool is_strips = false;
  TileGrid grid;
  std::uint32_t last_block = 0;    // in tiles
  bool reuse = false;              // they hand their overlaps on (models/tiles/overlaps.h)
  std::vector<std::string> nodes;  // that compute them, in the order of the cluster
  Bytes bytes_each = 0;            // what one of them needs
  Bytes bytes_behind = 0;          // what the blocks behind the tiles need, on the source
  Millis latency{0};               // of a picture; also the period, since requests run one at a time
  Millis in_tiles{0};              // of it, until the last tile is back
  // Stages, hops (one for each link) and the bill's nodes and links have the sums of one request. They overlap in time, so they
  // add up to more than the latency.
  Estimate estimate = {};
  // Fully connected layers are divided: behind the strips, or else alone, and `last_block` is then the last of them.
  std::optional<PlanNeurons> neurons = {};
  bool operator==(const TileOffer&) const = default;
};

// What the search must keep; what is left open it chooses.
struct TileConstraints {
  bool is_strips = false;
  std::optional<TileGrid> grid = {};  // REQUIRES: 1 to kTileGridMax on each side
  std::optional<bool> reuse = {};
  std::optional<std::uint32_t> last_block = {};
  std::vector<std::string> nodes = {};  // to choose from; empty: all
  // Divide fully connected layers: behind the strips, or else alone. REQUIRES: no shares, or one for each of `nodes`.
  std::optional<PlanNeurons> neurons = {};
  std::string codec = "raw";             // of a grid's regions and results; predicted as raw unless the profiles have it
  std::optional<double> tolerance = {};  // for the codec's measured errors at both ends of the tiles
};
// All that the tiling says.
TileConstraints constraints_of(const PlanTiling& tiling);

// The tiles that answer soonest on nodes that can hold them; nothing when the model is not to be cut into tiles, its profiles do
// not say how far its blocks look, or no node can hold a tile. `cost`: the cluster and the model's profiles.
//
// A tile's time on a node is that of its share of every block, its region's way there and its result's way back. All tiles are
// back at the least time within which the nodes can do so many, and each link can carry theirs: a link that several nodes are
// reached by is shared. So more bandwidth, and a further node, never make it later.
std::optional<TileOffer> offer_tiles(const CostInput& cost, const TileConstraints& constraints = {});
// The same, checked against the model: what it returns can be deployed. Profiles do not record everything that prevents tiles.
// The error says why there is no offer. REQUIRES: the profiles are of loaded.chain.
Result<TileOffer> offer_tiles(const CostInput& cost, TileConstraints constraints, const LoadedModel& loaded);
Plan plan_of(const TileOffer& offer, const CostInput& cost);

// Tiles have a fixed size: whether all requests give the model's first op tensors of the same shape.
bool has_fixed_input_size(const LoadedModel& loaded);

// How far each group of blocks looks (models/tiles/tiles.h), recorded with its last block, and the sizes of fully connected
// layers. REQUIRES: it is a profile of loaded.chain.
void add_reach(const LoadedModel& loaded, Profile& profile);

// "tideline tiles MODEL --cluster FILE --grid 3x3 --last-block 7 --nodes left,right".
std::string command_of(const TileOffer& offer);
// "in 3x3 tiles on left, right it fits, with 23 MB each, and takes about 420 ms: tideline tiles MODEL ..".
std::string in_words(const TileOffer& offer);

}  // namespace tideline
