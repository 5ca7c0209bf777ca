// SiteSpeed: how fast the nodes and links are. It collects samples from results and probes, finds what late tasks may be waiting
// for, and lets a FleetController turn both into the basis of planning (docs/internals/supervision.md). Only the coordinator's
// thread uses it.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <vector>

#include "control/coordinator/fleet_controller.h"
#include "control/coordinator/observed/data_budget.h"
#include "control/coordinator/observed/site_facts.h"
#include "control/coordinator/observed/site_health.h"
#include "control/coordinator/site_probes.h"

namespace tideline::fleet {

class SiteSpeed {
 public:
  SiteSpeed(const WantedFleet& wanted, const FleetCosts& costs, const SiteHealth& health, const DataBudget& data_budget,
            Transport& transport);

  // Starts with the speeds of the profiles and the cluster file, also after an edit that has made the estimates invalid.
  void start();
  // Forgets the links and nodes under suspicion, whose indices an edit of the cluster may have changed.
  void forget_suspects();
  void stop() { probes_.reset(); }

  // Takes the samples since the last call. The decision says whether the basis has changed.
  FleetDecision update();
  // The last decision has moved no task, so it need not delay the next one.
  void forget_switch() { controller_->forget_switch(); }

  // These are valid until the next update of this part, the health or the costs.
  SiteFacts facts() const;
  const adapt::Conditions& estimates() const { return controller_->conditions(); }
  const DataBudget& data_budget() const { return data_budget_; }

 private:
  struct SuspectLink {
    std::size_t source = 0;      // The link is probed by way of this node.
    Millis late_at{0};           // A task on the link was last late then.
    bool is_unmeasured = false;  // No probe has measured the link since it was down.
  };

  FleetObservation observe();
  bool observe_task(ManagedTask& task, FleetObservation& seen);
  bool is_stalled(const ManagedTask& task) const;
  void add_stuck_nodes(const std::vector<const ManagedTask*>& stalled, FleetObservation& seen) const;
  void probe_links(FleetObservation& seen);
  void hold_unmeasured_links(const std::set<std::size_t>& measured, FleetObservation& seen);
  void choose_node_trials();
  void log_inputs(const FleetObservation& seen, const FleetDecision& decision);

  const WantedFleet& wanted_;
  const FleetCosts& costs_;
  const SiteHealth& health_;
  const DataBudget& data_budget_;
  Transport& transport_;
  const SteadyTime started_at_;
  std::unique_ptr<FleetController> controller_;
  std::unique_ptr<SiteProbes> probes_;
  SteadyTime sampled_at_{};
  std::map<std::size_t, Millis> node_sampled_at_;  // by a result; like the controller's times, since started_at_
  std::map<SiteResource, SuspectLink> suspect_links_;
  std::set<SiteResource> logged_late_;
};

// "node gw" or "link gw -> cloud".
std::string resource_text(const Cluster& cluster, const SiteResource& resource);

}  // namespace tideline::fleet
