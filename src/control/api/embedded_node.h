// EmbeddedNode: a node inside this process, which runs the exits and feature caches of a model without a cluster. It opens no
// socket, and keeps its segments in a temporary folder. A resource; thread-safe.
#pragma once

#include <memory>

#include "core/platform/temp_folder.h"
#include "models/engine/devices.h"
#include "models/model/blocks.h"
#include "net/transport/transport.h"
#include "planning/cluster/cluster.h"
#include "planning/plan/plan.h"

namespace tideline {

class NodeServer;

class EmbeddedNode {
 public:
  static Result<std::unique_ptr<EmbeddedNode>> start(const EngineChoice& given);
  ~EmbeddedNode();

  // With this node alone, at its address on transport().
  const Cluster& cluster() const { return cluster_; }
  Transport& transport() const { return *transport_; }
  // Runs the whole chain here.
  Plan plan_of(const Chain& chain) const;

 private:
  EmbeddedNode(TempFolder folder, std::unique_ptr<Engine> engine);

  const TempFolder folder_;
  const std::unique_ptr<Engine> engine_;
  const std::unique_ptr<Transport> transport_;
  const Cluster cluster_;
  std::unique_ptr<NodeServer> server_;
};

}  // namespace tideline
