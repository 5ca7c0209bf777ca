#include "runtime/sound/sound_input.h"

#include <algorithm>
#include <filesystem>
#include <optional>
#include <system_error>
#include <utility>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/limits.h"
#include "core/endpoints/camera_limits.h"
#include "core/platform/files.h"
#include "models/load/inputs.h"
#include "models/model/model_config.h"
#include "models/signal/wav.h"
#include "runtime/camera/first_frame.h"
#include "runtime/sound/shared_sound.h"
#include "runtime/sound/sound_feed.h"

namespace tideline {
namespace {

class SoundInput final : public LiveInput {
 public:
  explicit SoundInput(camera::CameraSettings source) : source_(std::move(source)) {}

  std::string first() const override { return {}; }

  Result<std::shared_ptr<FrameFeed>> start(const LoadedModel& loaded, const LiveInputOptions& options) const override {
    if (!takes_sound(loaded.chain))
      return Error{ErrorCode::kInvalidArgument, "--input is sound: model.yaml needs `input: {type: sound, ...}`"};
    const double needed_hz = window_rate_hz(*loaded.chain.signal);
    const bool waits_for_reader = is_recording(source_.address) && options.drop == DropRule::kNone;
    if (!waits_for_reader && options.rate_hz > 0 && options.rate_hz < needed_hz * (1 - limits::kWindowRateSlack))
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("the model takes {:.6g} windows of sound a second, and --rate is lower: leave it out, or set a "
                               "longer `hop` in model.yaml",
                               needed_hz)};
    TIDELINE_TRY(std::shared_ptr<FrameFeed> feed, SoundFeeds().open(input_template(loaded), source_, options.drop));
    return feed;
  }

 private:
  const camera::CameraSettings source_;
};

std::optional<SignalSection> sound_section(const std::string& config) {
  std::error_code ignored;
  if (config == "-" || !std::filesystem::is_regular_file(config, ignored)) return std::nullopt;
  const auto text = read_file(config, limits::kYamlFileBytesMax);
  if (!text) return std::nullopt;
  const auto parsed = parse_model_config(*text, config);
  return parsed && parsed->signal && parsed->signal->is_sound() ? parsed->signal : std::nullopt;
}

// A damaged WAV file counts as one, and is reported when it is read.
bool is_clip(const std::string& path, const SignalSection& section) {
  // Ten seconds of 8 float channels at 192 kHz.
  constexpr Bytes kClipBytesMax = 64 << 20;
  const auto bytes = read_file(path, kClipBytesMax);
  if (!bytes) return false;
  const std::span<const std::byte> file = std::as_bytes(std::span(*bytes));
  if (!is_wav(file)) return lower_case(path).ends_with(".wav");
  const auto clip = decode_wav(file, section.channel);
  if (!clip) return clip.error().code == ErrorCode::kCorrupt;
  // The reader of recordings has the note on that.
  if (clip->channels_cancel) return false;
  return clip->samples.size() * std::uint64_t{section.sound_rate()} / clip->rate <= section.samples() + 1ULL;
}

}  // namespace

bool reads_sound(const std::string& address, const std::string& config) {
  return camera::is_sound_only(address) || sound_section(config);
}

bool is_folder_of_recordings(const std::string& input, const std::string& config) {
  if (!is_folder(input)) return false;
  const std::optional<SignalSection> section = sound_section(config);
  if (!section || section->crop != ClipCrop::kRefuse) return false;
  const auto found = list_recordings(input);
  return found &&
         !std::ranges::all_of(found->names, [&](const std::string& name) { return is_clip(input + "/" + name, *section); });
}

Result<std::unique_ptr<LiveInput>> open_sound_input(camera::CameraSettings source, const Control& control) {
  source.rate_hz = 0;
  if (!is_folder(source.address)) TIDELINE_CHECK_OK(camera::await_sound(source, control));
  return std::unique_ptr<LiveInput>(std::make_unique<SoundInput>(std::move(source)));
}

}  // namespace tideline
