// LiveSource: the frames of a feed, at no more than a rate. The arrival of a frame starts its request and its latency; no second
// clock makes it wait.
//
// A frame may be up to half a period early, because the camera has its own clock. One that is earlier is skipped in favour of the
// next, and is sent after all only if no newer frame follows it.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "runtime/pipeline/frame_feed.h"
#include "runtime/pipeline/source.h"

namespace tideline {

class LiveSource final : public Source {
 public:
  // Of `options` the drop rule is not used: the feed decides which frame waits. Without a rate every frame is taken.
  // `takes_pixels` is asked just before a scaled frame is sent; if it is empty or says no, the frame is sent as a JPEG.
  LiveSource(std::shared_ptr<FrameFeed> feed, SourceOptions options, SteadyTime begin, std::function<bool()> takes_pixels = {});
  Poll poll(const CancelToken& stop) override;
  Poll poll_waiting(const CancelToken& stop) override { return poll_for(Nanos(0), stop); }

 private:
  Poll poll_for(Nanos timeout, const CancelToken& stop);
  Nanos period() const;
  bool has_ended(SteadyTime now) const;
  // Takes the held frame, and opens the next slot.
  SourceFrame release(SteadyTime now);
  // How many of the frames that were replaced since the last one would have had a slot.
  std::uint64_t count_dropped(SteadyTime now, SteadyTime arrived);
  Result<SharedInputs> inputs_of(FedFrame& frame) const;

  const std::shared_ptr<FrameFeed> feed_;
  const SourceOptions options_;
  const SteadyTime begin_;
  const std::function<bool()> takes_pixels_;
  SteadyTime opens_;  // the next slot: a frame that arrives from then on is sent at once
  std::optional<FedFrame> held_;
  std::uint64_t replaced_ = 0;  // frames since the last one that was sent
  std::uint64_t missed_ = 0;    // slots since then that passed while the pipeline was full
  bool is_waiting_ = false;     // the pipeline has had capacity since then
  bool is_throttled_ = false;   // the last frame was
  // Slots that passed without any frame. If the reader had stalled, the frames for them show up as replaced ones soon after.
  std::uint64_t empty_ = 0;
  SteadyTime empty_until_ = {};  // after this they were the camera's own gap
  std::uint64_t number_ = 0;
};

}  // namespace tideline
