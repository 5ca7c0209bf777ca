#include "decode.h"

#include <array>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <unistd.h>

#include "core/base/limits.h"
#include "picture.h"
#include "runtime/camera/little_endian.h"
#include "runtime/camera/video_piece.h"
#include "teller.h"

namespace tideline::camera {
namespace {

// The most that H.264 and H.265 hold back.
constexpr std::size_t kLaterFramesMax = 16;

Error no_picture(std::string_view why) { return {ErrorCode::kCorrupt, std::string(why)}; }

// One stream. Frames that a piece does not begin anew with follow those before.
class PieceDecoder {
 public:
  Result<Pictures> picture(const VideoPiece& piece) {
    if (piece.begins_anew)
      TIDELINE_CHECK_OK(begin(piece));
    else if (!goes_on_)
      return no_picture("waiting for the next key frame");
    goes_on_ = false;
    wanted_ = sent_ + static_cast<std::int64_t>(piece.frames.size()) - 1 - piece.shown_before;
    newest_.reset();
    for (Owned<AVFrame>& frame : std::exchange(later_, {})) keep(std::move(frame));
    for (const std::string_view frame : piece.frames) {
      const Owned<AVPacket> packet(av_packet_alloc());
      if (!packet || av_new_packet(packet.get(), static_cast<int>(frame.size())) < 0) return no_picture("out of memory");
      std::memcpy(packet->data, frame.data(), frame.size());
      if (sent_ == 0) packet->flags |= AV_PKT_FLAG_KEY;
      packet->pts = sent_++;
      if (avcodec_send_packet(decoder_.get(), packet.get()) < 0) return no_picture("a frame of the video is damaged");
      take_shown();
    }
    goes_on_ = newest_ != nullptr;
    if (!newest_) {
      // The decoder holds frames back, as it does where later ones may have to be shown before. One is wanted now, and what it
      // knew is gone with it.
      (void)avcodec_send_packet(decoder_.get(), nullptr);
      take_shown();
    }
    if (!newest_) return no_picture("the video has no frames");
    if ((newest_->flags & AV_FRAME_FLAG_CORRUPT) != 0 || newest_->decode_error_flags != 0)
      return no_picture("a frame of the video is damaged");
    if (newest_->width != static_cast<int>(piece.width) || newest_->height != static_cast<int>(piece.height))
      return no_picture("the video's frame size differs from the announced size");
    // The sender maps results onto the size that it has named.
    Outputs outputs{.whole = piece.scale.empty()};
    if (!outputs.whole) {
      TIDELINE_TRY(InputSection section, parse_input_section_json(piece.scale));
      outputs.scales.push_back({"", std::move(section)});
    }
    return writer_.write(*newest_, Display{}, outputs);
  }

 private:
  Status begin(const VideoPiece& piece) {
    sent_ = 0;
    later_.clear();
    if (decoder_ && piece.codec == codec_ && piece.setup == setup_) {
      avcodec_flush_buffers(decoder_.get());
      return {};
    }
    codec_ = piece.codec;
    setup_ = piece.setup;
    const AVCodec* codec = avcodec_find_decoder(codec_ == VideoPiece::Codec::kH264 ? AV_CODEC_ID_H264 : AV_CODEC_ID_HEVC);
    decoder_.reset(codec == nullptr ? nullptr : avcodec_alloc_context3(codec));
    if (!decoder_) return no_picture("no decoder is available for this video");
    decoder_->extradata = static_cast<std::uint8_t*>(av_mallocz(setup_.size() + AV_INPUT_BUFFER_PADDING_SIZE));
    if (decoder_->extradata == nullptr) return no_picture("out of memory");
    std::memcpy(decoder_->extradata, setup_.data(), setup_.size());
    decoder_->extradata_size = static_cast<int>(setup_.size());
    decoder_->max_pixels = limits::kImagePixelsMax;
    decoder_->thread_count = 1;
    if (avcodec_open2(decoder_.get(), codec, nullptr) >= 0) return {};
    decoder_.reset();
    return no_picture("the decoder cannot parse the start of the video");
  }

  void take_shown() {
    for (Owned<AVFrame> frame(av_frame_alloc()); frame && avcodec_receive_frame(decoder_.get(), frame.get()) >= 0;
         frame.reset(av_frame_alloc()))
      keep(std::move(frame));
  }

  // Frames come in the order in which they are shown, so a later piece can want only those behind the wanted one.
  void keep(Owned<AVFrame> frame) {
    if (!newest_ && frame->pts == wanted_)
      newest_ = std::move(frame);
    else if (newest_ && later_.size() < kLaterFramesMax)
      later_.push_back(std::move(frame));
  }

  Owned<AVCodecContext> decoder_;
  VideoPiece::Codec codec_ = VideoPiece::Codec::kH264;
  std::string setup_;
  Owned<AVFrame> newest_;
  std::vector<Owned<AVFrame>> later_;
  std::int64_t sent_ = 0, wanted_ = 0;  // frames count from where it began anew
  bool goes_on_ = false;
  PictureWriter writer_;
};

// False at the end of what there is to read.
bool read_whole(char* into, std::size_t size) {
  while (size > 0) {
    const ssize_t got = ::read(STDIN_FILENO, into, size);
    if (got < 0 && errno == EINTR) continue;
    if (got <= 0) return false;
    into += got;
    size -= static_cast<std::size_t>(got);
  }
  return true;
}

}  // namespace

bool read_request(std::string& bytes) {
  std::array<char, 4> length{};
  if (!read_whole(length.data(), length.size())) return false;
  const auto size = get<std::uint32_t>(length.data());
  if (size > limits::kImageFileBytesMax) return false;
  bytes.resize(size);
  return read_whole(bytes.data(), bytes.size());
}

int decode_pieces() {
  Teller teller;
  PieceDecoder decoder;
  for (std::string bytes; read_request(bytes);) {
    const auto made = [&]() -> Result<Pictures> {
      TIDELINE_TRY(const VideoPiece piece, parse_video_piece(bytes));
      return decoder.picture(piece);
    }();
    if (!made)
      teller.trouble(made.error().message);
    else if (made->scaled.empty())
      teller.frame(made->jpeg, 0);
    else
      teller.scaled(made->scaled.front());
  }
  return EXIT_SUCCESS;
}

}  // namespace tideline::camera
