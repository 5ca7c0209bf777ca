// The routes of a graph of ops: which devices a request may go up through, and in which codecs what crosses on the way may be
// written. Internal to src/planning/planner; pure functions.
#pragma once

#include <cstdint>
#include <utility>
#include <vector>

#include "planning/planner/table.h"
#include "planning/planner/walk.h"

namespace tideline {

struct GraphRoute {
  std::vector<std::uint32_t> devices;  // the source first, none twice
  std::vector<std::uint32_t> links;    // one less
};
struct GraphRoutes {
  std::vector<GraphRoute> routes;
  bool is_all = true;
};
// The routes that end because every neighbour was visited: each other one is the beginning of one of these.
GraphRoutes graph_routes(const Table& table, std::size_t routes_max);
// Of the link behind the route's device `hop`, up or back.
double bandwidth(const Table& table, const GraphRoute& route, std::size_t hop, bool back);

// What a codec does to what crosses one hop upwards, for each byte before the codec.
struct HopCode {
  std::uint32_t codec = kRawCodec;
  double ratio = 1;
  double encode_ms = 0;
  double decode_ms = 0;
  double loss = 0;  // of accuracy, however many bytes cross
};
// [hop]: raw first, then the codecs of which no other is at least as good in everything. Those that lose accuracy only if
// `may_lose`.
std::vector<std::vector<HopCode>> route_codes(const Table& table, const GraphRoute& route, bool may_lose);

// Up to the last op and home. `position` of each op in the table's order, `codecs` of each hop; what is left out is raw.
TableWalk graph_walk(const Table& table, const GraphRoute& route, const std::vector<std::uint32_t>& position,
                     const std::vector<std::uint32_t>& codecs = {});

// Edges between positions in the table's order, sorted.
std::vector<std::pair<std::uint32_t, std::uint32_t>> ordered_edges(const Table& table);

}  // namespace tideline
