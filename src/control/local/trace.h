// Trace: how the links and nodes of an emulated cluster change over time (docs/guides/plan-and-run.md). A value.
//
//   time,target,bandwidth,rtt,load,state
//   10s,gateway->server,2Mbit/s,80ms,,
//   20s,server,,,4,
//   30s,server,,,,down
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "core/base/units.h"
#include "planning/cluster/cluster.h"

namespace tideline {

enum class NodeState : std::uint8_t { kUp, kDown, kFrozen };

// What is absent stays as it is.
struct TraceEvent {
  Millis at{0};
  bool is_link = false;
  std::size_t index = 0;  // in the cluster
  std::optional<double> bytes_per_s = {};
  std::optional<Millis> rtt = {};
  std::optional<double> load = {};  // a factor on the node's computing time, 1 or more
  std::optional<NodeState> state = {};
  bool operator==(const TraceEvent&) const = default;
};

// By rising time. Every error names the line.
Result<std::vector<TraceEvent>> parse_trace(std::string_view csv, std::string_view name, const Cluster& cluster);
Result<std::vector<TraceEvent>> load_trace(const std::string& path, const Cluster& cluster);

}  // namespace tideline
