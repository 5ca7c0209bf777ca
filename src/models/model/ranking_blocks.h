// Where the ops of rank_by_own_label() (own_label.h) go in a chain: into the blocks that the model has without them, so that its
// profiles and plans hold with and without the ranking. Internal to model/.
#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "models/model/blocks.h"
#include "models/model/graph.h"

namespace tideline {

// The names of those ops and of their results start with it.
inline constexpr std::string_view kRankingPrefix = "by_label.";

// The graph whose first output is the scores that the ranking masks; ids stay what they are. Nothing if it masks none.
std::optional<Graph> without_ranking(const Graph& graph);

// The ops of each block of `plain`, a chain of without_ranking(graph), followed by the other live ops of `graph` that can run no
// earlier. The label is thus reduced to booleans in the block that has it, which can be sent and which no codec changes.
std::vector<std::vector<OpId>> ops_with_ranking(const Graph& graph, const Chain& plain);

}  // namespace tideline
