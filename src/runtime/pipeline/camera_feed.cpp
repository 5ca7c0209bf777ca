#include "runtime/pipeline/camera_feed.h"

#include <algorithm>

#include <fmt/format.h>

#include "runtime/camera/frame_format.h"
#include "runtime/camera/video_piece.h"

namespace tideline {

CameraFeed::CameraFeed(std::shared_ptr<camera::FrameReader> reader, Decode decode, Nanos gap_max, Demand demand,
                       std::size_t image_value)
    : reader_(std::move(reader)),
      decode_(std::move(decode)),
      gap_max_(gap_max),
      demand_(std::move(demand)),
      image_value_(image_value) {
  (void)renew_demand();
}

camera::FrameDemand CameraFeed::renew_demand() {
  camera::FrameDemand demand = demand_ ? demand_() : camera::FrameDemand{};
  reader_->want(demand);
  return demand;
}

std::optional<FedFrame> CameraFeed::wait(SteadyTime deadline, const CancelToken& cancel) {
  const camera::FrameDemand demand = renew_demand();
  const bool is_lossless = reader_->is_lossless();
  const FedFrame::Kind image_kind = is_lossless ? FedFrame::Kind::kThrottled : FedFrame::Kind::kReplaceable;
  while (auto frame = reader_->wait(deadline, cancel)) {
    const auto scaled = std::ranges::find_first_of(frame->scaled, demand.scales, {}, &camera::ScaledFrame::scale);
    const bool is_scaled = scaled != frame->scaled.end();
    // It was made before the camera had this demand. Later on, a result without its image is better than none.
    if (!frame->is_whole && (!is_scaled || (demand.whole && !has_delivered_ && !is_lossless))) continue;
    has_delivered_ = true;
    const SteadyTime now = std::chrono::steady_clock::now();
    const camera::CameraState state = reader_->state();
    const std::uint64_t frames = state.frames + state.skipped;
    auto values = decode_(is_scaled ? *scaled->png : frame->bytes);
    const std::lock_guard lock(mutex_);
    const std::uint64_t before = std::exchange(frames_, std::max(frames_ + 1, frames));
    format_ = camera::with_frame(format_, frame->bytes, is_scaled ? &*scaled : nullptr);
    if (values) {
      rejecting_.reset();
      return FedFrame{.values = std::move(*values),
                      .taken_ms = frame->taken_ms,
                      .arrived = frame->arrived == SteadyTime{} ? now : frame->arrived,
                      .kind = camera::parse_video_piece(frame->bytes) ? FedFrame::Kind::kVideo : image_kind,
                      .replaced = is_lossless ? 0 : frames_ - before - 1,
                      .snapshot = is_scaled ? std::make_shared<const std::string>(std::move(frame->bytes)) : nullptr,
                      .scaled_value = image_value_,
                      .has_own_time = is_lossless,
                      .video = is_scaled ? std::move(frame->video) : nullptr};
    }
    ++bad_;
    why_ = std::move(values).error().message;
    if (!rejecting_) rejecting_.emplace(gap_max_, why_, now);
    rejecting_->rejected(why_);
    if (now >= deadline || cancel.cancelled()) break;
  }
  return std::nullopt;
}

FrameCounts CameraFeed::counts() const {
  camera::CameraState state = reader_->state();
  const std::lock_guard lock(mutex_);
  // A task that is not running takes no frames, and must still see its camera change.
  if (format_.width == state.load.format.width && format_.height == state.load.format.height) state.load.format = format_;
  if (rejecting_ && state.trouble.empty() && !state.has_ended)
    if (const auto outage = rejecting_->outage(std::chrono::steady_clock::now())) {
      state.trouble = fmt::format("the model cannot use its frames: {}", outage->why);
      state.away_since = outage->since_ms;
    }
  return {.read = state.frames + state.skipped + state.bad,
          .bad = state.bad + bad_,
          .dropped = 0,
          .ended = state.has_ended,
          .why = state.trouble.empty() ? why_ : state.trouble,
          .is_away = state.away_since > 0,
          .away_since = state.away_since,
          .load = state.load};
}

}  // namespace tideline
