// OnlineAdmission: asks the fleet's policy about the tasks that arrive, and keeps the history of these arrivals. Only the
// coordinator's thread uses it.
//
// A policy decides once for each task, on the site as its files describe it, with the other tasks at their homes. It gives the
// task a home or a refusal, which is final. FleetPlanner then runs the tasks on the site as it is, so fail-over is the same under
// every policy.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "control/coordinator/observed/fleet_costs.h"
#include "control/coordinator/wanted/wanted_fleet.h"

namespace tideline::fleet {

struct PolicyDecision {
  struct Outcome {
    PolicyVerdict verdict;
    std::optional<TaskPlacement> home;  // It is empty after a refusal.
  };
  struct Newcomer {
    Outcome outcome;
    std::string cut = {};
    std::vector<std::string> moved = {};
    std::vector<std::string> evicted = {};
  };
  // Both are by name.
  std::map<std::string, Newcomer> newcomers = {};
  std::map<std::string, Outcome> others = {};  // the wanted tasks that are moved or evicted
  std::string history = {};
};

class OnlineAdmission {
 public:
  OnlineAdmission(const WantedFleet& wanted, const FleetCosts& costs) : wanted_(wanted), costs_(costs) {}

  // Takes the stored history. One that cannot be read is logged and dropped.
  void open(std::string history);
  // As StoredFleet::arrivals.
  const std::string& history() const { return history_; }

  // Whether the fleet's policy is an online one.
  bool decides() const;
  // Lets the wanted tasks without a verdict arrive. Those that lack a profile wait for a later call.
  void decide_waiting_tasks();

  // Decides about submitted tasks, and changes nothing. An offline policy is asked for its cut. Returns nothing if the default
  // search must decide instead.
  std::optional<PolicyDecision> decide(std::span<const FleetTask> submitted) const;
  // Swaps the history and the outcomes of the other tasks with those of the decision, so that a second call undoes the first.
  void exchange(PolicyDecision& decision);
  std::uint64_t next_arrival() const;

 private:
  // The newcomers lack the tasks that the policy cannot express.
  Result<PolicyDecision> ask(const std::string& policy, std::span<const FleetTask> arriving) const;
  bool could_run_alone(const FleetTask& task) const;

  const WantedFleet& wanted_;
  const FleetCosts& costs_;
  std::string history_;
};

}  // namespace tideline::fleet
