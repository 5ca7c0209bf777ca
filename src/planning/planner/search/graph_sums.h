// The placement of a graph of ops on one route that takes the least time, energy or upload: sums over its ops and crossings, so a
// minimum cut (docs/internals/min-cut.md), and a few of them where codecs may cost accuracy. Internal to src/planning/planner.
#pragma once

#include "core/base/cancel.h"
#include "planning/planner/search/graph_routes.h"
#include "planning/planner/table_walks.h"

namespace tideline {

// How a route is used: the position of each op in the table's order, the codec of each hop.
struct RouteUse {
  std::vector<std::uint32_t> position;
  std::vector<std::uint32_t> codecs;
  // Beyond limits::kGraphCodingsMax choices of codecs: the best of those that cost no accuracy.
  bool is_best = true;
};

// By the question's objective; for the accuracy, the quickest that loses none. Of its limits only that on the accuracy counts, as
// far as anything keeps it. With `only`, everything runs at that position. REQUIRES: an objective other than the period; a table
// of version 2 without exits, with `only` one that keeps nothing on the source.
Result<RouteUse> least_sum(const Table& table, const Question& question, const GraphRoute& route,
                           std::optional<std::uint32_t> only, const CancelToken& cancel);

}  // namespace tideline
