// CropFeed: the frames of a task that `then:` has made, which are the crops of another task's boxes. Both tasks hold it, so
// either can be moved or restarted without the other. Thread-safe.
//
//   crops->route_to(node, {.pipeline = pipeline, .rate_hz = 10});   // the second task
//   TIDELINE_TRY(const cascade::SecondModel second, crops->model_at(node, period));   // the first, for each frame
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "runtime/cascade/cascade.h"
#include "runtime/pipeline/frame_feed.h"
#include "runtime/pipeline/pipeline.h"

namespace tideline {

class CropFeed final : public FrameFeed {
 public:
  // One source of the second task. `inputs` and the functions are used only while the pipeline exists.
  struct Route {
    std::weak_ptr<Pipeline> pipeline = {};
    InputTemplate inputs = {};
    std::shared_ptr<const ModelSignature> signature = nullptr;
    double rate_hz = 0;
    std::function<bool()> has_plan = {};
    std::function<bool()> takes_pixels = {};
    std::function<void(std::uint64_t count)> dropped = {};
  };

  // `task`: the name of the second one.
  explicit CropFeed(std::string task) : task_(std::move(task)) {}

  // Crops of frames whose source is that node take this route from now on.
  void route_to(std::size_t node, Route route);
  // For a first task with this time between its frames, whose crops come at once. kDisconnected while the second does not run.
  Result<cascade::SecondModel> model_at(std::size_t node, Millis frame_period) const;

  // Crops are submitted, never taken.
  std::optional<FedFrame> wait(SteadyTime /*deadline*/, const CancelToken& /*cancel*/) override { return std::nullopt; }
  FrameCounts counts() const override;

 private:
  class Lane;
  const std::string task_;
  const std::shared_ptr<std::atomic<std::uint64_t>> offered_ = std::make_shared<std::atomic<std::uint64_t>>(0);
  mutable std::mutex mutex_;
  std::map<std::size_t, std::shared_ptr<Lane>> lanes_;  // by node; guarded by mutex_
};

// Gives both tasks the same feed. Not thread-safe.
class CropFeeds {
 public:
  std::shared_ptr<CropFeed> open(const std::string& key, const std::string& second_task);

 private:
  std::map<std::string, std::weak_ptr<CropFeed>> feeds_;
};

}  // namespace tideline
