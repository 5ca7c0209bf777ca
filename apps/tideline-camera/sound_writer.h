// SoundWriter: mixes decoded samples to one channel, and sends them to the parent process in blocks, with their times and gaps.
// Only a backlog passes faster than real time. One for each session. Not thread-safe.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "models/signal/channel_mix.h"
#include "session.h"

namespace tideline::camera {

class SoundWriter {
 public:
  // `is_download`: the source has all of its sound at once, and is played in real time.
  explicit SoundWriter(Session& session, bool is_download = false)
      : session_(session), is_download_(is_download), mix_(session.settings().channel) {}

  // Why sound with so many channels cannot be written; empty: it can.
  std::string refusal(std::size_t channels) const;
  // `sample(i, c)` is sample i of channel c; full scale is 1. REQUIRES: no refusal(), and a rate within the limits of
  // runtime/camera/sound_block.h.
  template <typename Sample>
  void write(std::size_t count, std::size_t channels, std::uint32_t rate_hz, const Sample& sample) {
    mono_.resize(count);
    for (std::size_t i = 0; i < count; ++i)
      mono_[i] = static_cast<float>(mix_.mix(channels, [&](std::size_t c) { return sample(i, c); }));
    send(mono_, rate_hz);
  }
  // So much sound has already arrived behind the next samples, which are therefore that much older.
  void set_backlog(double seconds);
  // No more samples follow.
  void finish();
  // Sound is missing before the next samples. `seconds` 0: the parent estimates how much.
  void mark_gap(double seconds);

 private:
  void send(std::span<const float> samples, std::uint32_t rate_hz);
  void note_cancellation();
  void keep_pace(double seconds);
  std::int64_t capture_time(double seconds);

  Session& session_;
  const bool is_download_;
  ChannelMix mix_;
  std::vector<float> mono_;
  bool has_noted_cancellation_ = false;
  std::uint32_t rate_hz_ = 0;
  bool follows_gap_ = true;
  double lost_seconds_ = 0;
  double backlog_seconds_ = 0;
  double written_seconds_ = 0;
  std::optional<SteadyTime> began_;
  std::optional<double> next_ms_;  // the capture time of the next sample, if it continues the previous one
};

}  // namespace tideline::camera
