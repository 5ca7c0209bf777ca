// Neurosurgeon's claim about data centres: a server handles more queries when phones run the first layers themselves.
//
// The server is an M/G/1 queue with processor sharing. At utilisation k it stretches every query by 1 / (1 - k), which is the
// load of the paper's argmin, and it completes k / E[S] queries a second, where S is a query's time on the idle server. Each
// phone chooses its cut for latency at that load. The baseline sends every input, at the same utilisation. Pure; thread-safe.
#pragma once

#include <span>

#include "planning/profile/profile.h"

namespace tideline::sim {

// One model on one uplink. The profiles must outlive the call, and have the same blocks.
struct QueryKind {
  const Profile* phone = nullptr;
  const Profile* server = nullptr;
  double bytes_per_s = 0;
};

struct ServerThroughput {
  double offloaded_per_s = 0;
  double partitioned_per_s = 0;  // includes queries that stay on the phones; infinite if all do
  double gain() const { return partitioned_per_s / offloaded_per_s; }
};

// For equally frequent kinds. REQUIRES: at least one kind, and 0 < load < 1.
ServerThroughput server_throughput(std::span<const QueryKind> kinds, double load);

}  // namespace tideline::sim
