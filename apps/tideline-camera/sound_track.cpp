#include "sound_track.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>

#include <fmt/format.h>

#include "runtime/camera/sound_block.h"
#include "sound_writer.h"
#include "trouble.h"

namespace tideline::camera {
namespace {

// Damaged packets in a row after which a stream is opened again.
constexpr int kDamagedPacketsMax = 100;
// Some cameras stamp packets when they send them. Smaller losses add up until they exceed this.
constexpr double kStampJitterSeconds = 0.1;
constexpr std::string_view kDamagedSound = "the sound is damaged";

// FFmpeg's own downmix would weight the channels by position.
template <typename Sample>
void write_samples(const AVFrame& frame, double zero, double full_scale, SoundWriter& writer) {
  const auto channels = static_cast<std::size_t>(frame.ch_layout.nb_channels);
  const bool is_planar = av_sample_fmt_is_planar(static_cast<AVSampleFormat>(frame.format)) != 0;
  const auto* const* const planes = reinterpret_cast<const Sample* const*>(frame.extended_data);
  writer.write(static_cast<std::size_t>(frame.nb_samples), channels, static_cast<std::uint32_t>(frame.sample_rate),
               [&](std::size_t i, std::size_t c) {
                 return (static_cast<double>(is_planar ? planes[c][i] : planes[0][i * channels + c]) - zero) / full_scale;
               });
}

bool write_frame(const AVFrame& frame, SoundWriter& writer) {
  switch (av_get_packed_sample_fmt(static_cast<AVSampleFormat>(frame.format))) {
    case AV_SAMPLE_FMT_U8: write_samples<std::uint8_t>(frame, 0x1p7, 0x1p7, writer); return true;
    case AV_SAMPLE_FMT_S16: write_samples<std::int16_t>(frame, 0, 0x1p15, writer); return true;
    case AV_SAMPLE_FMT_S32: write_samples<std::int32_t>(frame, 0, 0x1p31, writer); return true;
    case AV_SAMPLE_FMT_S64: write_samples<std::int64_t>(frame, 0, 0x1p63, writer); return true;
    case AV_SAMPLE_FMT_FLT: write_samples<float>(frame, 0, 1, writer); return true;
    case AV_SAMPLE_FMT_DBL: write_samples<double>(frame, 0, 1, writer); return true;
    default: return false;
  }
}

class SoundTrack {
 public:
  SoundTrack(Session& session, Owned<AVFormatContext> context)
      : session_(session),
        context_(std::move(context)),
        writer_(session, context_->pb != nullptr && avio_size(context_->pb) > 0) {}

  End read() {
    if (const int error = open_decoder(); error < 0) return end_of(session_, error);
    const Owned<AVPacket> packet(av_packet_alloc());
    if (!packet || !frame_) return {"out of memory"};
    while (damaged_ < kDamagedPacketsMax) {
      const int error = av_read_frame(context_.get(), packet.get());
      if (session_.timeout()) return timed_out();
      if (error == AVERROR(EAGAIN)) {
        session_.sleep_until(std::chrono::steady_clock::now() + std::chrono::milliseconds(5));
      } else if (error == AVERROR_INVALIDDATA) {
        note_damage(0);
      } else if (error < 0) {
        decode(nullptr);
        writer_.finish();
        if (!refusal_.empty()) return failed(refusal_);
        return end_of(session_, error);
      } else if (packet->stream_index == stream_->index) {
        has_packets_ = true;
        writer_.set_backlog(buffered_seconds());
        decode(packet.get());
        session_.progress();
      }
      av_packet_unref(packet.get());
      if (!refusal_.empty()) return failed(refusal_);
      if (session_.has_timed_out()) return timed_out();
    }
    return failed("the sound cannot be decoded");
  }

 private:
  End failed(std::string why) const {
    return {std::move(why), session_.kind() == AddressKind::kFile ? End::Kind::kOver : End::Kind::kFailed};
  }

  End timed_out() const {
    End end = end_of(session_, AVERROR(ETIMEDOUT));
    end.is_mute = !has_packets_;
    return end;
  }

