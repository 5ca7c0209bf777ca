// Walks over a table (docs/internals/formats/table.md): the definition of what a request does and costs. Every search over tables
// is judged by it; planning/cost/bill.h adds up.
//
// A walk begins at the source with the input, computes the ops of a chain in order, and may cross any link either way at any
// time. Crossing from device i to j with s bytes in codec c:
//   s/1e6 * encode_c[i]  +  rtt/2 + 1000 * s * ratio_c / bandwidth  +  s/1e6 * decode_c[j]        ms,
// `bandwidth` that of the direction. An exit's head is one more op, which reads the output of the op that it leaves from. The
// result returns raw from where the last op or the head ran. `latency` is the sum of it all, `accuracy` that of the exit or of
// the table less the codecs' losses; energy, period and upload are those of the bill.
//
// Worked example: one op, 10 ms on device 1, input 150,528 B, result 4,000 B, a link of 1.25e6 B/s and 4 ms, device 0 with
// transmit_w 1, receive_w 0.5, idle_w 0.2: latency 137.6224 ms as in table.h; energy (0.8 * 120.4224 + 0.3 * 3.2 + 0.2 *
// 137.6224) / 1000 = 0.12482 J; upload 154,528 B; period 120.4224 ms.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "planning/cost/bill.h"
#include "planning/planner/question.h"
#include "planning/planner/table.h"

namespace tideline {

inline constexpr std::uint32_t kRawCodec = 0;  // codec number c + 1 is codecs[c]

struct TableWalk {
  std::vector<std::uint32_t> route;    // devices in the order visited, the source first and last
  std::vector<std::uint32_t> links;    // of each crossing: its index in the table
  std::vector<std::uint32_t> codecs;   // of each crossing
  std::vector<std::uint32_t> devices;  // of each op that runs, in the table's order: see steps_of()
  std::vector<std::uint32_t> at;       // its position in the route; never decreasing along an edge
  std::optional<std::uint32_t> exit;   // index in the table
  // The position of its head in the route. Absent: where the op before it ran.
  std::optional<std::uint32_t> head_at = std::nullopt;
  bool operator==(const TableWalk&) const = default;
};

struct WalkValue {
  Values total;
  Bill bill;                         // by the table's devices and links
  std::vector<double> memory_bytes;  // [device], of the ops that run there
  bool operator==(const WalkValue&) const = default;
};

// kInvalidArgument, saying where, for what is no walk of the table: a crossing without its link, ops out of order, a result in a
// codec, an op of keep_on_source elsewhere. Ops may be a graph: a tensor then crosses wherever somebody beyond reads it, once.
// REQUIRES: a table of version 2.
Result<WalkValue> walk_value(const Table& table, const TableWalk& walk);

// Of whatever computes, heads included: not all of it on one device.
bool splits(const TableWalk& walk);

// Whether the exit's head reads what must not leave the source.
bool head_stays(const Table& table, std::uint32_t exit);

// What runs of a table: positions in its order, the last op last. With an exit, the op before it and all that this one needs.
// REQUIRES: `exit` is an index of the table's.
std::vector<std::uint32_t> steps_of(const Table& table, std::optional<std::uint32_t> exit);

// For a table whose links lead from each device to the next: up to the highest device that is used, and home. REQUIRES: a device
// for each op.
TableWalk walk_along(const Table& table, std::span<const std::uint32_t> devices);

// A table of version 1 as one of version 2: links both ways as fast as up, nobody's energy, the accuracy of the whole model 1.
// Others as they are.
Table version_2(Table table);

}  // namespace tideline
