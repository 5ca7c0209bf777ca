#include "runtime/pipeline/retrying_feed.h"

#include <algorithm>

#include "core/base/guard.h"
#include "core/tensor/lists.h"

namespace tideline {
namespace {

// A route that refuses at once must not be called in a tight loop.
constexpr std::chrono::milliseconds kRecordingRetryDelay{250};

}  // namespace

class RetryingFeed::Ticket final : public FrameTicket {
 public:
  Ticket(std::weak_ptr<RetryingFeed> feed, std::uint64_t number) : feed_(std::move(feed)), number_(number) {}
  ~Ticket() override {
    guarded("returning a frame", [&] { (void)settle(false); });
  }
  Ticket(const Ticket&) = delete;
  Ticket& operator=(const Ticket&) = delete;

  bool claim() override { return settle(true); }
  void answered(std::uint64_t /*mark*/) override {}
  void retry() override { (void)settle(false); }

 private:
  bool settle(bool has_outcome) {
    const std::shared_ptr<RetryingFeed> feed = std::exchange(feed_, {}).lock();
    return !feed || feed->settle(number_, has_outcome);
  }

  std::weak_ptr<RetryingFeed> feed_;
  const std::uint64_t number_;
};

bool RetryingFeed::settle(std::uint64_t number, bool has_outcome) {
  const MutexLock lock(mutex_);
  if (has_outcome && (returned_.empty() || number < *returned_.begin())) {
    kept_.erase(number);
    return true;
  }
  returned_.insert(number);
  if (!retry_at_) retry_at_ = std::chrono::steady_clock::now() + kRecordingRetryDelay;
  return false;
}

FedFrame RetryingFeed::issue(std::uint64_t number) {
  const FedFrame& kept = kept_.at(number);
  FedFrame frame{.values = copies_of(kept.values),
                 .taken_ms = kept.taken_ms,
                 .arrived = std::chrono::steady_clock::now(),
                 .kind = kept.kind,
                 .snapshot = kept.snapshot,
                 .scaled_value = kept.scaled_value,
                 .has_own_time = kept.has_own_time,
                 .position_ms = kept.position_ms,
                 .ticket = std::make_shared<Ticket>(weak_from_this(), number)};
  returned_.erase(number);
  return frame;
}

std::optional<FedFrame> RetryingFeed::wait(SteadyTime deadline, const CancelToken& cancel) {
  MutexLock lock(mutex_);
  if (returned_.empty()) {
    ++readers_;
    lock.unlock();
    std::optional<FedFrame> frame;
    guarded("reading a recording", [&] { frame = recording_->wait(deadline, cancel); });
    lock.lock();
    --readers_;
    if (frame) {
      kept_.emplace(++last_number_, std::move(*frame));
      returned_.insert(last_number_);
    }
  }
  const SteadyTime now = std::chrono::steady_clock::now();
  if (retry_at_ && now >= *retry_at_ && returned_.size() == kept_.size()) retry_at_.reset();
  if (!retry_at_ && !returned_.empty()) return issue(*returned_.begin());
  if (kept_.empty()) return std::nullopt;
  lock.unlock();
  (void)cancel.wait_for(std::clamp<Nanos>(deadline - now, Nanos(0), kRecordingRetryDelay));
  return std::nullopt;
}

FrameCounts RetryingFeed::counts() const {
  FrameCounts counts = recording_->counts();
  const MutexLock lock(mutex_);
  counts.ended = counts.ended && kept_.empty() && readers_ == 0;
  return counts;
}

}  // namespace tideline
