// FeedLease: one stream's access to a feed of windows. An edited task has two streams for a while. Only the one that began to
// read last gets windows, and only after the other has finished its own, so that state and results stay in order. Thread-safe.
#pragma once

#include <memory>
#include <utility>
#include <vector>

#include "core/base/mutex.h"
#include "runtime/pipeline/stored_feed.h"

namespace tideline::streams {

class FeedLease final : public FrameFeed {
 public:
  struct Shared {
    std::shared_ptr<StoredFeed> feed;
    Mutex mutex;
    std::vector<const FeedLease*> readers TIDELINE_GUARDED_BY(mutex);  // in the order of their first wait()
  };

  explicit FeedLease(std::shared_ptr<Shared> shared) : shared_(std::move(shared)) {}
  ~FeedLease() override;

  // Call it when a window has been published or has failed.
  void finish_window();
  StoredFeed& feed() const { return *shared_->feed; }

  std::optional<FedFrame> wait(SteadyTime deadline, const CancelToken& cancel) override;
  FrameCounts counts() const override { return shared_->feed->counts(); }
  std::uint64_t take_dropped() override { return shared_->feed->take_dropped(); }
  bool counts_every_frame() const override { return shared_->feed->counts_every_frame(); }
  bool is_paced() const override { return shared_->feed->is_paced(); }

 private:
  bool begin_window();

  const std::shared_ptr<Shared> shared_;
  int in_flight_ = 0;  // with a wait() in progress; under shared_->mutex
};

}  // namespace tideline::streams
