#include "microphone.h"

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

// One of its functions is declared outside its own extern "C".
extern "C" {
#include <alsa/asoundlib.h>
}
#include <fmt/format.h>

#include "runtime/camera/sound_block.h"
#include "sound_writer.h"

namespace tideline::camera {
namespace {

// Nearly every device has it. The parent resamples for each model, better than ALSA's default converter does.
constexpr unsigned kCaptureRateHz = 48'000;
constexpr unsigned kCapturePeriodUs = 20'000;
// The longest stall of this process that loses nothing.
constexpr unsigned kCaptureBufferUs = 1'000'000;
constexpr int kCaptureWaitMs = 200;

struct FreeAlsa {
  void operator()(snd_pcm_t* device) const { snd_pcm_close(device); }
  void operator()(snd_pcm_hw_params_t* parameters) const { snd_pcm_hw_params_free(parameters); }
};

struct CaptureFormat {
  bool is_wide = false;  // 32 bits a sample, otherwise 16
  unsigned channels = 1;
  unsigned rate_hz = kCaptureRateHz;
};

End capture_failure(int error) {
  switch (-error) {
    case ENOENT:
    case ENODEV:
    case ENXIO: return {"no such sound device, or it was unplugged: `arecord -L` lists the devices"};
    case EACCES:
    case EPERM: return {"permission denied: add the user to the group `audio`"};
    case EBUSY: return {"the device is in use by another program: share it as alsa:dsnoop:CARD"};
    case EINVAL: return {"the device cannot record 16-bit or 32-bit samples: try alsa:plughw:CARD"};
    default: return {fmt::format("the sound device fails ({})", snd_strerror(error))};
  }
}

// Returns an ALSA error.
int configure_capture(snd_pcm_t* device, CaptureFormat& format) {
  snd_pcm_hw_params_t* made = nullptr;
  if (const int error = snd_pcm_hw_params_malloc(&made); error < 0) return error;
  const std::unique_ptr<snd_pcm_hw_params_t, FreeAlsa> owner(made);
  if (const int error = snd_pcm_hw_params_any(device, made); error < 0) return error;
  if (const int error = snd_pcm_hw_params_set_access(device, made, SND_PCM_ACCESS_RW_INTERLEAVED); error < 0) return error;
  format.is_wide = snd_pcm_hw_params_test_format(device, made, SND_PCM_FORMAT_S32) >= 0;
  if (const int error = snd_pcm_hw_params_set_format(device, made, format.is_wide ? SND_PCM_FORMAT_S32 : SND_PCM_FORMAT_S16);
      error < 0)
    return error;
  (void)snd_pcm_hw_params_set_rate_resample(device, made, 0);
  if (const int error = snd_pcm_hw_params_set_channels_near(device, made, &format.channels); error < 0) return error;
  if (const int error = snd_pcm_hw_params_set_rate_near(device, made, &format.rate_hz, nullptr); error < 0) return error;
  if (format.channels > kSoundChannelsMax || format.rate_hz < kSourceRateMin || format.rate_hz > kSourceRateMax) return -ERANGE;
  // The device's own sizes work too.
  unsigned period_us = kCapturePeriodUs, buffer_us = kCaptureBufferUs;
  (void)snd_pcm_hw_params_set_period_time_near(device, made, &period_us, nullptr);
  (void)snd_pcm_hw_params_set_buffer_time_near(device, made, &buffer_us, nullptr);
  return snd_pcm_hw_params(device, made);
}

template <typename Sample>
End capture(Session& session, snd_pcm_t* device, const CaptureFormat& format, double full_scale) {
  const std::size_t period = std::uint64_t{format.rate_hz} * kCapturePeriodUs / 1'000'000;
  std::vector<Sample> interleaved(period * format.channels);
  SoundWriter writer(session);
  if (std::string why = writer.refusal(format.channels); !why.empty()) return {std::move(why)};
  if (const int error = snd_pcm_start(device); error < 0) return capture_failure(error);
  while (!session.has_timed_out()) {
    const snd_pcm_sframes_t got = snd_pcm_readi(device, interleaved.data(), period);
    if (got == 0 || got == -EAGAIN || got == -EINTR) {
      (void)snd_pcm_wait(device, kCaptureWaitMs);
    } else if (got == -EPIPE || got == -ESTRPIPE) {
      // An overrun, or the machine was suspended.
      writer.mark_gap(0);
      int error = snd_pcm_prepare(device);
      if (error >= 0) error = snd_pcm_start(device);
      if (error < 0) return capture_failure(error);
    } else if (got < 0) {
      return capture_failure(static_cast<int>(got));
    } else {
      writer.write(static_cast<std::size_t>(got), format.channels, format.rate_hz,
                   [&](std::size_t i, std::size_t c) { return interleaved[i * format.channels + c] / full_scale; });
    }
  }
  return {"the sound device delivers no samples", End::Kind::kTimedOut};
}

}  // namespace

End read_microphone(Session& session) {
  // The library would print to the standard error that this process shares with its parent.
  snd_lib_error_set_local([](const char*, int, const char*, int, const char*, va_list) {});
  const std::string name = session.settings().address.substr(kAlsaPrefix.size());
  snd_pcm_t* opened = nullptr;
  if (const int error = snd_pcm_open(&opened, name.c_str(), SND_PCM_STREAM_CAPTURE, SND_PCM_NONBLOCK); error < 0)
    return capture_failure(error == -EINVAL ? -ENOENT : error);
  const std::unique_ptr<snd_pcm_t, FreeAlsa> device(opened);
  CaptureFormat format{.channels = std::max(session.settings().channel, 1U)};
  if (const int error = configure_capture(opened, format); error < 0) return capture_failure(error);
  return format.is_wide ? capture<std::int32_t>(session, opened, format, 0x1p31)
                        : capture<std::int16_t>(session, opened, format, 0x1p15);
}

}  // namespace tideline::camera
