// NodeOptions: the one struct of configuration of a node. A value.
#pragma once

#include <algorithm>
#include <atomic>
#include <chrono>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "core/base/limits.h"
#include "core/base/memory_budget.h"
#include "core/base/units.h"
#include "net/access/node_access.h"
#include "net/transport/transport.h"
#include "node/daemon/cache_sharing.h"
#include "node/daemon/quotas.h"
#include "node/daemon/segment_times.h"
#include "node/daemon/streams.h"
#include "node/daemon/video.h"

namespace tideline {

// Results are limited by the disk alone.
inline constexpr Bytes kNoRetention = Bytes{1} << 60;

struct NodeOptions {
  std::string name;
  Address listen;
  std::string store_folder;
  Bytes store_bytes = Bytes{20} << 30;
  Bytes memory_bytes = 0;                // of loaded segments; 0: no limit of their own
  Bytes request_bytes = Bytes{1} << 30;  // of one request's tensors, and of one result's
  double slowdown = 1;
  SegmentTimes segment_times = nullptr;
  const std::atomic<double>* load = nullptr;  // an emulated factor on the slowdown, which may change; outlives the server
  // Emulated links: what carries the calls to the next nodes of these names, instead of `onward`. They outlive the server.
  std::map<std::string, Transport*> links;
  NodeAccess access = {};  // of the transport
  // Further certificate names that may use its cameras, sensors and sinks.
  std::vector<std::string> owners = {};
  std::size_t connections_max = limits::kNodeConnectionsMax;
  std::size_t connections_per_address_max = limits::kNodeConnectionsPerAddressMax;
  // Where stages may lead: "host" or "host:port", compared as written. Empty: anywhere.
  std::vector<std::string> allow_next;
  // Where answers go that are wanted at this node (node/daemon/answers.h); empty: they stay in memory.
  std::string answers_folder;
  Bytes answers_bytes = kNoRetention;
  // Folder of the data that workers of training may read; empty: this node does not train. And the program that they are.
  std::string train_folder;
  std::string train_program = "tideline-train";
  // `tideline`, which measures models for whoever asks (node/daemon/measurements.h); empty: this node does not.
  std::string profile_program;
  // See limits::kNodeSilence.
  std::chrono::milliseconds silence = limits::kNodeSilence;
  // A data connection that says nothing for this long is closed, unless its caller's control connection beats.
  std::chrono::milliseconds idle_timeout{600'000};
  // What segments and engine may take together: the engine's options have the same. Null: each as much as it gets.
  std::shared_ptr<MemoryBudget> memory = nullptr;
  NodeStreams* streams = nullptr;  // of cameras that this node reads; null: none. They outlive the server
  NodeVideo* video = nullptr;      // that makes pictures of cameras' video; null: none. Outlives the server, too
  Bytes buffers_bytes = 0;         // of the tensors of all requests under way; 0: no limit
  int workers = 1;                 // runs at once
  // Requests whose input steps run at once beside those runs. 0: a run's worker does them, which is right where a worker is one
  // core.
  int input_workers = 0;
  Quotas quotas = {};
  // Private inference: a node is a dealer, or it can be a server. Installed weights are used only with that dealer.
  bool is_dealer = false;
  std::string private_models_folder = {};
  std::string private_dealer = {};
  std::string private_dealer_address = {};
  CacheSharing cache_sharing = {};
  std::string model_source = {};  // as for ModelFetcher
  // A lone run may take the cores of all workers. REQUIRES: an engine with one thread on the CPU, and no emulated speed.
  bool uses_idle_cores = false;

  // How many requests of one connection are executed at once. More than the workers, so that a request that has finished and
  // waits for an earlier one leaves no worker idle, and the queue knows the next request when a run ends.
  std::size_t connection_turns() const { return static_cast<std::size_t>(workers + std::max(1, workers / 2 + input_workers)); }
};

}  // namespace tideline
