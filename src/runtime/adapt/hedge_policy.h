// What the owner of some routes tells the Router about hedging. Values.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "core/base/units.h"

namespace tideline::adapt {

// The wire::Run::spare_rank of a task with this priority, -1000 to 1000.
constexpr std::uint16_t spare_rank_of(std::int64_t priority) { return static_cast<std::uint16_t>(priority + 1001); }

struct HedgePolicy {
  std::optional<Millis> deadline = {};
  std::uint16_t spare_rank = spare_rank_of(0);
  // False: a request runs once, because a second run would draw its noise again. New requests still skip an overdue route.
  bool duplicates = true;
  // The standbys are less accurate, so a hedge starts as late as the deadline allows.
  bool is_last_resort = false;
  bool operator==(const HedgePolicy&) const = default;
};

struct RouteFacts {
  std::vector<std::uint32_t> links = {};  // ascending
  Millis expected{0};                     // the latency that the route's owner accepts; 0: as before, or unknown
};

}  // namespace tideline::adapt
