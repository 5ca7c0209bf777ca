// PostedFrames: the frames of a task that others bring by HTTP, and wait for its answer: `frames: {listen: "127.0.0.1:5000"}`
// (docs/guides/serving.md). PostedFeeds makes them, and has the servers. Tasks with the same address share one.
//
// Thread-safe but for PostedFeeds. A feed may outlive it; then nothing comes any more.
//
//   TIDELINE_TRY(const auto feed, feeds.feed_of(task, inputs));
//   posted->route_to(0, 1, pipeline);
#pragma once

#include <condition_variable>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "control/tasks/posted_readings.h"
#include "control/tasks/task_source.h"
#include "core/base/result.h"
#include "net/http/deepstack.h"
#include "net/http/protection.h"
#include "net/http/server.h"
#include "planning/fleet/fleet.h"
#include "runtime/pipeline/frame_feed.h"

namespace tideline::fleet {

class PostedFrames final : public FrameFeed {
 public:
  // `loaded` must outlive it.
  PostedFrames(std::string task, const LoadedModel& loaded) : task_(std::move(task)), loaded_(loaded) {}

  // Runs the model on an image file. kOverloaded when the task does not run, or has no capacity.
  Result<http::VisionResult> ask(const std::string& picture);

  // From now on that source of the task gets its share of the frames, on several threads at once.
  void route_to(std::size_t source, double share, std::weak_ptr<Pipeline> pipeline);

  // An edit has restarted the task. Requests that this feed can no longer take wait for `next` to start, at most for `timeout`.
  void hand_over(const std::shared_ptr<PostedFrames>& next, Nanos timeout);
  // The task has no place, so no request waits for its start.
  void refuse();

  // Frames are submitted, never taken.
  std::optional<FedFrame> wait(SteadyTime /*deadline*/, const CancelToken& /*cancel*/) override { return std::nullopt; }
  FrameCounts counts() const override;

 private:
  struct Route {
    double share = 1;
    std::uint64_t frames = 0;
    std::weak_ptr<Pipeline> pipeline;
  };
  Result<http::VisionResult> run(const std::string& picture);
  void note(const Status& outcome);

  const std::string task_;
  const LoadedModel& loaded_;
  const ModelSignature signature_ = signature_of(loaded_);
  mutable std::mutex mutex_;
  std::condition_variable started_;
  // Guarded by mutex_:
  std::weak_ptr<PostedFrames> successor_;
  std::optional<Nanos> start_timeout_;  // while it is a successor that has not started
  std::map<std::size_t, Route> sources_;
  FrameCounts counts_;
};

struct ExpectedTask {
  const FleetTask* task = nullptr;
  const LoadedModel* loaded = nullptr;  // null in a simulation
};

class PostedFeeds {
 public:
  // Without `protection` the addresses are only tried: nobody is admitted, and no key is generated.
  explicit PostedFeeds(std::optional<http::Protection> protection) : protection_(std::move(protection)) {}
  // Call it before the first feed opens an address. Requests for these tasks get 503 while they have no feed, and their order
  // decides who serves the routes without a name. It replaces the previous list, and keeps no pointer.
  void expect(const std::vector<ExpectedTask>& tasks);
  // Listens from now on. The task is asked for as long as somebody keeps its feed. kInvalidArgument for a model that answers with
  // neither boxes nor classes, to verify, and for an address that cannot be listened at.
  Result<std::shared_ptr<FrameFeed>> feed_of(const FleetTask& task, const ModelInputs& inputs);
  // The same for a task that listens for readings.
  Result<std::shared_ptr<StoredFeed>> readings_of(const FleetTask& task, const LoadedModel& loaded,
                                                  const ReadingFeedOptions& options);
  // Stops listening at the addresses that none of these tasks has.
  void close_unused(const std::vector<FleetTask>& tasks);

 private:
  struct Place {
    std::shared_ptr<http::DeepStack> tasks = std::make_shared<http::DeepStack>();
    std::shared_ptr<PostedReadings> readings = std::make_shared<PostedReadings>();
    http::Security security;
    std::set<std::string> announced;  // paths whose client line has been logged
    std::unique_ptr<http::Server> server;
  };
  // The task's address, with its server running. `path` and `options` are for the client line.
  Result<Place*> listen(const FleetTask& task, const std::string& path, std::string_view options = {});

  const std::optional<http::Protection> protection_;
  std::map<std::string, Place> places_;  // by address
};

}  // namespace tideline::fleet
