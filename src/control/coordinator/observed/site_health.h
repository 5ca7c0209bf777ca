// SiteHealth: which nodes and links respond. It tells a NodeWatch which paths to probe, and keeps one consistent view of the
// outcome for each round. Only the coordinator's thread uses it.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "control/coordinator/observed/fleet_costs.h"

namespace tideline::fleet {

// The time to wait for the first probes. A node is probed twice before it counts as dead, and connecting takes time too.
inline constexpr std::chrono::seconds kSettleTime{8};

class SiteHealth {
 public:
  SiteHealth(const WantedFleet& wanted, const FleetCosts& costs, Transport& transport)
      : wanted_(wanted), costs_(costs), transport_(transport) {}

  // The probes of sources renew `term`.
  void start(std::shared_ptr<FleetTerm> term);
  // Starts again on an edited cluster. The present view holds until the new probes have results.
  void restart();

  // These add paths to the probes. They fail with kOverloaded if the system gives no thread.
  Status watch_task(FleetTask task);
  Status watch_tiles(const FleetTask& task);
  Status watch_path(std::size_t source, std::size_t gateway, std::size_t server);

  // Returns whether a node or a link has failed or returned.
  bool update();
  const NodesSeen& seen() const { return seen_; }
  std::vector<SilentNode> silent_nodes() const;
  NodeWatch& probes() const { return *watch_; }
  // Results count as responses to probes.
  const std::shared_ptr<ResultTimes>& result_times() const { return result_times_; }

 private:
  void make_watch();
  void note_silent_nodes();

  const WantedFleet& wanted_;
  const FleetCosts& costs_;
  Transport& transport_;
  const std::shared_ptr<ResultTimes> result_times_ = std::make_shared<ResultTimes>();
  std::shared_ptr<FleetTerm> term_;
  std::unique_ptr<NodeWatch> watch_;
  std::optional<SteadyTime> settled_by_;  // after restart()
  NodesSeen seen_;
  std::map<std::size_t, SilentNode> silent_;  // by node
};

}  // namespace tideline::fleet
