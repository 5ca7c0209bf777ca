// RetryingFeed: keeps each frame of a recording until its request has an outcome. When one is retried or abandoned, the feed
// waits for the others in flight and then continues from that frame, so results stay complete and in order. Thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>

#include "core/base/mutex.h"
#include "runtime/pipeline/frame_feed.h"
#include "runtime/pipeline/kept_states.h"

namespace tideline {

// REQUIRES: a shared pointer owns it.
class RetryingFeed final : public FrameFeed, public std::enable_shared_from_this<RetryingFeed> {
 public:
  // `is_serial`: one frame is in flight at a time. Recurrent state would otherwise run ahead of a frame that is retried.
  explicit RetryingFeed(std::shared_ptr<FrameFeed> recording, bool is_serial = false)
      : is_serial_(is_serial), recording_(std::move(recording)) {}

  // Further frames come from this feed, which continues the same recording.
  void replace(std::shared_ptr<FrameFeed> recording);

  // A piece of video cannot be repeated without its predecessors, and has no ticket.
  std::optional<FedFrame> wait(SteadyTime deadline, const CancelToken& cancel) override;
  // It has ended when all frames have an outcome.
  FrameCounts counts() const override;
  bool counts_every_frame() const override { return recording()->counts_every_frame(); }
  std::shared_ptr<RecurrentStates> states_for(const std::string& model) override { return states_.of(model); }

 private:
  class Ticket;
  std::shared_ptr<FrameFeed> recording() const;
  FedFrame issue(std::uint64_t number) TIDELINE_REQUIRES(mutex_);
  // Ends the frame's flight. Returns whether its outcome is final.
  bool settle(std::uint64_t number, bool has_outcome);

  const bool is_serial_;
  KeptStates states_;
  mutable Mutex mutex_;
  Condition settled_;
  std::shared_ptr<FrameFeed> recording_ TIDELINE_GUARDED_BY(mutex_);
  std::map<std::uint64_t, FedFrame> kept_ TIDELINE_GUARDED_BY(mutex_);
  std::set<std::uint64_t> returned_ TIDELINE_GUARDED_BY(mutex_);  // The other kept frames are in flight.
  std::uint64_t last_number_ TIDELINE_GUARDED_BY(mutex_) = 0;
  std::size_t readers_ TIDELINE_GUARDED_BY(mutex_) = 0;  // Each may hold a frame that is not kept yet.
  std::optional<SteadyTime> retry_at_ TIDELINE_GUARDED_BY(mutex_);
};

}  // namespace tideline
