// NodeCore: what the connections of one node share. Built by NodeServer, which outlives them all; every member is thread-safe on
// its own.
#pragma once

#include <atomic>
#include <memory>

#include "core/base/mutex.h"
#include "models/engine/engine.h"
#include "net/transport/transport.h"
#include "node/daemon/answers.h"
#include "node/daemon/buffer_pool.h"
#include "node/daemon/caller.h"
#include "node/daemon/compute_slot.h"
#include "node/daemon/fleet_terms.h"
#include "node/daemon/measurements.h"
#include "node/daemon/model_fetcher.h"
#include "node/daemon/next_node.h"
#include "node/daemon/node_caches.h"
#include "node/daemon/node_metrics.h"
#include "node/daemon/options.h"
#include "node/daemon/private_deals.h"
#include "node/daemon/private_models.h"
#include "node/daemon/segment_store.h"
#include "node/daemon/segments.h"
#include "node/daemon/shares.h"
#include "node/daemon/slow_engine.h"

namespace tideline {

struct NodeCore {
  NodeCore(const NodeOptions& node_options, Transport& to_next, Engine& node_engine, std::unique_ptr<SegmentStore> segment_store,
           std::unique_ptr<KeptAnswers> kept_answers)
      : options(node_options),
        onward(to_next),
        slow_engine(options.slowdown > 1 || options.load != nullptr || options.segment_times
                        ? make_slow_engine(node_engine, options.slowdown, options.load, options.segment_times)
                        : nullptr),
        engine(slow_engine ? *slow_engine : node_engine),
        store(std::move(segment_store)),
        segments(engine, *store, options.memory_bytes, options.memory, options.uses_idle_cores ? options.workers : 1),
        answers(std::move(kept_answers)),
        measurements(options, *store, segments, engine),
        slot(options.workers),
        input_slot(options.input_workers > 0 ? std::make_unique<ComputeSlot>(options.input_workers) : nullptr),
        shares(options.workers),
        buffers(options.buffers_bytes > 0 ? std::make_shared<MemoryBudget>(options.buffers_bytes) : nullptr) {}

  const NodeOptions options;
  Transport& onward;
  const std::unique_ptr<Engine> slow_engine;
  Engine& engine;
  const std::unique_ptr<SegmentStore> store;
  ModelFetcher fetcher{options.model_source, *store};
  LoadedSegments segments;
  NodeCaches caches{segments, options.cache_sharing, options.name};
  const std::unique_ptr<KeptAnswers> answers;
  Measurements measurements;
  ComputeSlot slot;
  const std::unique_ptr<ComputeSlot> input_slot;  // null without input workers
  ShareBook shares;
  BufferPool buffers;
  NextNodes next_nodes;
  Callers callers;
  ConnectionQuota connection_quota{options.quotas.connections.value_or(default_quota(options.connections_max))};
  FleetTerms terms{options.store_folder, options.name};
  PrivateDeals private_deals;
  PrivateModels private_models{options.private_models_folder, options.memory};
  const SteadyTime started_at = std::chrono::steady_clock::now();
  std::atomic<bool> draining{false};
  std::atomic<bool> stopping{false};
  std::atomic<std::uint64_t> requests_done{0};
  std::atomic<std::uint64_t> requests_failed{0};
  RequestMetrics request_metrics;
  std::atomic<std::uint32_t> connections{0};
  std::atomic<std::uint32_t> sessions{0};  // on CONTROL connections
  // Counts refusals for lack of room. Each makes the node probe its idle callers: a frozen one may hold that room.
  std::atomic<std::uint32_t> shortages{0};
  std::atomic<std::uint32_t> worker_processes{0};  // of training
  std::atomic<std::uint32_t> asked_nodes{0};       // by stages that ask several, each counted for itself
  std::atomic<std::uint32_t> requests_running{0};
  // Whoever brings the number to nothing takes the mutex before telling.
  Mutex running_mutex;
  Condition running_changed;
};

}  // namespace tideline
