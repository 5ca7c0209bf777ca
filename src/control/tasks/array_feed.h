// ArrayFeed: what a command writes for a model that takes no images. Unlike a camera's frames, each one counts, so they wait in a
// queue and keep to the task's drop rule. Thread-safe.
#pragma once

#include <memory>

#include "control/tasks/shared_frames.h"
#include "models/load/load.h"
#include "runtime/pipeline/stored_feed.h"

namespace tideline::fleet {

class ArrayFeed final : public StoredFeed, private SharedFrames::Listener {
 public:
  // `loaded` must outlive it.
  ArrayFeed(std::shared_ptr<SharedFrames> frames, const LoadedModel& loaded, double rate_hz, DropRule drop);
  ~ArrayFeed() override;
  ArrayFeed(const ArrayFeed&) = delete;
  ArrayFeed& operator=(const ArrayFeed&) = delete;

  bool stand_in_for(const StoredFeed& next) override;
  FrameCounts counts() const override;

 private:
  void start() override { frames_->start(); }
  void on_frame(const camera::Frame& frame) override;

  const std::shared_ptr<SharedFrames> frames_;
  const LoadedModel& loaded_;
};

}  // namespace tideline::fleet
