// ThinnedSource: a source under overload. While its share is below 1 it passes on that part of the frames, evenly spaced, and
// none that is older than `max_age`. The others count as dropped.
#pragma once

#include <algorithm>
#include <atomic>
#include <memory>
#include <utility>

#include "runtime/pipeline/source.h"

namespace tideline {

class ThinnedSource final : public Source {
 public:
  ThinnedSource(std::shared_ptr<Source> inner, std::shared_ptr<const std::atomic<double>> share, Millis max_age)
      : inner_(std::move(inner)), share_(std::move(share)), max_age_(max_age) {}

  // Drops the next frame that the share would pass. Thread-safe.
  void skip_next() { skips_next_ = true; }

  Poll poll(const CancelToken& stop) override { return thin(inner_->poll(stop)); }
  Poll poll_waiting(const CancelToken& stop) override { return thin(inner_->poll_waiting(stop)); }

 private:
  Poll thin(Poll polled) {
    if (!polled.frame) return polled;
    FrameInfo& frame = polled.frame->info;
    const double share = *share_;
    // Frames that the source has dropped itself count towards the part that is left out.
    credit_ = std::min(credit_, 1.0) + share * static_cast<double>(1 + frame.dropped);
    const bool is_due = share >= 1 || (credit_ >= 1 && std::chrono::steady_clock::now() - frame.arrived <= max_age_);
    if (is_due) credit_ = std::max(0.0, credit_ - 1);
    if (!is_due || skips_next_.exchange(false)) {
      skipped_ += 1 + frame.dropped;
      ++polled.dropped;
      polled.frame.reset();
      return polled;
    }
    frame.dropped += std::exchange(skipped_, 0);
    return polled;
  }

  const std::shared_ptr<Source> inner_;
  const std::shared_ptr<const std::atomic<double>> share_;
  const Millis max_age_;
  std::atomic<bool> skips_next_ = false;
  double credit_ = 0;          // frames that may pass
  std::uint64_t skipped_ = 0;  // since the last one that did
};

}  // namespace tideline
