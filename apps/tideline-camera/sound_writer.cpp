#include "sound_writer.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include <fmt/format.h>

#include "core/platform/wall_time.h"
#include "runtime/camera/sound_block.h"

namespace tideline::camera {
namespace {

// A live source may be this much faster than our clock. Only a download or a virtual device reaches the limit.
constexpr double kLiveSpeedMax = 1.02;
// Servers start a stream with what they have buffered. Held back, that would delay all later sound; the parent's queue takes it.
constexpr double kStreamLeadSeconds = 25;
constexpr double kDownloadLeadSeconds = 2;
// Capture times follow the samples until they are this far behind our clock.
constexpr double kCaptureLagMsMax = 1000;
// A larger step of the timestamps says nothing about the sound.
constexpr double kLostSecondsMax = 3600;

}  // namespace

void SoundWriter::mark_gap(double seconds) {
  follows_gap_ = true;
  lost_seconds_ = std::min(lost_seconds_ + seconds, kLostSecondsMax);
}

std::string SoundWriter::refusal(std::size_t channels) const {
  if (mix_.accepts(channels)) return {};
  if (channels == 0) return "the sound has no channels";
  return fmt::format("the sound has {} channel{}, and model.yaml has `channel: {}`", channels, channels == 1 ? "" : "s",
                     session_.settings().channel);
}

void SoundWriter::set_backlog(double seconds) {
  if (!is_download_ && session_.kind() != AddressKind::kFile) backlog_seconds_ = std::clamp(seconds, 0.0, kStreamLeadSeconds);
}

void SoundWriter::finish() {
  mix_.end_span();
  note_cancellation();
}

void SoundWriter::note_cancellation() {
  if (mix_.cancels() && !std::exchange(has_noted_cancellation_, true)) session_.teller().note(kChannelsCancel);
}

void SoundWriter::send(std::span<const float> samples, std::uint32_t rate_hz) {
  note_cancellation();
  if (std::exchange(rate_hz_, rate_hz) != rate_hz) follows_gap_ = true;
  while (!samples.empty()) {
    const std::span<const float> part = samples.first(std::min(samples.size(), kSoundBlockSamplesMax));
    samples = samples.subspan(part.size());
    const double seconds = static_cast<double>(part.size()) / rate_hz;
    keep_pace(seconds);
    SoundBlock block{.rate_hz = rate_hz, .samples = {part.begin(), part.end()}};
    std::ranges::replace_if(
        block.samples, [](float sample) { return !std::isfinite(sample); }, 0.0F);
    block.taken_ms = capture_time(seconds);
    block.follows_gap = std::exchange(follows_gap_, false);
    block.lost_ms = static_cast<std::uint32_t>(std::lround(1e3 * std::exchange(lost_seconds_, 0)));
    session_.teller().sound(sound_bytes(block), block.taken_ms);
    session_.delivered();
  }
}

void SoundWriter::keep_pace(double seconds) {
  const bool is_file = session_.kind() == AddressKind::kFile;
  if (is_file && !session_.settings().real_time) return;
  const bool is_local = is_file || session_.kind() == AddressKind::kAlsa;
  const bool is_stream = !is_local && !is_download_;
  // A stream has been sending since it was opened, however long its format took to detect.
  if (!began_) began_ = is_stream ? session_.started() : std::chrono::steady_clock::now();
  const double lead = is_local ? 0 : is_stream ? kStreamLeadSeconds : kDownloadLeadSeconds;
  const std::chrono::duration<double> due(written_seconds_ / (is_file ? 1 : kLiveSpeedMax) - lead);
  session_.sleep_until(*began_ + std::chrono::duration_cast<SteadyTime::duration>(due));
  written_seconds_ += seconds;
}

std::int64_t SoundWriter::capture_time(double seconds) {
  const double latest_ms = static_cast<double>(wall_ms()) - 1e3 * (seconds + backlog_seconds_);
  double taken_ms = next_ms_ ? *next_ms_ + 1e3 * lost_seconds_ : latest_ms;
  // The times of a file are its start plus the position in it, however fast it is read.
  if (session_.kind() != AddressKind::kFile && (taken_ms > latest_ms || latest_ms - taken_ms > kCaptureLagMsMax))
    taken_ms = latest_ms;
  next_ms_ = taken_ms + 1e3 * seconds;
  return std::max<std::int64_t>(0, std::llround(taken_ms));
}

}  // namespace tideline::camera
