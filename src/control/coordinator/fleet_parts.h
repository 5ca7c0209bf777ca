// FleetParts: the parts of a coordinator, connected. A part refers only to those above it. ARCHITECTURE.md describes them.
#pragma once

#include <string>
#include <vector>

#include "control/coordinator/planning/fleet_planner.h"
#include "control/coordinator/status/state_keeper.h"
#include "control/coordinator/status/status_board.h"
#include "control/coordinator/wanted/task_options.h"

namespace tideline::fleet {

struct FleetParts {
  // `transport` must outlive the parts.
  FleetParts(CoordinatorSetup setup, Transport& transport);

  // Opens the state, the sinks and the tasks' inputs, and starts the probes. It deploys nothing.
  Status open(Director& director, const Control& control);
  // Ends all tasks, closes the sinks and stores the state. Returns a summary line for each sink. It may follow a failed open().
  std::vector<std::string> close(bool is_taken_down);

  // Takes the deployments that have ended. Returns whether there were any.
  bool take_deployments();
  // Makes the present state visible to other threads.
  void publish();
  // The same for what is observed. It is safe in the middle of a change, while the planner searches.
  void refresh_status();

  Transport& transport;
  const MonotonicClock& clock;
  Wakeup wakeup;
  NewsQueue news;
  StatusBoard status;

  WantedFleet wanted;
  TaskOptions budgets;

  FleetCosts costs;
  SiteHealth health;
  DataBudget data_budget;
  SiteSpeed speed;
  OnlineAdmission online;

  TaskIo io;
  StateKeeper state;
  TaskDeployer deployer;
  FleetPlanner planner;
};

}  // namespace tideline::fleet
