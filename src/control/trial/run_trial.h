// Runs a trial (control/trial/trial.h) on nodes that are up, and waits for its result. The coordinator's state is in a
// temporary folder, so that it has an identity of its own on the nodes and shares nothing with `fleet up`.
//
//   TIDELINE_TRY(const TrialResult result, run_trial(setup, *transport, {}, control));
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "control/coordinator/coordinator.h"
#include "control/trial/lone_requests.h"
#include "control/trial/trial.h"

namespace tideline::fleet {

// Both are called on the caller's thread, and may be empty.
struct TrialHooks {
  // What it returns is destroyed before the coordinator.
  std::function<std::shared_ptr<void>(const Coordinator&)> on_start = {};
  std::function<void(const std::vector<std::string>&)> on_news = {};  // Coordinator::take_news()
};

// kInvalidArgument for settings that do not fit the fleet.
Status check_trial(const Fleet& fleet, const TrialSettings& settings);

// A task that cannot be deployed is an error; later failures are counted with their tasks. `setup.state_file` is not used.
// REQUIRES: the trial's settings have passed check_trial().
Result<TrialResult> run_trial(CoordinatorSetup setup, Trial trial, Transport& transport, const TrialHooks& hooks,
                              const Control& control);

// A short trial of the same plan whose results are neither published nor counted: LoneRequestMeter::measured(). Tasks whose
// frames come on standard input or by HTTP send their model's input instead, so that no frame is used up.
Result<std::vector<LoneRequest>> calibrate_trial(CoordinatorSetup setup, Trial trial, Transport& transport,
                                                 const Control& control);

}  // namespace tideline::fleet
