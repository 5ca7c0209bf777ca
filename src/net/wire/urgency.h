// What a request tells the queues of its nodes, besides its timeout (docs/internals/node-queue.md).
#pragma once

#include <cstdint>

#include "core/base/core_use.h"

namespace tideline::wire {

struct Urgency {
  bool has_deadline = false;
  bool may_drop = false;       // A node may give the frame up for its deadline.
  bool is_guaranteed = false;  // It is within the rate for which its task has reservations.
  // The deadline comes so long before the timeout. Unlike the remaining time, this is the same on every hop.
  std::uint32_t grace_ms = 0;
  // What the links before this node take from both times: the request's way here, and the result's way back.
  std::uint16_t transit_ms = 0;
  std::int16_t priority = 0;  // within its fleet
  std::uint64_t fleet = 0;    // 0: none
  CoreUse cores = CoreUse::kIdle;
  bool operator==(const Urgency&) const = default;
};

}  // namespace tideline::wire
