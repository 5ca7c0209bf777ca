#include "hand_on.h"

#include <algorithm>
#include <cstring>
#include <random>

#include "core/endpoints/camera_limits.h"

namespace tideline::camera {
namespace {

// Differs from the first number of every earlier stream: a decoder may still expect the next frame of one.
std::uint64_t any_number() {
  std::random_device random;
  return std::uint64_t{random()} << 24;
}

}  // namespace

std::optional<HandOn> HandOn::make(const AVStream& stream, const AVCodecContext& decoder, bool may_reorder) {
  const AVCodecParameters& told = *stream.codecpar;
  const bool is_h264 = told.codec_id == AV_CODEC_ID_H264;
  const auto setup_bytes = static_cast<std::size_t>(std::max(told.extradata_size, 0));
  if ((!is_h264 && told.codec_id != AV_CODEC_ID_HEVC) || setup_bytes > limits::kVideoSetupBytesMax ||
      (!may_reorder && std::max(decoder.has_b_frames, told.video_delay) > 0))
    return std::nullopt;
  HandOn made(is_h264 ? VideoPiece::Codec::kH264 : VideoPiece::Codec::kH265,
              std::string(reinterpret_cast<const char*>(told.extradata), setup_bytes));
  made.context_.reset(avcodec_alloc_context3(nullptr));
  made.parser_.reset(av_parser_init(told.codec_id));
  if (!made.context_ || !made.parser_ || avcodec_parameters_to_context(made.context_.get(), &told) < 0) return std::nullopt;
  made.parser_->flags |= PARSER_FLAG_COMPLETE_FRAMES;
  return made;
}

HandOn::HandOn(VideoPiece::Codec codec, std::string setup) : codec_(codec), setup_(std::move(setup)), next_(any_number()) {}

void HandOn::read_size(const AVPacket& packet) {
  std::uint8_t* same = nullptr;
  int size = 0;
  (void)av_parser_parse2(parser_.get(), context_.get(), &same, &size, packet.data, packet.size, AV_NOPTS_VALUE, AV_NOPTS_VALUE,
                         0);
  width_ = static_cast<std::uint32_t>(std::max(parser_->width, 0));
  height_ = static_cast<std::uint32_t>(std::max(parser_->height, 0));
}

std::optional<std::string> HandOn::piece_of(const AVPacket& packet) {
  const bool is_key = (packet.flags & AV_PKT_FLAG_KEY) != 0;
  if (is_key) read_size(packet);
  if (width_ == 0 || height_ == 0 || packet.size <= 0) return std::nullopt;
  return write_video_piece({.codec = codec_,
                            .begins_anew = is_key,
                            .first = next_++,
                            .width = width_,
                            .height = height_,
                            .setup = is_key ? std::string_view(setup_) : std::string_view(),
                            .frames = {{reinterpret_cast<const char*>(packet.data), static_cast<std::size_t>(packet.size)}}});
}

}  // namespace tideline::camera
