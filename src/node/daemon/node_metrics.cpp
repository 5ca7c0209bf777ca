#include "node/daemon/node_metrics.h"

#include "core/platform/host.h"
#include "net/metrics/names.h"
#include "node/daemon/core.h"

namespace tideline {

void add_node_metrics(NodeCore& core, metrics::Exposition& out) {
  const auto gauge = [&](std::string_view name, std::string_view help, auto value) {
    out.add(metrics::GaugeName{name, help}, {}, static_cast<double>(value));
  };
  constexpr metrics::CounterName kRequests{"tideline_node_requests_total", "Requests that this node has finished, by outcome."};
  out.add(kRequests, {{"outcome", metrics::kOutcomeOk}}, core.requests_done.load());
  out.add(kRequests, {{"outcome", metrics::kOutcomeFailed}}, core.requests_failed.load());
  out.add(kRequests, {{"outcome", metrics::kOutcomeDropped}}, core.request_metrics.frames_dropped.load());
  out.add(metrics::HistogramName{"tideline_node_request_duration_seconds",
                                 "Time from the arrival of a successful request to its result, including later nodes."},
          {}, core.request_metrics.latency.counts());
  out.add(metrics::CounterName{"tideline_node_deadlines_missed_total", "Requests that ended after the timeout of their caller."},
          {}, core.request_metrics.deadlines_missed.load());
  constexpr metrics::CounterName kBytes{"tideline_node_tensor_bytes_total",
                                        "Tensor bytes received in requests and returned in results."};
  out.add(kBytes, {{"direction", "received"}}, core.request_metrics.bytes_received.load());
  out.add(kBytes, {{"direction", "returned"}}, core.request_metrics.bytes_returned.load());
  out.add(metrics::CounterName{"tideline_node_segment_evictions_total", "Segments unloaded to make room for others."}, {},
          std::uint64_t{core.segments.dropped()});
  gauge("tideline_node_requests_in_flight", "Requests that have arrived and not finished.", core.requests_running.load());
  gauge("tideline_node_requests_queued", "Requests that are waiting for a worker.",
        core.slot.waiting() + (core.input_slot ? core.input_slot->waiting() : 0));
  gauge("tideline_node_workers", "Inference runs that the node can do at once.", core.slot.workers());
  gauge("tideline_node_utilization_ratio", "Busy fraction of the workers over about ten seconds.", core.slot.load());
  gauge("tideline_node_connections", "Open client connections.", core.connections.load());
  gauge("tideline_node_segments_loaded", "Model segments in memory.", core.segments.count());
  gauge("tideline_node_resident_memory_bytes", "Resident memory of the process.", resident_bytes());
  constexpr metrics::CounterName kLookups{"tideline_node_shared_cache_lookups_total", "Look-ups in shared caches, by outcome."};
  const FeatureCache::Counters& lookups = core.caches.counters();
  out.add(kLookups, {{"outcome", "own_hit"}}, lookups.own_hits.load());
  out.add(kLookups, {{"outcome", "shared_hit"}}, lookups.shared_hits.load());
  out.add(kLookups, {{"outcome", "checked"}}, lookups.checked.load());
  out.add(kLookups, {{"outcome", "miss"}}, lookups.misses.load());
  const NodeCaches::Figures shared = core.caches.figures();
  gauge("tideline_node_shared_caches", "Shared caches, in use or waiting for their results to expire.", shared.caches);
  gauge("tideline_node_shared_cache_results", "Results in shared caches.", shared.entries);
  gauge("tideline_node_shared_cache_reserved_bytes", "Memory reserved for shared caches.", shared.reserved_bytes);
}

}  // namespace tideline
