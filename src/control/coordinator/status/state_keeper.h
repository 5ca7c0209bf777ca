// StateKeeper: stores what a coordinator must not forget, so that one that was killed continues with the same tasks, cuts and
// counters. Only the coordinator's thread uses it.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "control/coordinator/planning/online_admission.h"
#include "control/coordinator/tasks/task_io.h"

namespace tideline::fleet {

class StateKeeper {
 public:
  StateKeeper(const WantedFleet& wanted, const FleetCosts& costs, const OnlineAdmission& online, TaskIo& io)
      : wanted_(wanted), costs_(costs), online_(online), io_(io), started_at_(wanted.setup().clock->now()) {}

  // Locks the store, and returns its content.
  Result<StoredFleet> open();

  // Collects the present state without writing it.
  void take_snapshot();
  // Sets `seconds`, `used` and `sinks` to the present values. Returns the sinks as sinks() has them.
  std::vector<answers::SinkStatus> update_totals(StoredFleet& stored) const;
  // Takes a snapshot and writes it. After an error, none of it is stored.
  Status save();
  // Takes a snapshot once or twice a second, and writes it if that cannot wait or `is_requested`. Returns whether it did either.
  bool save_if_due(bool is_requested);

  const std::shared_ptr<const StoredFleet>& snapshot() const { return snapshot_; }
  // The sinks at the time of that snapshot, with their counters since the state was created.
  const std::vector<answers::SinkStatus>& sinks() const { return sinks_; }
  // The `seconds`, `used` and `sinks` that open() has found.
  const std::shared_ptr<const StoredFleet>& at_start() const { return at_start_; }
  // Why the last write has failed; empty if it has not.
  const std::string& error() const { return error_; }

 private:
  Status write_snapshot();

  const WantedFleet& wanted_;
  const FleetCosts& costs_;
  const OnlineAdmission& online_;
  TaskIo& io_;
  const SteadyTime started_at_;
  std::shared_ptr<StateStore> store_;
  std::shared_ptr<const StoredFleet> at_start_;
  std::shared_ptr<const StoredFleet> snapshot_;
  std::vector<answers::SinkStatus> sinks_;
  std::string error_;
  SteadyTime snapshot_at_{};
  SteadyTime written_at_{};
};

}  // namespace tideline::fleet
