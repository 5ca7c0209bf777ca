// TilingNode: the session with one node of a tiled plan, and its recovery. Each node has a session of its own, because a source
// relays only limits::kNodeStagesPerCallerMax stages for one, and because nodes fail and return one by one. Thread-safe.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/base/control.h"
#include "core/base/mutex.h"
#include "net/client/client.h"
#include "net/health/health_monitor.h"

namespace tideline {

// A chain that one node runs as a whole.
struct NodePart {
  std::shared_ptr<const Model> model;
  std::shared_ptr<const Chain> chain;
  Staying staying = {};
  std::string codec = "raw";     // of its inputs on links
  bool encodes_outputs = false;  // in the same codec

  // `route`: from the source to that node and back.
  Plan plan_along(const std::vector<std::string>& route) const;
};

class TilingNode {
 public:
  struct Setup {
    std::string name;
    std::vector<std::string> route;  // from the source to the node and back
    std::vector<NodePart> parts;
    NodeShares shares;
    Nanos connect_timeout;
    // In place of `parts`: those whose segments another caller has pushed, and that caller, as ClusterClient takes it.
    std::vector<PlanParts> pushed = {};
    std::string owner = {};
  };
  // `transport` and `cluster` must outlive it.
  TilingNode(Transport& transport, const Cluster& cluster, Setup setup);

  const std::string& name() const { return setup_.name; }
  // Opens a new session and pushes what the node lacks. Once; after a failure it is repeated in the background.
  Status deploy(const Control& control, DeployReport& report);
  // Why it has no session; nothing: it has one.
  std::optional<Error> failure() const;

  enum class Drop : std::uint8_t { kOnAnyError, kOnLostPlan };
  // Runs Setup::parts[part]. An error of the given kind ends the session.
  Result<RunAnswer> run(std::size_t part, const std::vector<TensorView>& inputs, RunRequest request, Drop drop);

  // Without a session: deploys now, instead of after the back-off.
  void recover_now();
  // Waits for the end of a recovery that is running. The node's failure, kDeadlineExceeded or kCancelled.
  Status await(SteadyTime deadline, const CancelToken& cancel);

 private:
  Status connect(const Control& control, DeployReport& report);
  Status reconnect(const CancelToken& stop);

  Transport& transport_;
  const Cluster& cluster_;
  const Setup setup_;
  mutable Mutex mutex_;
  std::shared_ptr<ClusterClient> client_ TIDELINE_GUARDED_BY(mutex_);  // null: health_ has a failure
  HealthMonitor health_{[this](const CancelToken& stop) { return reconnect(stop); }};
};

}  // namespace tideline
