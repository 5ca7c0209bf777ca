// The tasks from which a fleet's online policy learns: a scheduling instance of mean loads (online_arrivals.h), whose servers
// have the names of gateways. Thread-safe.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "core/base/result.h"
#include "planning/cluster/cluster.h"
#include "planning/schedule/instance.h"

namespace tideline::fleet {

// A fleet remembers this many of its arrivals. Each takes about 100 bytes of its state, and prices are learned from all of them
// for each submission.
inline constexpr std::size_t kOwnArrivalsMax = 1000;

bool is_online(std::string_view policy);
bool uses_history(std::string_view policy);

// Returns kInvalidArgument for a file that `fleet instance --mean-loads` cannot have written for this cluster.
Result<schedule::Instance> load_history(const std::string& path, const Cluster& cluster);

// Returns the tasks of `history` on the servers of `site`. Servers that `site` lacks are appended to it.
// REQUIRES: the servers of both have names.
schedule::Instance on_servers_of(schedule::Instance& site, const schedule::Instance& history);

// Returns the latest kOwnArrivalsMax tasks of both. A task replaces an earlier one of the same name.
// REQUIRES: all servers and tasks have names.
schedule::Instance with_arrivals(const schedule::Instance& earlier, schedule::Instance arrivals);

}  // namespace tideline::fleet
