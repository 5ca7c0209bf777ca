// CameraFeed: turns the frames of a camera into inputs of a model, and counts those that the model cannot use. `run`, fleets and
// nodes read their cameras through it.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/base/result.h"
#include "core/endpoints/source_health.h"
#include "runtime/camera/frame_reader.h"
#include "runtime/pipeline/frame_feed.h"

namespace tideline {

class CameraFeed final : public FrameFeed {
 public:
  // An error drops the frame.
  using Decode = std::function<Result<std::vector<Tensor>>(std::string_view bytes)>;
  // The current demand, with at most one scale. Called before each wait. Empty: whole frames.
  using Demand = std::function<camera::FrameDemand()>;
  // After `gap_max` of unusable frames the feed is away. `image_value`: which of the decoded values holds the frame.
  CameraFeed(std::shared_ptr<camera::FrameReader> reader, Decode decode, Nanos gap_max, Demand demand = {},
             std::size_t image_value = 0);

  std::optional<FedFrame> wait(SteadyTime deadline, const CancelToken& cancel) override;
  FrameCounts counts() const override;
  bool counts_every_frame() const override { return reader_->is_lossless(); }

 private:
  // Passes the current demand on to the reader.
  camera::FrameDemand renew_demand();

  const std::shared_ptr<camera::FrameReader> reader_;
  const Decode decode_;
  const Nanos gap_max_;
  const Demand demand_;
  const std::size_t image_value_;
  std::atomic<bool> has_delivered_ = false;
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  std::uint64_t frames_ = 0;  // the reader's count when the last frame was taken
  std::uint64_t bad_ = 0;
  camera::FrameFormat format_;  // at this feed's scale; others may share the reader
  std::string why_;
  std::optional<camera::SourceHealth> rejecting_;  // from the first of an unbroken series of unusable frames
};

}  // namespace tideline
