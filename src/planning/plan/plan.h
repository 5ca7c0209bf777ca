// Plan: pure data that says where a request goes and which node runs which blocks on the way. The running nodes make no
// decisions of their own. A value, saved as *.plan.json (docs/internals/formats/plan-output.md).
//
//   Plan{.planner = "hand", .model_sha256 = ..., .chain_sha256 = ...,
//        .route = {"camera", "gateway", "server", "gateway", "camera"},
//        .segments = {{.at = 0, .node = "camera", .first_block = 0, .last_block = 3},
//                     {.at = 2, .node = "server", .first_block = 4, .last_block = 9}}}
//
// planning/plan/program.h lowers it to what each node does.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/hash.h"
#include "core/base/limits.h"
#include "core/base/result.h"

namespace tideline {

struct PlanSegment {
  std::uint32_t at = 0;  // position in the plan's route; of no meaning while there is no route
  std::string node;      // == route[at]
  std::uint32_t first_block = 0;
  std::uint32_t last_block = 0;
  bool operator==(const PlanSegment&) const = default;
};

// Where the answer is wanted: at the source, to which it travels back along the calls; nowhere, then only word that the request
// is done does; or at another node, which keeps it and sends a receipt home.
struct ResultTo {
  std::string place = "source";  // "source", "nowhere" or the name of a node
  static const ResultTo kSource;
  static const ResultTo kNowhere;
  bool is_node() const { return *this != kSource && *this != kNowhere; }
  bool operator==(const ResultTo&) const = default;
};
inline const ResultTo ResultTo::kSource{"source"};
inline const ResultTo ResultTo::kNowhere{"nowhere"};
// kInvalidArgument for what is neither of the two words nor can be a node's name. Whether there is such a node, only a cluster
// says: result_to_in() of planning/plan/program.h.
Result<ResultTo> result_to_from(std::string_view word);

// Fully connected layers run on the nodes of a tiling at once, each on some of their output neurons (docs/internals/tiles.md).
struct PlanNeurons {
  std::vector<std::uint32_t> blocks = {};  // ascending; empty: all that can be divided
  std::vector<double> shares = {};         // relative, one for each of the tiling's nodes; empty: their speeds
  bool clusters = true;                    // in a sparse layer a node gets only the inputs that it reads
  double outliers = 0.1;                   // with `clusters`: the most of a layer's non-zero weights that the caller multiplies
  bool operator==(const PlanNeurons&) const = default;
};

// The first blocks of the model run on several nodes at once, each on a part of the image (docs/internals/tiles.md).
struct PlanTiling {
  enum class Kind : std::uint8_t {
    kTiles,    // a grid of tiles, each computed through all these blocks by one node
    kStrips,   // one strip for each node, layer by layer
    kNeurons,  // none: only fully connected layers are divided
  };
  Kind kind = Kind::kTiles;
  std::uint32_t rows = 1;  // of tiles
  std::uint32_t columns = 1;
  bool reuse = false;                                      // tiles pass their overlaps on
  std::optional<std::uint32_t> last_block = std::nullopt;  // that is divided; nothing: the executor chooses
  std::vector<std::string> nodes = {};                     // that compute the parts; empty: all of the cluster
  std::optional<PlanNeurons> neurons = std::nullopt;       // always with kNeurons, never with kTiles
  bool operator==(const PlanTiling&) const = default;
};

struct Plan {
  std::string planner;
  Sha256 model_sha256;
  Sha256 chain_sha256;
  // The walk of a request: names from the source back to the source, each move up a link of the cluster or back down the one that
  // it came by. {"camera"} when the source runs everything. Empty, as version 1 of the file has it, for segments along a path:
  // complete_plan() of planning/plan/program.h then finds the route.
  std::vector<std::string> route;
  std::vector<std::string> codecs;  // one for each move of the route (core/codec/codec.h); empty: all "raw"
  // Ascending in `at`; together they cover every block once. A node that is visited twice may have two.
  std::vector<PlanSegment> segments;
  ResultTo result_to = ResultTo::kSource;
  // How far an answer may be off, as a share of its largest number, when a codec loses something: what it was planned for.
  std::optional<double> tolerance = std::nullopt;
  // The output by which a request leaves early; absent: it runs to the end. Blocks are then those of that exit's chain
  // (models/model/chain.h), of which chain_sha256 is.
  std::optional<std::string> exit = std::nullopt;
  // Cuts inside blocks of the model's own chain, each by the tensors that cross it; blocks are then those of the chain that
  // with_cuts() of models/model/chain.h makes of it.
  std::vector<std::vector<std::string>> inner_cuts = {};
  // With it, `segments` has all blocks on the source.
  std::optional<PlanTiling> tiling = std::nullopt;
  // The variant of model.yaml that runs; empty: the full model. The hashes and blocks are the variant's.
  std::string variant = {};
  // Of a task with an accuracy budget: its segments are with_weak_boxes() (models/output/score_margin.h). No file has this.
  bool has_weak_boxes = false;
  bool operator==(const Plan&) const = default;
};

// Version 2, or version 1 for a plan without a route.
std::string write_plan(const Plan& plan);
// Checks all that can be known without a cluster: that every move of the route goes up or back, that the route ends where it
// began, that the segments stand on it and cover every block once.
Result<Plan> parse_plan(std::string_view json, std::string_view name);

}  // namespace tideline
