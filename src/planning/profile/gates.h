// Requests that leave a model early, as planners count them: each block, move and head behind a gate with the share of all
// requests that gets there, and an early answer with its way home from where it leaves.
//
//   TIDELINE_CHECK_OK(add_gate(profile, {.exit = "exit1", .share = 0.6}));
//   segment_time(profile, 0, 3);                  // of a request that runs to the end: the head of exit1 is in it
//   underway_of(profile)[cut].share               // 0.4 behind exit1
//
// At a gate the node ends a segment, computes the head, and begins a segment with what is left, on whichever node that runs.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "planning/profile/profile.h"

namespace tideline {

struct GateShare {
  std::string exit;
  double share = 0;                // of all requests, those that leave here
  std::uint32_t output_steps = 0;  // blocks of the output section, which run behind the head where its answer is sure
};
// Counts the gate from here on; gates come in any order. kNotFound when the profile has no such exit. REQUIRES: no gate twice.
Status add_gate(Profile& profile, const GateShare& gate);

// What has become of all requests with so many blocks done.
struct Underway {
  double share = 1;         // those that go on, or move on, from here
  double leavers = 0;       // those of them that leave behind it
  double leaver_bytes = 0;  // these answers, of a request on average
};
// [cut]. Behind a gate at the very beginning only the first block is skipped: requests leave where that would run.
std::vector<Underway> underway_of(const Profile& profile);
// Of all requests, those that run the block.
double share_running(const Profile& profile, std::uint32_t block);
// Of all requests, those that come to the gate of that number.
double share_asking(const Profile& profile, std::size_t gate);

// What the gates within a segment add to it for a request that leaves by none: heads, and ending and beginning at their cuts.
Millis time_of_gates(const Profile& profile, std::uint32_t first_block, std::uint32_t last_block);
// From the beginning of a segment until the gate of that number has its answer. REQUIRES: the segment has the gate's block().
Millis time_to_leave(const Profile& profile, std::uint32_t first_block, std::size_t gate);
// Of the heads that run with the block.
Bytes gate_memory_bytes(const Profile& profile, std::uint32_t block);

}  // namespace tideline
