// SiteSpeed: makes the lanes' reports from results, drops and probes, keeps the basis that next_basis() makes of them, and probes
// the lanes that it asks for. Only the coordinator's thread uses it.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include "control/coordinator/observed/basis.h"
#include "control/coordinator/observed/data_budget.h"
#include "control/coordinator/observed/site_facts.h"
#include "control/coordinator/observed/site_health.h"
#include "control/coordinator/observed/slow_nodes.h"
#include "control/coordinator/observed/starvation.h"
#include "control/coordinator/site_probes.h"

namespace tideline::fleet {

class SiteSpeed {
 public:
  SiteSpeed(const WantedFleet& wanted, const FleetCosts& costs, const SiteHealth& health, const DataBudget& data_budget,
            Transport& transport);

  // Starts with the speeds of the profiles and the cluster file, also after an edit that has made the estimates invalid.
  void start();
  void stop() { probes_.reset(); }

  // Takes the measurements since the last call. If the basis has changed, it returns how.
  // `accepts` judges a BasisStep::proposal.
  std::optional<std::string> update(const std::function<bool(const Outage&)>& accepts = {});
  // The last change has moved a task, so the next one waits for the switch interval.
  void note_switch() { has_switched_ = true; }

  // These are valid until the next update of this part, the health or the costs.
  SiteFacts facts() const;
  // As measured, also if the basis ignores it.
  double slowdown_of(std::size_t node) const;
  // Those whose tasks are falling short.
  const SlowNodes& slow_nodes() const { return slow_nodes_; }
  bool is_starved(const ManagedTask& task) const { return starvation_.is_starved(task); }
  const DataBudget& data_budget() const { return data_budget_; }

 private:
  SiteReport make_report();
  void add_samples(const std::vector<adapt::Sample>& samples, bool is_traffic, SiteReport& report) const;
  bool add_shortfall(const ManagedTask& task, SiteReport& report);
  bool is_stalled(const ManagedTask& task) const;
  void add_stuck_nodes(const std::vector<const ManagedTask*>& stalled, SiteReport& report) const;
  void find_slow_nodes();
  void probe(const std::set<SiteResource>& lanes);
  void choose_node_trials();
  void log_step(const BasisStep& step);

  const WantedFleet& wanted_;
  const FleetCosts& costs_;
  const SiteHealth& health_;
  const DataBudget& data_budget_;
  Transport& transport_;
  const SteadyTime started_at_;  // The times below count from it.
  BasisState state_;
  std::optional<Outage> silent_;  // as last reported
  Starvation starvation_;
  SlowNodes slow_nodes_;
  bool has_switched_ = false;
  std::unique_ptr<SiteProbes> probes_;
  Millis sampled_at_ = kLongAgo;
  Millis tried_at_ = kLongAgo;
  Millis trial_time_{0};
  std::map<SiteResource, std::size_t> probe_sources_;  // A link is probed by way of this node.
  std::set<SiteResource> logged_failing_;
};

// "node gw" or "link gw -> cloud".
std::string resource_text(const Cluster& cluster, const SiteResource& resource);

}  // namespace tideline::fleet
