// FleetController: the controller (runtime/adapt/controller.h) for a fleet. What it switches is the basis on which the
// coordinator plans: which nodes and links count as down, and which as slow. replan() then moves only the tasks that must move.
//
// A slowdown enters the basis only while tasks on that node or link are late, and leaves it when it is measured to be over. So a
// noisy estimate does not move a fleet that meets its deadlines. It has no clock, thread or socket. Not thread-safe.
//
//   if (controller.update({.now = now, .seen = outage, .samples = samples}).replans) replan_on(controller.basis());
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "control/coordinator/link_filter.h"
#include "planning/fleet/outage.h"
#include "runtime/adapt/controller.h"

namespace tideline::fleet {

struct FleetObservation {
  Millis now{0};
  Outage seen = {};  // by the health probes; without slowness
  std::vector<adapt::Sample> samples = {};
  std::set<SiteResource> late = {};      // the nodes and links that may be the cause of a lasting shortfall
  std::set<std::size_t> uploading = {};  // the nodes that are receiving a model
  // Some task has no route. An unreliable node is then better than none, and returns without a delay.
  bool has_stopped_tasks = false;
  std::optional<Millis> trial_took = {};  // the trial that was asked for has ended
};

struct FleetDecision {
  bool replans = false;
  bool is_fail_over = false;
  std::string why = {};      // what has changed, with the numbers
  bool wants_trial = false;  // of the slow nodes, which no request measures
};

class FleetController final : private adapt::Replanner {
 public:
  FleetController(const Cluster& cluster, Millis switch_interval);

  FleetDecision update(const FleetObservation& seen);
  const Outage& basis() const { return basis_; }
  // The last decision has moved no task. It does not delay the next.
  void forget_switch();
  // As estimated.
  const adapt::Conditions& conditions() const { return state_.conditions; }

 private:
  std::vector<adapt::PlanId> propose(const adapt::Conditions& conditions) override;
  std::optional<adapt::Outlook> outlook(adapt::PlanId plan, const adapt::Conditions& conditions) override;
  std::string name(adapt::PlanId plan) const override;

  Outage basis_for(const adapt::Conditions& conditions) const;
  std::vector<adapt::Sample> filtered_samples(const FleetObservation& seen);
  void add_health(const FleetObservation& seen, adapt::Observation& observation);
  void perform(const adapt::Action& action, adapt::Observation& next, FleetDecision& decision);

  const Cluster cluster_;
  adapt::ControlState state_;
  LinkFilter link_filter_;
  Outage basis_;
  std::map<adapt::PlanId, Outage> bases_;  // that the controller may still name; without sources
  adapt::PlanId last_id_ = 0;
  std::set<SiteResource> late_;
  std::optional<adapt::InstallId> in_trial_;
  Millis trial_time_{0};
  Millis previous_switch_ = adapt::kNever;
};

}  // namespace tideline::fleet
