#include "stream.h"

#include <algorithm>
#include <cmath>
#include <optional>
#include <string>
#include <utility>

#include "core/base/limits.h"
#include "core/platform/wall_time.h"
#include "display.h"
#include "gop_filter.h"
#include "hand_on.h"
#include "packet_copy.h"
#include "picture.h"
#include "trouble.h"

namespace tideline::camera {
namespace {

// Damaged pieces in a row after which a stream is opened again.
constexpr int kDamagedMost = 100;
// A packet that has come already is read in less.
constexpr std::chrono::milliseconds kWait{3};
// After this many periods by our clock a frame is due, even if the camera's timestamps stand still.
constexpr double kStalledPeriods = 1.5;
// Of a file that declares neither timestamps nor a frame rate; FFmpeg assumes the same.
constexpr double kUsualFrameSeconds = 1.0 / 25;
// A larger step in a file's timestamps is a cut, and is not waited for.
constexpr double kCutSeconds = 10;
// A longer pause in a recording is a damaged timestamp.
constexpr double kPauseSecondsMax = 366.0 * 24 * 3600;
constexpr std::string_view kDamagedVideo = "the camera's video is damaged";

double steady_seconds(SteadyTime time) { return std::chrono::duration<double>(time.time_since_epoch()).count(); }

class Stream {
 public:
  // `sample_rate_hz`: replaces the rate of the settings, and a file is then not played in real time.
  Stream(Session& session, Owned<AVFormatContext> context, std::optional<double> sample_rate_hz = {})
      : session_(session),
        is_live_(session.kind() != AddressKind::kFile),
        is_sampled_(sample_rate_hz.has_value()),
        context_(std::move(context)),
        pace_(sample_rate_hz.value_or(session.settings().rate_hz)),
        skipped_pace_(session.settings().rate_hz),
        filter_(session.settings()) {}

  End read() {
    if (const int error = open_decoder(); error < 0) return end_of(session_, error);
    const Owned<AVPacket> packet(av_packet_alloc());
    if (!packet) return {"out of memory"};
    for (int damaged = 0; damaged < kDamagedMost;) {
      const SteadyTime asked = std::chrono::steady_clock::now();
      const int error = av_read_frame(context_.get(), packet.get());
      has_waited_ = std::chrono::steady_clock::now() - asked > kWait;
      // After a timeout FFmpeg still returns what its parser held back, which is stale by now.
      if (session_.timeout()) return timed_out();
      if (error == AVERROR(EAGAIN)) {
        session_.sleep_until(std::chrono::steady_clock::now() + std::chrono::milliseconds(5));
      } else if (error == AVERROR_INVALIDDATA) {
        if (damaged++ == 0) session_.reject(kDamagedVideo);
      } else if (error < 0) {
        if (!is_live_) drain();
        return end_of(session_, error);
      } else if (packet->stream_index == stream_->index) {
        damaged = 0;
        has_packets_ = true;
        take(*packet);
        session_.progress();
      }
      av_packet_unref(packet.get());
      if (decoder_ && session_.hardware().has_failed(*decoder_)) {
        if (const int failed = open_decoder(); failed < 0) return end_of(session_, failed);
        filter_.await_key();
      }
      if (is_still_) return {"", End::Kind::kStill};
      if (session_.has_timed_out()) return timed_out();
    }
    return {"the camera's stream cannot be parsed"};
  }

 private:
  End timed_out() const {
    End end = end_of(session_, AVERROR(ETIMEDOUT));
    end.is_mute = !has_packets_;
    return end;
  }