  int open_decoder() {
    // Not av_find_best_stream(): it skips a track whose rate is known only from its first packet.
    for (AVStream* stream : std::span(context_->streams, context_->nb_streams)) {
      const auto is_default = [](const AVStream& one) { return (one.disposition & AV_DISPOSITION_DEFAULT) != 0; };
      stream->discard = AVDISCARD_ALL;
      if (stream->codecpar->codec_type == AVMEDIA_TYPE_AUDIO &&
          (stream_ == nullptr || (is_default(*stream) && !is_default(*stream_))))
        stream_ = stream;
    }
    if (stream_ == nullptr) return AVERROR_STREAM_NOT_FOUND;
    stream_->discard = AVDISCARD_DEFAULT;
    const AVCodec* const codec = avcodec_find_decoder(stream_->codecpar->codec_id);
    if (codec == nullptr) return AVERROR_DECODER_NOT_FOUND;
    decoder_.reset(avcodec_alloc_context3(codec));
    if (!decoder_) return AVERROR(ENOMEM);
    if (const int error = avcodec_parameters_to_context(decoder_.get(), stream_->codecpar); error < 0) return error;
    decoder_->pkt_timebase = stream_->time_base;
    decoder_->thread_count = 1;
    return avcodec_open2(decoder_.get(), codec, nullptr);
  }

  // Null: takes what the decoder holds back.
  void decode(const AVPacket* packet) {
    int error = avcodec_send_packet(decoder_.get(), packet);
    while (error >= 0 && (error = avcodec_receive_frame(decoder_.get(), frame_.get())) >= 0) {
      take(*frame_);
      av_frame_unref(frame_.get());
    }
    if (packet != nullptr && error != AVERROR(EAGAIN) && error != AVERROR_EOF) note_damage(seconds_of(packet->duration));
  }

  void note_damage(double seconds) {
    if (damaged_++ == 0) session_.reject(kDamagedSound);
    writer_.mark_gap(std::max(0.0, seconds));
    if (expected_) *expected_ += std::max(0.0, seconds);
  }

  // FFmpeg reads 64 kB of a WAV stream before its first packet: 4 s at 8 kHz. 0 if the bytes do not tell.
  double buffered_seconds() const {
    const AVIOContext* const input = context_->pb;
    const std::int64_t bits_per_s = stream_->codecpar->bit_rate;
    if (input == nullptr || context_->nb_streams != 1 || bits_per_s <= 0) return 0;
    return 8 * static_cast<double>(input->buf_end - input->buf_ptr) / static_cast<double>(bits_per_s);
  }

  double seconds_of(std::int64_t ticks) const { return static_cast<double>(ticks) * av_q2d(stream_->time_base); }

  void take(const AVFrame& frame) {
    const auto rate_hz = static_cast<std::uint32_t>(frame.sample_rate);
    if (rate_hz < kSourceRateMin || rate_hz > kSourceRateMax) {
      refusal_ = fmt::format("expected {} to {} samples a second, found {}", kSourceRateMin, kSourceRateMax, frame.sample_rate);
      return;
    }
    if (frame.ch_layout.nb_channels < 1 || frame.nb_samples < 0) return note_damage(0);
    refusal_ = writer_.refusal(static_cast<std::size_t>(frame.ch_layout.nb_channels));
    if (!refusal_.empty()) return;
    if (frame.best_effort_timestamp != AV_NOPTS_VALUE) follow_stamp(seconds_of(frame.best_effort_timestamp));
    if (!write_frame(frame, writer_)) return note_damage(0);
    damaged_ = 0;
    if (expected_) *expected_ += static_cast<double>(frame.nb_samples) / rate_hz;
  }

  // Timestamps that run ahead of the samples show lost packets. Ones that fall back have only been restarted.
  void follow_stamp(double seconds) {
    if (expected_ && std::abs(seconds - *expected_) <= kStampJitterSeconds) return;
    if (expected_ && seconds > *expected_) writer_.mark_gap(seconds - *expected_);
    expected_ = seconds;
  }

  Session& session_;
  const Owned<AVFormatContext> context_;
  const Owned<AVFrame> frame_{av_frame_alloc()};
  AVStream* stream_ = nullptr;
  Owned<AVCodecContext> decoder_;
  SoundWriter writer_;
  std::optional<double> expected_;  // the next frame's time in the stream, by the samples so far
  int damaged_ = 0;                 // packets in a row
  bool has_packets_ = false;
  std::string refusal_;
};

}  // namespace

End read_sound_track(Session& session, RtspTransport first) {
  auto opened = open_demuxer(session, first);
  if (End* end = std::get_if<End>(&opened)) return std::move(*end);
  return SoundTrack(session, std::get<Owned<AVFormatContext>>(std::move(opened))).read();
}

}  // namespace tideline::camera
