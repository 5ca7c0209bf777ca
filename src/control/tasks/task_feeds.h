// TaskFeeds: the feeds of a fleet's tasks. Tasks that name the same camera, or the same command, share one connection to it, and
// each has all of its frames. Not thread-safe; its feeds are, and may outlive it.
//
//   TaskFeeds feeds(fleet.tasks, protection, fleet.folder, "fleet.yaml.state.inputs");
//   TIDELINE_TRY(const auto feed, feeds.feed_of(task, inputs));
#pragma once

#include <chrono>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "control/tasks/posted_frames.h"
#include "control/tasks/shared_frames.h"
#include "control/tasks/task_source.h"
#include "core/base/result.h"
#include "planning/fleet/fleet.h"
#include "runtime/cascade/crop_feed.h"
#include "runtime/pipeline/frame_feed.h"
#include "runtime/pipeline/kept_feeds.h"
#include "runtime/readings/reading_feeds.h"
#include "runtime/sound/sound_feed.h"

namespace tideline::fleet {

// Whether this process reads every frame of a video file for the task.
bool reads_whole_video(const FleetTask& task);
// The path of the task's file of readings, video or sound if that does not exist; otherwise empty.
std::string missing_recording(const FleetTask& task);
// Refuses a model that cannot take the task's images or crops, or give those of its `then`. It opens nothing.
Status check_model_takes_frames(const FleetTask& task, const LoadedModel& loaded);

class TaskFeeds {
 public:
  // `tasks`: those that are known already, so that a camera is opened once for the one that wants most frames.
  // `protection`: as for PostedFeeds.
  // `folder`: of the fleet file, for commands. `spools`: as for KeptFeeds.
  TaskFeeds(const std::vector<FleetTask>& tasks, std::optional<http::Protection> protection, std::string folder,
            std::string spools)
      : folder_(std::move(folder)), posted_(std::move(protection)), kept_(std::move(spools)) {
    set_tasks(tasks);
  }
  // The tasks after an edit. Feeds that exist keep their connections.
  void set_tasks(const std::vector<FleetTask>& tasks);
  // As PostedFeeds::expect().
  void expect_posts(const std::vector<ExpectedTask>& tasks) { posted_.expect(tasks); }
  // Stops listening at the addresses that none of these tasks has.
  void close_unused(const std::vector<FleetTask>& tasks) { posted_.close_unused(tasks); }

  // Null: the task sends its model's input in turn. `inputs` are its model's, and must outlive the feed. kInvalidArgument and
  // kNotFound for what can never be read, kUnsupported for frames that this process cannot get; a camera that does not answer is
  // no error.
  Result<std::shared_ptr<FrameFeed>> feed_of(const FleetTask& task, const ModelInputs& inputs);
  // Puts a feed of feed_of() to use. A queue continues the task's previous one, which may be returned in its place.
  std::shared_ptr<FrameFeed> adopt(const std::string& task, std::shared_ptr<FrameFeed> feed);
  // Closes the queues of all other tasks.
  void keep_only(const std::set<std::string>& tasks);
  const KeptFeeds& kept() const { return kept_; }
  // Where a task with `then` sends its crops; null for others.
  std::shared_ptr<CropFeed> crops_of(const FleetTask& task);

 private:
  using Key = std::pair<FrameOrigin::Kind, std::string>;
  // The most that any task asks of a source.
  struct Demand {
    double rate_hz = 0;
    std::chrono::milliseconds timeout{};
    std::string hwaccel = {};  // of the first task that names one
  };
  const Demand& add_demand(const FleetTask& task);
  std::shared_ptr<CropFeed> crop_feed(const std::string& second_task) { return crops_.open(second_task, second_task); }

  const std::string folder_;
  std::map<Key, Demand> demands_;
  std::map<Key, std::weak_ptr<SharedFrames>> open_;
  CropFeeds crops_;
  PostedFeeds posted_;
  SoundFeeds sounds_;
  ReadingFeeds readings_;
  KeptFeeds kept_;
};

}  // namespace tideline::fleet