  int open_decoder() {
    const AVCodec* codec = nullptr;
    const int index = av_find_best_stream(context_.get(), AVMEDIA_TYPE_VIDEO, -1, -1, &codec, 0);
    if (index < 0) return index;
    stream_ = context_->streams[index];
    tick_ = av_q2d(stream_->time_base);
    if (const double rate = av_q2d(av_guess_frame_rate(context_.get(), stream_, nullptr)); rate > 0) frame_seconds_ = 1 / rate;
    display_ = std::make_unique<DisplayReader>(*context_, *stream_);
    if (stream_->codecpar->codec_id == AV_CODEC_ID_MJPEG) {
      session_.hardware().give_up(kSendsJpegs);
      return 0;
    }
    decoder_.reset(avcodec_alloc_context3(codec));
    if (!decoder_) return AVERROR(ENOMEM);
    if (const int error = avcodec_parameters_to_context(decoder_.get(), stream_->codecpar); error < 0) return error;
    decoder_->pkt_timebase = stream_->time_base;
    decoder_->max_pixels = limits::kImagePixelsMax;
    // Others compute on this machine, and threads would hold frames back.
    decoder_->thread_count = 1;
    session_.hardware().attach(*decoder_, *codec);
    const int error = avcodec_open2(decoder_.get(), codec, nullptr);
    if (error >= 0 && session_.settings().video && !has_packets_)
      hand_on_ = HandOn::make(*stream_, *decoder_, session_.settings().key_frames);
    if (error >= 0 && session_.settings().keeps_video && !has_packets_)
      if (auto pieces = HandOn::make(*stream_, *decoder_, true)) copy_.emplace(std::move(*pieces));
    return error;
  }

  // In seconds of the stream. Without timestamps a camera goes by our clock, and a file by its frame rate.
  double time_of(const AVPacket& packet) const {
    if (const std::int64_t stamp = packet.pts != AV_NOPTS_VALUE ? packet.pts : packet.dts; stamp != AV_NOPTS_VALUE)
      return static_cast<double>(stamp) * tick_;
    if (is_live_) return steady_seconds(std::chrono::steady_clock::now());
    return packet_time_ + (packet.duration > 0 ? static_cast<double>(packet.duration) * tick_ : frame_seconds_);
  }
  double time_of(const AVFrame& frame) const {
    if (frame.best_effort_timestamp != AV_NOPTS_VALUE) return static_cast<double>(frame.best_effort_timestamp) * tick_;
    return packet_time_;
  }

  void take(const AVPacket& packet) {
    const SteadyTime now = std::chrono::steady_clock::now();
    const double time = packet_time_ = time_of(packet);
    read_sender_report(packet, time);
    if (is_live_ && steady_seconds(now) - steady_seconds(session_.last_frame()) > kStalledPeriods * pace_.interval())
      pace_.reset();
    // Skipped frames take their time too.
    if (played_ && time - played_->first > kCutSeconds / 2) play(time - 1);
    const bool is_behind = is_live_ && backlog_.is_behind(time, now, has_waited_);
    if (!decoder_) {
      if ((is_behind && pace_.interval() == 0) || pace_.is_early(time)) return;
      auto jpeg = jpeg_in_packet(packet, display_->read(nullptr));
      if (!jpeg) return session_.reject(unusable_picture(jpeg.error()));
      const Pictures pictures{.jpeg = std::move(*jpeg)};
      deliver(pictures, time);
      return check_stillness(pictures.jpeg);
    }
    if (copy_) copy_->add(packet, session_.teller());
    const GopFilter::Use use = filter_.judge(packet, time, pace_, is_behind);
    if (!filter_.has_seen_key())
      session_.reject("the camera sends video, but no key frame yet: shorten its key frame (I-frame) interval", 0);
    else if (is_behind)
      session_.reject("this machine cannot decode the video in real time: choose a smaller stream", 0);
    const bool is_key = (packet.flags & AV_PKT_FLAG_KEY) != 0;
    is_catching_up_ = use == GopFilter::Use::kSkip && !is_key && filter_.has_seen_key() && (is_behind || is_catching_up_);
    if (is_catching_up_ && !session_.settings().key_frames && skipped_pace_.wants(time)) session_.teller().skipped(1);
    if (use == GopFilter::Use::kSkip) return;
    if (hand_on_ && !is_display_known_ && is_key) check_display(packet);
    if (use == GopFilter::Use::kCatchUp) catch_up();
    if (hand_on_ && filter_.has_seen_key()) return hand_on(packet, time, true);
    // What no other frame is made from need not be decoded to be left out.
    decoder_->skip_frame = pace_.is_early(time) ? AVDISCARD_NONREF : AVDISCARD_DEFAULT;
    if (!decode(&packet, [this](AVFrame& frame) { show(frame); }) && filter_.has_seen_key()) {
      session_.reject(kDamagedVideo);
      if (is_key) session_.hardware().key_frame_failed();
    }
    // A decoder that waits for the next frame would wait for the next key frame.
    if (use == GopFilter::Use::kDecodeAlone) drain();
  }

