// PlanCosts: what a running fleet learns about its work: full profiles, those of nodes that were offline, and the frames and
// decoding of its cameras. Everything slow happens on other threads, and the coordinator takes the result as one consistent
// update. Not thread-safe.
//
//   costs.observe(task, load);
//   if (auto update = costs.take_update()) plan_again(*update);
#pragma once

#include <condition_variable>
#include <cstddef>
#include <list>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "control/coordinator/profile_refiner.h"
#include "control/tasks/camera_loads.h"
#include "core/platform/thread_pool.h"
#include "planning/fleet/profiles.h"

namespace tideline::fleet {

class PlanCosts {
 public:
  struct Update {
    FleetProfiles profiles;  // with those for the frames in `cameras`
    CameraLoads cameras = {};
    std::vector<std::string> news = {};
  };

  // `fleet`, `models` and `transport` must outlive it.
  PlanCosts(const Fleet& fleet, const HeldModels& models, FleetProfiles profiles, std::vector<PendingProfiles> pending,
            Transport& transport);

  // Lets nodes measure from now on. `held` is as in ProfileRefiner::hold().
  void refine(std::optional<std::size_t> held);
  // For a task that the fleet file does not have: lets the nodes measure whose profiles it lacks. Returns those that have not
  // finished in the last update.
  std::set<std::size_t> measure_for(FleetTask task);
  // Why one of those nodes has failed to.
  std::optional<Error> failure_for(const FleetTask& task);
  std::optional<Error> failure_of(std::size_t model, std::size_t node) const;
  void observe(const FleetTask& task, const camera::CameraLoad& load);
  // Never waits.
  std::optional<Update> take_update();
  // Waits for the update that is being computed, if any.
  void await_update();
  // Nodes that tasks need and that have no profile in the last update. They count as offline.
  std::set<std::size_t> unmeasured_nodes() const;

 private:
  using ModelAndNode = std::pair<std::size_t, std::size_t>;
  using ModelAndFormat = std::pair<std::size_t, camera::FrameFormat>;
  ProfileRefiner& add_refiner(std::vector<PendingProfiles> pending);
  // On a thread of the pool.
  Update updated(Update update, std::map<ModelAndNode, Profile> measured, const std::set<ModelAndFormat>& formats) const;

  const Fleet& fleet_;
  const HeldModels& models_;
  Transport& transport_;
  const std::vector<PendingProfiles> at_start_;
  std::set<ModelAndNode> requested_;  // by measure_for()
  Update last_;
  CameraLoads cameras_;
  std::map<std::string, ModelAndFormat> formats_;  // by task
  bool have_cameras_changed_ = false;
  bool is_updating_ = false;
  std::mutex mutex_;
  // Guarded by mutex_:
  std::map<ModelAndNode, Profile> measured_;
  std::optional<Update> ready_;
  std::condition_variable became_ready_;
  // Last, so that they end first.
  ThreadPool pool_;
  std::list<ProfileRefiner> refiners_;
};

}  // namespace tideline::fleet
