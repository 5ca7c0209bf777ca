#include "runtime/pipeline/camera_feed.h"

#include <algorithm>

#include <fmt/format.h>

#include "runtime/camera/video_piece.h"

namespace tideline {

std::optional<FedFrame> CameraFeed::wait(SteadyTime deadline, const CancelToken& cancel) {
  while (const auto frame = reader_->wait(deadline, cancel)) {
    const SteadyTime now = std::chrono::steady_clock::now();
    const std::uint64_t frames = reader_->state().frames;
    auto values = decode_(frame->bytes);
    const std::lock_guard lock(mutex_);
    const std::uint64_t before = std::exchange(frames_, std::max(frames_ + 1, frames));
    if (values) {
      rejecting_.reset();
      return FedFrame{.values = std::move(*values),
                      .taken_ms = frame->taken_ms,
                      .arrived = frame->arrived == SteadyTime{} ? now : frame->arrived,
                      .kind = camera::parse_video_piece(frame->bytes) ? FedFrame::Kind::kVideo : FedFrame::Kind::kReplaceable,
                      .replaced = frames_ - before - 1};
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
  if (rejecting_ && state.trouble.empty() && !state.has_ended)
    if (const auto outage = rejecting_->outage(std::chrono::steady_clock::now())) {
      state.trouble = fmt::format("the model cannot use its frames: {}", outage->why);
      state.away_since = outage->since_ms;
    }
  return {.read = state.frames + state.bad,
          .bad = state.bad + bad_,
          .dropped = 0,
          .ended = state.has_ended,
          .why = state.trouble.empty() ? why_ : state.trouble,
          .is_away = state.away_since > 0,
          .away_since = state.away_since};
}

}  // namespace tideline