  // Brings the decoder, here or elsewhere, to the packet before the current one.
  void catch_up() {
    avcodec_flush_buffers(decoder_.get());
    decoder_->skip_frame = AVDISCARD_NONREF;
    for (const Owned<AVPacket>& packet : filter_.take_kept()) {
      if (hand_on_)
        hand_on(*packet, packet_time_, false);
      else
        (void)decode(packet.get(), [](AVFrame&) {});
      session_.teller().waiting();
    }
  }

  // A piece of video cannot say how it is to be shown, so video that a player would turn or stretch is decoded here.
  void check_display(const AVPacket& key) {
    bool is_as_stored = display_->read(nullptr).is_as_stored();
    const auto look = [&](AVFrame& frame) {
      is_display_known_ = true;
      is_as_stored = display_->read(&frame).is_as_stored();
    };
    (void)decode(&key, look);
    (void)decode(nullptr, look);
    avcodec_flush_buffers(decoder_.get());
    if (!is_as_stored) hand_on_.reset();
  }

  // The frame as it is. The first that cannot go so, and all behind it, become pictures here.
  void hand_on(const AVPacket& packet, double time, bool may_be_due) {
    const auto piece = hand_on_->piece_of(packet);
    if (!piece) {
      hand_on_.reset();
      filter_.await_key();
      return session_.reject(kDamagedVideo);
    }
    if (!is_live_) play(time);
    const bool is_due = may_be_due && pace_.wants(time);
    session_.teller().video(*piece, is_due, is_due ? taken_ms(time) : 0);
    if (is_due) session_.delivered();
    if (may_be_due && (packet.flags & AV_PKT_FLAG_KEY) != 0)
      check_stillness({reinterpret_cast<const char*>(packet.data), static_cast<std::size_t>(packet.size)});
  }

  // Passes each sound frame to `use`. False when the packet is damaged. Null: gives out what is held back.
  template <typename Use>
  bool decode(const AVPacket* packet, const Use& use) {
    bool is_good = avcodec_send_packet(decoder_.get(), packet) >= 0;
    const Owned<AVFrame> frame(av_frame_alloc());
    while (frame && avcodec_receive_frame(decoder_.get(), frame.get()) >= 0) {
      if ((frame->flags & AV_FRAME_FLAG_CORRUPT) != 0 || frame->decode_error_flags != 0)
        is_good = false;
      else
        use(*frame);
      av_frame_unref(frame.get());
    }
    return is_good;
  }

  // Shows the frames that the decoder holds back. It needs a key frame afterwards.
  void drain() {
    if (!decoder_) return;
    if (!decode(nullptr, [this](AVFrame& frame) { show(frame); })) session_.reject(kDamagedVideo);
    avcodec_flush_buffers(decoder_.get());
  }

  void show(AVFrame& frame) {
    const double time = time_of(frame);
    const Display display = display_->read(&frame);
    if (pace_.is_early(time)) return;
    const AVFrame* const pixels = session_.hardware().download(frame);
    if (pixels == nullptr) return;
    const auto pictures = writer_.write(*pixels, display, session_.orders().outputs());
    // An unusable picture does not use up its turn: the next frame is tried.
    if (!pictures) return session_.reject(unusable_picture(pictures.error()));
    if (!display.is_as_stored()) copy_.reset();
    if (const auto number = copy_ ? copy_->number_of(frame, decoder_->has_b_frames > 0) : std::nullopt)
      session_.teller().shown(*number);
    deliver(*pictures, time);
    if (is_live_) check_stillness(fingerprint(*pixels));
  }

  void deliver(const Pictures& pictures, double time) {
    (void)pace_.wants(time);
    if (!is_live_) play(time);
    session_.teller().frame(pictures, taken_ms(time));
    session_.delivered();
  }

  // Speeds and durations in a file that is not played in real time must not depend on how fast it is read.
  std::int64_t taken_ms(double time) {
    if (session_.settings().real_time) return clock_.taken_ms(time, wall_ms());
    recorded_ = {time,
                 recorded_ ? recorded_->second + 1e3 * played_seconds(time - recorded_->first) : static_cast<double>(wall_ms())};
    return std::llround(recorded_->second);
  }

