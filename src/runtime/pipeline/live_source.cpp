#include "runtime/pipeline/live_source.h"

#include <algorithm>

namespace tideline {
namespace {

// How long one poll blocks at most.
constexpr std::chrono::milliseconds kLivePollMax{200};

}  // namespace

LiveSource::LiveSource(std::shared_ptr<FrameFeed> feed, SourceOptions options, SteadyTime begin)
    : feed_(std::move(feed)), options_(std::move(options)), begin_(begin), opens_(begin) {
  // What was dropped before anybody took frames is no loss of this source.
  (void)feed_->take_dropped();
}

Nanos LiveSource::period() const {
  // More would not fit a clock.
  constexpr double kPeriodMaxMs = 1e12;
  if (options_.rate_per_s <= 0) return Nanos(0);
  return std::chrono::duration_cast<Nanos>(Millis(std::min(kPeriodMaxMs, 1e3 / options_.rate_per_s)));
}

bool LiveSource::has_ended(SteadyTime now) const {
  return (options_.frames > 0 && number_ >= options_.frames) ||
         (options_.duration > Nanos(0) && std::max(now, opens_) >= begin_ + options_.duration);
}

Source::Poll LiveSource::poll(const CancelToken& stop) {
  SteadyTime now = std::chrono::steady_clock::now();
  if (has_ended(now)) return {.dropped = feed_->take_dropped()};
  if (!std::exchange(is_waiting_, true) && number_ > 0 && period() > Nanos(0) && now > opens_)
    missed_ = static_cast<std::uint64_t>((now - opens_) / period());
  if (now < opens_) return {.again = opens_};

  // A camera that keeps the rate has sent a newer frame by then.
  const auto held_until = [&] { return held_->arrived + period() + period() / 4; };
  SteadyTime until = now + kLivePollMax;
  if (held_) until = std::min(until, held_until());
  if (options_.duration > Nanos(0)) until = std::min(until, begin_ + options_.duration);
  // Read first: a feed that ends after this may still have a frame.
  const bool was_over = feed_->counts().ended;
  std::optional<FedFrame> frame = feed_->wait(until, stop);
  const bool is_over = was_over && !frame;
  if (frame) {
    replaced_ += frame->replaced + (held_ ? 1 : 0);
    held_ = std::move(frame);
  }
  now = std::chrono::steady_clock::now();
  Poll poll{.again = now, .dropped = feed_->take_dropped()};
  if (held_ && (held_->kind != FedFrame::Kind::kReplaceable || held_->arrived >= opens_ || now >= held_until() || is_over)) {
    poll.frame = release(now);
    poll.dropped += poll.frame->info.dropped;
  }
  if (is_over || has_ended(now)) poll.again.reset();
  return poll;
}

SourceFrame LiveSource::release(SteadyTime now) {
  FedFrame frame = std::move(*held_);
  held_.reset();
  const bool is_throttled = frame.kind == FedFrame::Kind::kThrottled;
  const SteadyTime arrived = std::max(frame.arrived, is_throttled ? opens_ : begin_);
  // Such a frame arrives when the rate admits it, for its time as for its latency.
  if (is_throttled) frame.taken_ms += std::chrono::duration_cast<std::chrono::milliseconds>(arrived - frame.arrived).count();
  const Nanos gap = options_.gap ? options_.gap() : period();
  // The tolerance for an early frame is granted once; a throttled writer needs none.
  opens_ = number_ == 0 ? now + (is_throttled ? gap : gap / 2) : std::max(opens_ + gap, now - period() / 2);
  // Frames that the rate leaves out are not dropped.
  const std::uint64_t dropped = std::min(std::exchange(replaced_, 0), std::exchange(missed_, 0));
  is_waiting_ = false;
  number_ += dropped;
  return {share_inputs(std::move(frame.values)),
          {.number = number_++,
           .arrived = arrived,
           .taken_ms = frame.taken_ms,
           .dropped = dropped,
           .is_video = frame.kind == FedFrame::Kind::kVideo}};
}

}  // namespace tideline
