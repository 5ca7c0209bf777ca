// Plans with a tiling. They have no program: lower() refuses them, and runtime/executors/tiling_executor.h runs them.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "planning/plan/program.h"

namespace tideline {

// Rows or columns of tiles. Finer grids have more overlap than result.
inline constexpr std::uint32_t kTileGridMax = 64;

// A tiled plan has at most one entry in Plan::codecs, for all links that its tiles cross.
inline std::string tile_codec(const Plan& plan) { return plan.codecs.empty() ? "raw" : plan.codecs.front(); }
// Why the tiling cannot have these codecs; empty: it can.
std::string codec_conflict(const PlanTiling& tiling, const std::vector<std::string>& codecs);

// A gateway merges at most so many tiles. It stores as many again for a session, which leaves room for repeated ones.
inline constexpr std::size_t kGatewayTilesMax = limits::kAnswersKeptPerSession / 2;
// Nodes by their index, along links. `to_worker` and `to_gateway` begin at the source. Returns the path on which a tile's result
// goes to the gateway: it begins at the worker, or at the node of `to_worker` to which the result returns first.
std::vector<std::size_t> delivery_path(const Cluster& cluster, const std::vector<std::size_t>& to_worker,
                                       const std::vector<std::size_t>& to_gateway);

// What in the plan does not combine with its tiling; empty: nothing, or it has none.
std::string tiling_conflict(const Plan& plan);
// kInvalidArgument for such a conflict, and as lower() when the plan does not fit cluster or chain.
Status check_tiled_plan(const Plan& plan, const Cluster& cluster, const ProgramShape& shape);

// Of the cluster's source, with all blocks.
Plan make_tiled_plan(PlanTiling tiling, const Cluster& cluster, const Sha256& model_sha256, const ProgramShape& shape);

// "tiles", "strips" or "neurons".
const char* kind_name(const PlanTiling& tiling);
// The tiling that "strips", "neurons" or "strips+neurons" asks for; nothing for other text.
std::optional<PlanTiling> tiling_named(std::string_view word);

// "3x3 tiles on left, right", "strips", "strips and neurons".
std::string describe(const PlanTiling& tiling);

}  // namespace tideline
