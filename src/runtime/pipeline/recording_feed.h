// RecordingFeed: gives each frame of a video that is read in full its position in the file. It passes on the frames of a camera
// unchanged.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <utility>

#include "core/base/mutex.h"
#include "runtime/pipeline/camera_feed.h"

namespace tideline {

class RecordingFeed final : public FrameFeed {
 public:
  // REQUIRES: no frame has been taken from `video`.
  explicit RecordingFeed(std::shared_ptr<CameraFeed> video) : video_(std::move(video)) {}

  std::optional<FedFrame> wait(SteadyTime deadline, const CancelToken& cancel) override {
    const MutexLock lock(mutex_);
    std::optional<FedFrame> frame = video_->wait(deadline, cancel);
    if (!frame || !frame->has_own_time) return frame;
    first_ms_ = first_ms_.value_or(frame->taken_ms);
    frame->position_ms = static_cast<double>(frame->taken_ms - *first_ms_);
    return frame;
  }
  FrameCounts counts() const override { return video_->counts(); }
  bool counts_every_frame() const override { return video_->counts_every_frame(); }

 private:
  const std::shared_ptr<CameraFeed> video_;
  // Held while waiting, because the sources of a task share the feed and none may overtake the first frame.
  Mutex mutex_;
  std::optional<std::int64_t> first_ms_ TIDELINE_GUARDED_BY(mutex_);
};

}  // namespace tideline
