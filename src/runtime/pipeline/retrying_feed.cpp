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

void RetryingFeed::replace(std::shared_ptr<FrameFeed> recording) {
  const MutexLock lock(mutex_);
  recording_.swap(recording);
}

std::shared_ptr<FrameFeed> RetryingFeed::recording() const {
  const MutexLock lock(mutex_);
  return recording_;
}

bool RetryingFeed::settle(std::uint64_t number, bool has_outcome) {
  const MutexLock lock(mutex_);
  settled_.notify_all();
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
  const auto watch = cancel.watch([this] {
    const MutexLock lock(mutex_);
    settled_.notify_all();
  });
  MutexLock lock(mutex_);
  if (returned_.empty()) {
    ++readers_;
    lock.unlock();
    std::optional<FedFrame> frame;
    guarded("reading a recording", [&] { frame = recording()->wait(deadline, cancel); });
    lock.lock();
    --readers_;
    if (frame && frame->kind == FedFrame::Kind::kVideo) return frame;
    if (frame) {
      kept_.emplace(++last_number_, std::move(*frame));
      returned_.insert(last_number_);
    }
  }
  while (!kept_.empty()) {
    const SteadyTime now = std::chrono::steady_clock::now();
    const bool is_any_in_flight = returned_.size() < kept_.size();
    if (retry_at_ && now >= *retry_at_ && !is_any_in_flight) retry_at_.reset();
    if (!retry_at_ && !returned_.empty() && !(is_serial_ && is_any_in_flight)) return issue(*returned_.begin());
    if (now >= deadline || cancel.cancelled()) break;
    (void)settled_.wait_until(lock, std::min(deadline, retry_at_ && *retry_at_ > now ? *retry_at_ : now + kRecordingRetryDelay));
    // The recording may have a frame by now.
    if (returned_.empty()) break;
  }
  return std::nullopt;
}

FrameCounts RetryingFeed::counts() const {
  FrameCounts counts = recording()->counts();
  const MutexLock lock(mutex_);
  counts.ended = counts.ended && kept_.empty() && readers_ == 0;
  return counts;
}

}  // namespace tideline
