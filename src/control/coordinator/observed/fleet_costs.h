// FleetCosts: the profiles and camera loads that plans are made with. PlanCosts measures them on other threads, and this part
// applies its updates to the fleet. Only the coordinator's thread uses it, except for snapshot().
#pragma once

#include <memory>
#include <optional>
#include <set>

#include "control/coordinator/decision_log.h"
#include "control/coordinator/plan_costs.h"
#include "control/coordinator/wanted/wanted_fleet.h"

namespace tideline::fleet {

// A site without its tasks, and profiles with the same indices. A change of either gives it a new object.
struct CostSnapshot {
  std::shared_ptr<const Fleet> site;
  std::shared_ptr<const FleetProfiles> profiles;
};

class FleetCosts {
 public:
  struct Changes {
    bool has_new_costs = false;
    bool has_expired_load = false;  // A task that its camera's load has stopped should be tried again.
  };

  FleetCosts(const WantedFleet& wanted, Transport& transport, NewsQueue& news);

  // Starts with these profiles of the wanted fleet. The fleet may be replaced only between stop() and start().
  void start(FleetProfiles profiles);
  void stop() { measurements_.reset(); }

  const FleetProfiles& profiles() const { return profiles_; }
  CostSnapshot snapshot() const;
  // The nodes that tasks need and that have no profile yet.
  std::set<std::size_t> unmeasured_nodes() const;

  // Lets the nodes measure full profiles from now on. `held` is as in ProfileRefiner::hold().
  void refine(std::optional<std::size_t> held) { measurements_->refine(held); }
  // Applies what has been measured, and adds the time that cameras spend on decoding to `use`.
  Changes update(UseTally& use);
  // Waits for the update that is being computed, if there is one.
  void await_update() { measurements_->await_update(); }

  // Lets nodes measure the profiles that a submitted task lacks. Returns whether one that is not `dead` has yet to finish.
  bool awaits_profile(const FleetTask& task, const std::set<std::size_t>& dead);
  // The same for all tasks that were submitted earlier.
  bool awaits_profiles(const std::set<std::size_t>& dead);
  std::optional<Error> failure_for(const FleetTask& task) { return measurements_->failure_for(task); }
  // Why a node that responds has no profile of the model.
  std::optional<Error> failure_of(std::size_t model, std::size_t node) const { return measurements_->failure_of(model, node); }

  // Copies the profiles of submitted tasks into an edited fleet, whose file does not ask for them.
  void add_submitted_profiles(CoordinatorSetup& next, const HeldModels& models) const;
  // Returns the profiles of an edited fleet, with the measurements for cameras' frames that are still valid.
  FleetProfiles with_frame_profiles(FleetProfiles next, const HeldModels& models) const;

 private:
  bool observe_cameras(UseTally& use);

  const WantedFleet& wanted_;
  Transport& transport_;
  NewsQueue& news_;
  FleetProfiles profiles_;
  std::unique_ptr<PlanCosts> measurements_;
  SteadyTime cameras_observed_at_;
  mutable Mutex mutex_;
  CostSnapshot snapshot_ TIDELINE_GUARDED_BY(mutex_);
};

// Whether the nodes that have a profile in both lists have the same one.
bool has_same_times(const std::vector<const Profile*>& before, const std::vector<const Profile*>& after);

}  // namespace tideline::fleet