  // How long a step between two timestamps of a file lasts. Those of joined files start again, and in formats such as MPEG-TS
  // they may also jump ahead. In the others a jump is a pause of the recording.
  // Frames that share a timestamp are spaced out, and the next steps are that much shorter.
  double played_seconds(double step) {
    constexpr double kAheadSecondsMax = 0.2;
    const bool may_jump = (context_->iformat->flags & AVFMT_TS_DISCONT) != 0;
    if (step == 0 && ahead_seconds_ >= kAheadSecondsMax) return 0;
    if (step == 0) ahead_seconds_ += frame_seconds_;
    if (!(step > 0 && step <= (may_jump ? kCutSeconds : kPauseSecondsMax))) return frame_seconds_;
    const double caught_up = std::min(step, ahead_seconds_);
    ahead_seconds_ -= caught_up;
    return step - caught_up;
  }

  void check_stillness(std::string_view picture) {
    is_still_ = is_still_ || (is_live_ && !session_.stillness().is_alive(picture, std::chrono::steady_clock::now()));
  }

  // Files come as fast as they were recorded, and not as fast as they can be read.
  void play(double time) {
    if (is_sampled_ || !session_.settings().real_time) return;
    const SteadyTime now = std::chrono::steady_clock::now();
    const auto after = [&](double since) {
      return std::chrono::duration_cast<SteadyTime::duration>(std::chrono::duration<double>(since));
    };
    if (!played_ || std::abs(time - played_->first) > kCutSeconds) played_ = {time, now};
    const SteadyTime due = played_->second + after(time - played_->first);
    session_.sleep_until(due);
    played_ = {time, std::max(due, now - std::chrono::seconds(1))};
  }

  // Cameras say by RTCP what their clock shows, after some seconds and then with each packet.
  void read_sender_report(const AVPacket& packet, double time) {
    std::size_t size = 0;
    const auto* said =
        reinterpret_cast<const AVProducerReferenceTime*>(av_packet_get_side_data(&packet, AV_PKT_DATA_PRFT, &size));
    if (said != nullptr && size >= sizeof *said && packet.pts != AV_NOPTS_VALUE) clock_.report(time, said->wallclock / 1000);
  }

  Session& session_;
  const bool is_live_;
  const bool is_sampled_;
  const Owned<AVFormatContext> context_;
  AVStream* stream_ = nullptr;
  Owned<AVCodecContext> decoder_;  // null: Motion JPEG
  std::unique_ptr<DisplayReader> display_;
  Pace pace_;
  Pace skipped_pace_;            // counts the frames that were due while catching up
  bool is_catching_up_ = false;  // from falling behind to the next key frame
  GopFilter filter_;
  Backlog backlog_;
  CaptureClock clock_;
  PictureWriter writer_;
  std::optional<HandOn> hand_on_;  // set: frames go on as they are
  bool is_display_known_ = false;  // ... and a frame has shown that they may
  std::optional<PacketCopy> copy_;
  double tick_ = 1;  // of the stream's timestamps, in seconds
  double frame_seconds_ = kUsualFrameSeconds;
  double packet_time_ = 0;   // of the last packet
  bool has_waited_ = false;  // for it
  bool has_packets_ = false;
  bool is_still_ = false;
  std::optional<std::pair<double, SteadyTime>> played_;  // of a file: the last frame's time, and when it was due
  std::optional<std::pair<double, double>> recorded_;    // the same, and its time in ms since 1970
  double ahead_seconds_ = 0;                             // of recorded_, against the timestamps
};

}  // namespace

End read_stream(Session& session, RtspTransport first) {
  auto opened = open_demuxer(session, first);
  if (End* end = std::get_if<End>(&opened)) return std::move(*end);
  return Stream(session, std::get<Owned<AVFormatContext>>(std::move(opened))).read();
}

End sample_stream(Session& session, std::size_t frames) {
  auto opened = open_demuxer(session, RtspTransport::kTcp);
  if (End* end = std::get_if<End>(&opened)) return std::move(*end);
  auto context = std::get<Owned<AVFormatContext>>(std::move(opened));
  const double seconds = static_cast<double>(context->duration) / AV_TIME_BASE;
  return Stream(session, std::move(context), seconds > 0 ? static_cast<double>(frames) / seconds : 0).read();
}

}  // namespace tideline::camera
