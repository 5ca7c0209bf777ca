// A node's Prometheus metrics (docs/reference/apis.md). No label comes from a caller, so the number of series is fixed.
#pragma once

#include <atomic>
#include <cstdint>

#include "net/metrics/exposition.h"

namespace tideline {

struct NodeCore;

// What a node counts beyond its status. Thread-safe.
struct RequestMetrics {
  metrics::Histogram latency;  // of successful requests
  std::atomic<std::uint64_t> deadlines_missed{0};
  std::atomic<std::uint64_t> frames_dropped{0};  // here or by a later node
  std::atomic<std::uint64_t> bytes_received{0};
  std::atomic<std::uint64_t> bytes_returned{0};
};

void add_node_metrics(NodeCore& core, metrics::Exposition& out);

}  // namespace tideline
