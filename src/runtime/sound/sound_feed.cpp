#include "runtime/sound/sound_feed.h"

#include <algorithm>
#include <cmath>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "core/series/windower.h"
#include "models/signal/resampler.h"
#include "models/signal/wav.h"
#include "runtime/sound/shared_sound.h"

namespace tideline {
namespace {

QueueFeedOptions sound_queue(const InputTemplate& model, const SharedSound& sound, DropRule drop) {
  // Enough to keep a pipeline busy, since nothing is gained by reading further ahead.
  constexpr std::size_t kReadAheadWindows = 64;
  if (!sound.settings().real_time) return {.waiting_max = kReadAheadWindows, .can_block = true, .is_paced = true};
  return {.drop = drop, .waiting_max = backlog_for(window_rate_hz(*model.signal))};
}

StoredFeed::Definition sound_definition(const SignalSection& signal, const SharedSound& sound) {
  if (sound.settings().real_time) return {.steady_rate_hz = is_recording(sound.settings().address) ? 0 : window_rate_hz(signal)};
  return {.keeps = StoredFeed::Keeps::kPosition,
          .window_key = fmt::format("sound {} {} {} {}", signal.rate, signal.length, signal.hop, signal.channel)};
}

class SoundFeed final : public StoredFeed, private camera::SoundListener {
 public:
  SoundFeed(const InputTemplate& model, std::shared_ptr<SharedSound> sound, DropRule drop)
      : StoredFeed(sound_queue(model, *sound, drop), sound_definition(*model.signal, *sound)),
        model_(owning(model)),
        section_(*model_.signal),
        sound_(std::move(sound)),
        windower_({.length = section_.length, .hop = section_.hop, .context = section_.context}) {}
  ~SoundFeed() override {
    closed().cancel();
    sound_->unsubscribe(*this);
  }
  SoundFeed(const SoundFeed&) = delete;
  SoundFeed& operator=(const SoundFeed&) = delete;

  bool stand_in_for(const StoredFeed& next) override {
    const auto* const other = dynamic_cast<const SoundFeed*>(&next);
    const auto source = [](const SoundFeed& feed) {
      const camera::CameraSettings& settings = feed.sound_->settings();
      return std::tie(settings.address, settings.timeout, settings.real_time);
    };
    if (other == nullptr || source(*other) != source(*this) || !makes_same_requests(model_, other->model_)) return false;
    take_options_of(next);
    return true;
  }

  // The source's health replaces the queue's: a window may be longer than any timeout.
  FrameCounts counts() const override {
    FrameCounts counts = StoredFeed::counts();
    camera::CameraState state = sound_->state();
    const std::lock_guard lock(loss_mutex_);
    counts.read += state.bad;
    counts.bad += state.bad;
    if (!is_open()) return counts;
    counts.away_since = state.away_since > 0 ? state.away_since : unusable_since_ms_;
    counts.is_away = counts.away_since > 0;
    counts.why = state.trouble.empty() ? problem_ : state.trouble;
    return counts;
  }

 private:
  void start() override {
    if (definition().keeps == Keeps::kPosition) resume_file(sound_->listing());
    sound_->subscribe(*this);
  }

  void take(const camera::SoundBlock& block) override {
    if (block.follows_gap || block.rate_hz != source_rate_hz_) restart(block);
    is_wide_ = is_wide_ || !fits_16_bits(block.samples);
    if (file_.empty())  // each block corrects the times of the windows, so that they follow the source's clock
      origin_ms_ = static_cast<double>(block.taken_ms) - source_ms();
    else if (origin_ms_ == 0)
      origin_ms_ = static_cast<double>(block.taken_ms);
    source_samples_ += block.samples.size();
    if (resampler_) cut(resampler_->process(block.samples, resampled_));
  }

  // The times of a folder's files follow each other, however fast they are read.
  void begin_file(const std::string& name) override {
    flush();
    origin_ms_ += source_ms();
    file_ = name;
    position_ms_ = 0;
    source_rate_hz_ = 0;
    source_samples_ = 0;
    is_wide_ = false;
  }

  void end() override {
    flush();
    QueueFeed::end();
  }

  void flush() {
    if (resampler_) cut(resampler_->drain(resampled_));
    resampler_.reset();
    windower_.flush(emit_);
  }

  // Of the sound since the last gap.
  double source_ms() const { return source_rate_hz_ == 0 ? 0 : 1e3 * static_cast<double>(source_samples_) / source_rate_hz_; }

