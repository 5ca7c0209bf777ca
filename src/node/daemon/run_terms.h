// What a request brings to the queues of a node, besides its timeout. A value.
#pragma once

#include <atomic>
#include <cstdint>

#include "net/wire/urgency.h"

namespace tideline {

struct RunTerms {
  // As in wire::Run.
  std::uint16_t spare_rank = 0;
  wire::Urgency urgency = {};
  // As in queue::Demand.
  const std::atomic<std::uint64_t>* connection_requests = nullptr;
  std::uint64_t number = 0;
  std::uint64_t caller = 0;
};

}  // namespace tideline
