#include "runtime/pipeline/live_source.h"

#include <algorithm>
#include <span>
#include <string_view>

#include "models/gates/picture_look.h"
#include "runtime/camera/frame_scale.h"

namespace tideline {
namespace {

// One poll blocks for a camera's period, within these bounds.
constexpr std::chrono::milliseconds kLivePollMin{200}, kLivePollMax{2000};
// A reader that has stalled delivers its backlog within this time.
constexpr std::chrono::seconds kBacklogTime{1};

}  // namespace

LiveSource::LiveSource(std::shared_ptr<FrameFeed> feed, SourceOptions options, SteadyTime begin,
                       std::function<bool()> takes_pixels)
    : feed_(std::move(feed)), options_(std::move(options)), begin_(begin), takes_pixels_(std::move(takes_pixels)), opens_(begin) {
  // What was dropped before anybody took frames is no loss of this source. A queue's frames all count, also those that
  // arrived while its task was down.
  if (!feed_->counts_every_frame()) (void)feed_->take_dropped();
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
  return poll_for(feed_->counts_every_frame() ? kLivePollMin : std::clamp<Nanos>(period(), kLivePollMin, kLivePollMax), stop);
}

Source::Poll LiveSource::poll_for(Nanos timeout, const CancelToken& stop) {
  SteadyTime now = std::chrono::steady_clock::now();
  if (has_ended(now)) return {.dropped = feed_->take_dropped()};
  if (!std::exchange(is_waiting_, true) && number_ > 0 && period() > Nanos(0) && now > opens_)
    missed_ = static_cast<std::uint64_t>((now - opens_) / period());
  if (now < opens_) return {.again = opens_};
  if (is_throttled_ && options_.must_wait && options_.must_wait()) return {.again = now + kHeldSourcePeriod};

  // A camera that keeps the rate has sent a newer frame by then.
  const auto held_until = [&] { return held_->arrived + period() + period() / 4; };
  SteadyTime until = now + timeout;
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
    // Without a rate every frame was due. These take no number, so that a limit on the frames is one on the requests.
    if (period() == Nanos(0)) poll.dropped += replaced_;
    poll.frame = release(now);
    poll.dropped += poll.frame->info.dropped;
  }
  if (is_over || has_ended(now)) poll.again.reset();
  return poll;
}

std::uint64_t LiveSource::count_dropped(SteadyTime now, SteadyTime arrived) {
  const std::uint64_t replaced = std::exchange(replaced_, 0);
  const std::uint64_t missed = std::exchange(missed_, 0);
  const bool is_late = number_ > 0 && period() > Nanos(0) && arrived > opens_;
  const std::uint64_t passed = is_late ? static_cast<std::uint64_t>((arrived - opens_) / period()) : 0;
  // One slot may pass because the camera has its own clock.
  if (passed > missed + 1) {
    if (opens_ > empty_until_) empty_ = 0;
    empty_ += passed - missed - 1;
    empty_until_ = now + kBacklogTime + period();
  }
  if (now > empty_until_) empty_ = 0;
  // Frames that the rate leaves out are not dropped.
  const std::uint64_t dropped = std::min(replaced, missed + empty_);
  empty_ -= dropped - std::min(dropped, missed);
  return dropped;
}

Result<SharedInputs> LiveSource::inputs_of(FedFrame& frame) const {
  if (frame.snapshot && !(takes_pixels_ && takes_pixels_())) {
    Tensor& image = frame.values[frame.scaled_value];
    const std::string_view png(reinterpret_cast<const char*>(image.data.data()), image.data.size());
    TIDELINE_TRY(const std::string jpeg, camera::jpeg_of_scaled(png, *frame.snapshot));
    image.data = Buffer::copy_of(std::as_bytes(std::span(jpeg)));
    image.spec.shape = {static_cast<std::int64_t>(jpeg.size())};
  }
  return share_inputs(std::move(frame.values));
}

SourceFrame LiveSource::release(SteadyTime now) {
  FedFrame frame = std::move(*held_);
  held_.reset();
  const bool is_throttled = is_throttled_ = frame.kind == FedFrame::Kind::kThrottled;
  // A task's queue has waited for this source too.
  const SteadyTime arrived = std::max(frame.arrived, is_throttled ? opens_ : frame.ticket ? frame.arrived : begin_);
  // Such a frame arrives when the rate admits it, for its time as for its latency.
  if (is_throttled && !frame.has_own_time)
    frame.taken_ms += std::chrono::duration_cast<std::chrono::milliseconds>(arrived - frame.arrived).count();
  const std::uint64_t dropped = count_dropped(now, arrived);
  const Nanos gap = options_.gap ? options_.gap() : period();
  // The tolerance for an early frame is granted once; a throttled writer needs none.
  opens_ = number_ == 0 ? now + (is_throttled ? gap : gap / 2) : std::max(opens_ + gap, now - period() / 2);
  is_waiting_ = false;
  number_ += dropped;
  return {inputs_of(frame),
          {.number = number_++,
           .arrived = arrived,
           .taken_ms = frame.taken_ms,
           .dropped = dropped,
           .is_video = frame.kind == FedFrame::Kind::kVideo,
           .geometry = frame.snapshot ? picture_geometry(std::as_bytes(std::span(*frame.snapshot))) : 0,
           .snapshot = frame.snapshot,
           .source = std::move(frame.source),
           .sequence = frame.sequence,
           .follows_gap = frame.follows_gap,
           .is_time_estimated = frame.is_time_estimated,
           .file = std::move(frame.file),
           .position_ms = frame.position_ms,
           .id = std::move(frame.id),
           .video = std::move(frame.video)},
          std::move(frame.ticket)};
}

}  // namespace tideline