  void restart(const camera::SoundBlock& next) {
    if (resampler_) {
      cut(resampler_->flush(resampled_));
      count_loss(1e3 * static_cast<double>(windower_.restart()) / section_.rate + next.lost_ms);
    }
    if (source_rate_hz_ != 0) {
      position_ms_ += source_ms() + next.lost_ms;
      origin_ms_ += source_ms() + next.lost_ms;
    }
    source_rate_hz_ = next.rate_hz;
    source_samples_ = 0;
    resampler_.reset();
    auto made = Resampler::create(next.rate_hz, section_.sound_rate());
    if (made)
      resampler_ = std::move(*made);
    else
      reject(made.error());
    const std::lock_guard lock(loss_mutex_);
    unusable_since_ms_ = resampler_ ? 0 : next.taken_ms;
  }

  void cut(const Status& resampled) {
    if (!resampled) reject(resampled.error());
    if (!is_wide_) round_to_16_bits(resampled_);
    windower_.add(resampled_, emit_);
    resampled_.clear();
  }

  void emit(const series::SampleWindow& window) {
    auto inputs = model_.with_window(window.values);
    if (!inputs) return reject(inputs.error());
    const double start_ms = 1e3 * static_cast<double>(window.start) / section_.rate;
    (void)push({.values = std::move(*inputs),
                .taken_ms = std::llround(origin_ms_ + start_ms),
                .sequence = window.sequence,
                .follows_gap = window.follows_gap,
                .file = file_,
                .position_ms = file_.empty() ? std::nullopt : std::optional(position_ms_ + start_ms)},
               closed());
  }

  void reject(const Error& error) {
    push_bad(error.message);
    const std::lock_guard lock(loss_mutex_);
    problem_ = error.message;
  }

  void count_loss(double ms) {
    count_lost(static_cast<std::uint64_t>(std::max(1.0, std::round(ms / 1e3 * window_rate_hz(section_)))));
    const std::lock_guard lock(loss_mutex_);
    lost_ms_ += ms;
    ++gaps_;
    problem_ = fmt::format("{} of sound lost in {} gap{}", format_millis(Millis(lost_ms_)), gaps_, gaps_ == 1 ? "" : "s");
  }

  const InputTemplate model_;
  const SignalSection& section_;
  const std::shared_ptr<SharedSound> sound_;
  // Of the camera's thread:
  series::Windower windower_;
  const series::Windower::Emit emit_ = [this](const series::SampleWindow& window) { emit(window); };
  std::optional<Resampler> resampler_;
  std::vector<float> resampled_;
  std::uint32_t source_rate_hz_ = 0;
  std::uint64_t source_samples_ = 0;  // since the last gap
  double origin_ms_ = 0;              // when the first of them was taken
  std::string file_;                  // empty: a live source
  double position_ms_ = 0;            // of the first of them, in the file
  bool is_wide_ = false;              // the source has more than 16 bits
  mutable std::mutex loss_mutex_;
  // Guarded by loss_mutex_:
  std::uint64_t gaps_ = 0;
  double lost_ms_ = 0;
  std::int64_t unusable_since_ms_ = 0;  // of sound that cannot be resampled; 0: it can
  std::string problem_;
};

}  // namespace

Result<std::shared_ptr<StoredFeed>> SoundFeeds::open(const InputTemplate& model, camera::CameraSettings source, DropRule drop) {
  const bool is_file = is_recording(source.address);
  source.sound = true;
  source.rate_hz = 0;
  source.channel = model.signal->channel;
  source.real_time = !is_file || drop != DropRule::kNone;
  std::erase_if(live_, [](const auto& entry) { return entry.second.expired(); });
  const std::string key = fmt::format("{} {}", source.channel, source.address);
  const auto known = live_.find(key);
  std::shared_ptr<SharedSound> sound = known == live_.end() ? nullptr : known->second.lock();
  // A connection keeps its timeout; feeds that exist keep their connection.
  if (!sound || sound->settings().timeout != source.timeout || !source.hwaccel.empty()) {
    TIDELINE_TRY(sound, SharedSound::open(source));
    if (!is_file) live_[key] = sound;
  }
  return std::shared_ptr<StoredFeed>(std::make_shared<SoundFeed>(model, std::move(sound), drop));
}

}  // namespace tideline
