// The measured times of a fleet's models. A value; thread-safe once loaded.
#pragma once

#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "core/base/result.h"
#include "planning/fleet/fleet.h"
#include "planning/profile/profile.h"

namespace tideline::fleet {

struct FleetProfiles {
  // [model][node of the cluster]; null where none is named and none is needed.
  std::vector<std::vector<const Profile*>> of;
  std::vector<std::shared_ptr<Profile>> owned;  // copies share them

  // The same profiles for frames of another size or encoding than the model's sample.
  struct ForFrames {
    std::vector<const Profile*> of;  // by node
    std::vector<std::shared_ptr<const Profile>> owned;
  };
  std::map<std::pair<std::size_t, camera::FrameFormat>, ForFrames> for_frames = {};  // by model and format

  // By node, for the frames of the task's camera as far as they are known. Times and bytes of a task come from here.
  const std::vector<const Profile*>& of_task(const FleetTask& task) const {
    const auto found = for_frames.find({task.model, task.camera.format});
    return found != for_frames.end() ? found->second.of : of[task.model];
  }
};

// Reads what the fleet names. kInvalidArgument names model and node for a profile that a task needs and nobody named, and for
// profiles of one model that are of different models or cuts.
Result<FleetProfiles> load_profiles(const Fleet& fleet);
// The same checks on profiles that are there already.
Status check_profiles(const Fleet& fleet, const FleetProfiles& profiles);
// Whether the nodes that one task uses are measured.
Status check_profiles(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task);

// How many requests the node runs at once, at least 1: the smaller of the cluster file's `workers` and what the node reported
// with its profiles. Profile times are of one run on one worker while all are busy (all_cores.h).
//
// A share (wire::Share::compute_ppm) is a fraction of the whole node, that is of all its workers together: share s of a node
// with W workers is s * W seconds of run time per second, and a node's shares add up to at most 1 whatever W is. A task of r
// requests per second that take t seconds each therefore needs r * t / W. One session may use several workers at once.
// Requests within their share wait in one queue, by deadline, for the first free worker, and are never preempted; a run beyond
// its share is preempted when one of them finds no free worker.
int workers_of(const Fleet& fleet, const FleetProfiles& profiles, std::size_t node);

}  // namespace tideline::fleet
