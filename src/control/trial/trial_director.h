// TrialDirector: makes a coordinator run a trial. It imposes a fixed plan, starts all sources together when every task is
// deployed, and ends them after the time limit. A task that cannot be deployed is the coordinator's failure().
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "control/coordinator/director.h"
#include "control/trial/trial.h"
#include "core/base/mutex.h"

namespace tideline::fleet {

struct ManagedTask;

class TrialDirector final : public Director {
 public:
  // Changes `setup` so that its coordinator runs the trial, and returns the director of that coordinator.
  static std::shared_ptr<TrialDirector> install(Trial trial, CoordinatorSetup& setup);
  // `fleet` has the rates that the plan was made for.
  TrialDirector(Trial trial, Fleet fleet) : trial_(std::move(trial)), fleet_(std::move(fleet)) {}

  // Thread-safe.
  TrialProgress progress() const;

  Status check_setup(const CoordinatorSetup& setup) const override;
  Status prepare(FleetParts& parts, const StoredFleet& stored) override;
  Status start(FleetParts& parts) override;
  Result<bool> direct(FleetParts& parts) override;

 private:
  // A node reads its camera as soon as the task is deployed, so those tasks come last.
  enum class Phase : std::uint8_t { kDeploying, kStartingCameras, kRunning, kDraining, kDone };

  Status deploy(FleetParts& parts);
  void start_sources(FleetParts& parts) const;
  void run(FleetParts& parts);
  void drain(FleetParts& parts);
  void add_figures(const FleetParts& parts, const ManagedTask& task, TrialTask& result) const;

  const Trial trial_;
  const Fleet fleet_;
  Phase phase_ = Phase::kDeploying;
  SteadyTime start_{}, end_{}, drained_by_{};
  std::map<std::string, double> used_at_start_;
  TrialResult result_;
  mutable Mutex mutex_;
  TrialProgress progress_ TIDELINE_GUARDED_BY(mutex_);
};

}  // namespace tideline::fleet
