#include "node/streams/feed_lease.h"

#include <algorithm>
#include <chrono>

namespace tideline::streams {

constexpr std::chrono::milliseconds kLeasePoll{20};

FeedLease::~FeedLease() {
  const MutexLock lock(shared_->mutex);
  std::erase(shared_->readers, this);
}

bool FeedLease::begin_window() {
  const MutexLock lock(shared_->mutex);
  if (std::ranges::count(shared_->readers, this) == 0) shared_->readers.push_back(this);
  if (shared_->readers.back() != this) return false;
  const auto is_busy = [this](const FeedLease* other) { return other != this && other->in_flight_ > 0; };
  if (std::ranges::any_of(shared_->readers, is_busy)) return false;
  ++in_flight_;
  return true;
}

void FeedLease::finish_window() {
  const MutexLock lock(shared_->mutex);
  // The window may be from the stream's previous source.
  in_flight_ = std::max(0, in_flight_ - 1);
}

std::optional<FedFrame> FeedLease::wait(SteadyTime deadline, const CancelToken& cancel) {
  while (!begin_window())
    if (std::chrono::steady_clock::now() >= deadline || cancel.wait_for(kLeasePoll)) return std::nullopt;
  std::optional<FedFrame> window = shared_->feed->wait(deadline, cancel);
  if (!window) finish_window();
  return window;
}

}  // namespace tideline::streams
