#include "net/client/upload_window.h"

#include <algorithm>
#include <cmath>

#include "core/base/limits.h"

namespace tideline {
namespace {

// The queue that an upload may cause, as in LEDBAT (RFC 6817).
constexpr Millis kUploadQueueTarget{100};
// From this window on, TCP spreads a chunk over up to a round trip by its pacing or its congestion window. That time looks like a
// queue, and TCP only learns the link's rate if the chunks keep growing in spite of it.
constexpr double kWideWindowBytes = 16 << 10;
// Below this round trip, one chunk at a time leaves the link idle for under 5 % of the time.
constexpr Millis kOneLaneRoundTripMax = kUploadQueueTarget / 20;
// However full the link is, an upload sends one chunk in this many round trips, and pauses no longer than this.
constexpr double kYieldingRoundTripsMax = 4;
constexpr Millis kYieldingPauseMax{2000};
// Long, because a queue that stands for two periods passes for the route's own delay.
constexpr std::chrono::seconds kRoundTripPeriod{150};
// After such a pause the link may have another rate.
constexpr std::chrono::seconds kWindowLifetime{3};

}  // namespace

Millis UploadWindow::round_trip() const { return std::min(least_, least_before_); }

// With less than half a round trip, three lanes could not fill the link.
Millis UploadWindow::queue_target() const {
  return std::max(kUploadQueueTarget, round_trip() * (bytes_ < kWideWindowBytes ? 0.5 : 1.5));
}

std::size_t UploadWindow::lanes() const {
  if (round_trip() < kOneLaneRoundTripMax || round_trip() == Millis::max()) return 1;
  if (round_trip() > kUploadQueueTarget && bytes() >= kLanesMax * kChunkBytesMin) return kLanesMax;
  // Early, because with one lane a narrow link is idle for a round trip after each packet.
  return bytes_ >= 1.25 * kChunkBytesMin ? 2 : 1;
}

Bytes UploadWindow::chunk_bytes() const {
  return std::clamp<Bytes>(bytes() / lanes(), kChunkBytesMin, limits::kSegmentPieceBytes);
}

Millis UploadWindow::spacing() const {
  if (bytes_ < kChunkBytesMin) return std::min(took_ * (kChunkBytesMin / bytes_), took_ + kYieldingPauseMax);
  if (lanes() == 1) return Millis(0);
  // Chunks that start together also end together, and then the link is idle for a round trip.
  return 0.8 * std::min(took_, round_trip() + queue_target()) / static_cast<double>(lanes());
}

void UploadWindow::observe(Bytes in_flight, Millis took, SteadyTime now) {
  observed_at_ = now;
  took_ = took;
  least_ = std::min(least_, took);
  const Millis target = round_trip() + queue_target();
  // By Little's law, that many bytes would have taken the target's time. Without a queue the link is not full yet.
  const bool has_queue = took - round_trip() > queue_target() / 3;
  const double fitting = static_cast<double>(in_flight) * (has_queue ? std::min(2.0, target / took) : 2);
  bytes_ = std::clamp(took < target ? std::max(bytes_, fitting) : std::min(bytes_, fitting),
                      kChunkBytesMin / kYieldingRoundTripsMax, static_cast<double>(kLanesMax * limits::kSegmentPieceBytes));
}

bool UploadWindow::needs_drain(SteadyTime now) const { return now >= period_end_; }

void UploadWindow::resume(SteadyTime now) {
  if (needs_drain(now) || now - observed_at_ > kWindowLifetime) bytes_ = std::min<double>(bytes_, kChunkBytesMin);
  if (!needs_drain(now)) return;
  least_before_ = now < period_end_ + kRoundTripPeriod ? least_ : Millis::max();
  least_ = Millis::max();
  period_end_ = now + kRoundTripPeriod;
}

}  // namespace tideline
