// LiveSource: the frames of a feed, at no more than a rate. The arrival of a frame starts its request and its latency; no second
// clock makes it wait.
//
// A frame may be up to half a period early, because the camera has its own clock. One that is earlier is skipped in favour of the
// next, and is sent after all only if no newer frame follows it.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <utility>

#include "runtime/pipeline/frame_feed.h"
#include "runtime/pipeline/source.h"

namespace tideline {

class LiveSource final : public Source {
 public:
  // Of `options` the drop rule is not used: the feed decides which frame waits. Without a rate every frame is taken.
  LiveSource(std::shared_ptr<FrameFeed> feed, SourceOptions options, SteadyTime begin);
  Poll poll(const CancelToken& stop) override;

 private:
  Nanos period() const;
  bool has_ended(SteadyTime now) const;
  // Takes the held frame, and opens the next slot.
  SourceFrame release(SteadyTime now);

  const std::shared_ptr<FrameFeed> feed_;
  const SourceOptions options_;
  const SteadyTime begin_;
  SteadyTime opens_;  // the next slot: a frame that arrives from then on is sent at once
  std::optional<FedFrame> held_;
  std::uint64_t replaced_ = 0;  // frames since the last one that was sent
  std::uint64_t missed_ = 0;    // slots since then that passed while the pipeline was full
  bool is_waiting_ = false;     // the pipeline has had capacity since then
  std::uint64_t number_ = 0;
};

}  // namespace tideline
