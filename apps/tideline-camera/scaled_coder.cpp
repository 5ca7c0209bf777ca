#include "scaled_coder.h"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <cstring>
#include <optional>
#include <string>
#include <vector>

#include <fmt/format.h>

#include "changed_blocks.h"
#include "core/base/limits.h"
#include "core/platform/host.h"
#include "decode.h"
#include "ffmpeg.h"
#include "runtime/camera/scaled_video.h"
#include "teller.h"
#include "yuv_input.h"

namespace tideline::camera {
namespace {

constexpr const char* kEncoderName = "libx264";
// The encoder weighs its rate factor by the frame rate. A fixed one gives the same quality at any real rate.
constexpr int kNominalRate = 5;
// The transport is reliable, and a model has no use for what only looks sharper.
constexpr const char* kRateFactorSettings = "keyint=infinite:psy=0";
// With qcomp=1 the rate factor is the quantiser. Unlike x264's own constant quantiser, it allows
// offsets for regions. Those need adaptive quantisation, which is therefore on, but too weak to have an effect.
// Colour takes few bytes, and a detector's scores depend on it more than a viewer's impression does.
// Weighted prediction would change the blocks that are skipped.
constexpr const char* kQuantiserSettings =
    "keyint=infinite:psy=0:scenecut=0:qcomp=1:ipratio=1:aq-mode=1:aq-strength=0.001:chroma-qp-offset=-10:weightp=0:trellis=1";
// A block that is as it was sent is skipped at a quantiser this much coarser. The coarsest one would cost bytes: a slice takes
// the quantiser of its first block, which primes the entropy coder.
constexpr int kSkippingSteps = 10, kSkippingQuantiserMin = 40;
// A decoder pads each side by less than this.
constexpr std::int64_t kPaddedSide = 128;

Error coding_error(std::string why) { return {ErrorCode::kCorrupt, std::move(why)}; }

Result<std::string> name_and_licence(const AVCodec* codec, std::string_view wanted) {
  if (codec == nullptr) return coding_error(fmt::format("this FFmpeg has no {}", wanted));
  return fmt::format("{} ({})", codec->name, avcodec_license());
}

Result<Owned<AVFrame>> blank_frame(AVPixelFormat format, int width, int height) {
  Owned<AVFrame> frame(av_frame_alloc());
  if (!frame) return coding_error("out of memory");
  frame->format = format;
  frame->width = width;
  frame->height = height;
  frame->pts = 0;
  if (av_frame_get_buffer(frame.get(), 0) < 0) return coding_error("out of memory");
  std::memset(frame->buf[0]->data, 128, frame->buf[0]->size);
  return frame;
}

Planes planes_of(const AVFrame& frame) {
  return {{frame.data[0], frame.data[1], frame.data[2]}, {frame.linesize[0], frame.linesize[1], frame.linesize[2]}};
}

// Replaces the frame's regions by these blocks. The others get a quantiser at which the encoder skips them.
Status set_regions(AVFrame& frame, const std::vector<ChangedBlocks::Coded>& blocks, int base, int run_quantiser) {
  av_frame_remove_side_data(&frame, AV_FRAME_DATA_REGIONS_OF_INTEREST);
  std::vector<AVRegionOfInterest> regions;
  const auto add = [&](int x, int y, int width, int height, int quantiser) {
    regions.push_back({.self_size = sizeof(AVRegionOfInterest),
                       .top = y,
                       .bottom = y + height,
                       .left = x,
                       .right = x + width,
                       .qoffset = {quantiser - run_quantiser, kQuantiserMax}});
  };
  for (const auto& [x, y, quantiser] : blocks) add(x, y, ChangedBlocks::kBlockSide, ChangedBlocks::kBlockSide, quantiser);
  // Earlier regions take precedence.
  add(0, 0, frame.width, frame.height, std::clamp<int>(base + kSkippingSteps, kSkippingQuantiserMin, kQuantiserMax));
  const std::size_t bytes = regions.size() * sizeof(AVRegionOfInterest);
  const AVFrameSideData* const data = av_frame_new_side_data(&frame, AV_FRAME_DATA_REGIONS_OF_INTEREST, bytes);
  if (data == nullptr) return coding_error("out of memory");
  std::memcpy(data->data, regions.data(), bytes);
  return {};
}

class ScaledCoder {
 public:
  Result<std::string> reply(const CodingRequest& request, std::string_view body) {
    using enum CodingRequest::Action;
    if (request.action == kNameEncoder) return name_and_licence(avcodec_find_encoder_by_name(kEncoderName), kEncoderName);
    if (request.action == kNameDecoder) return name_and_licence(avcodec_find_decoder(AV_CODEC_ID_H264), "H.264 decoder");
    if (request.starts_run != 0) TIDELINE_CHECK_OK(start(request));
    if (!context_ || !request.has_size_of(run_) || request.action != run_.action) return coding_error("expected a key frame");
    return request.action == kEncode ? encode(body, request.quantiser()) : decode(body, request.starts_run != 0);
  }

 private:
  int width() const { return static_cast<int>(run_.width); }
  int height() const { return static_cast<int>(run_.height); }
  int row_bytes() const { return width() * run_.channels; }

  Status start(const CodingRequest& request) {
    context_.reset();
    changes_.reset();
    if ((request.channels != 1 && request.channels != 3) || request.image_bytes() == 0 ||
        request.image_bytes() > limits::kImageFileBytesMax)
      return coding_error("the image is too large for video");
    run_ = request;
    const bool encodes = request.action == CodingRequest::Action::kEncode;
    const AVPixelFormat packed = request.channels == 1 ? AV_PIX_FMT_GRAY8 : AV_PIX_FMT_RGB24, planar = AV_PIX_FMT_YUV420P;
    // Subsampled colour needs even sides.
    TIDELINE_TRY(planes_, blank_frame(planar, width() + width() % 2, height() + height() % 2));
    if (encodes) {
      input_.emplace(run_.width, run_.height, run_.channels);
    } else {
      TIDELINE_TRY(image_, blank_frame(packed, width(), height()));
      converter_.reset(sws_getContext(width(), height(), planar, width(), height(), packed,
                                      SWS_BILINEAR | SWS_ACCURATE_RND | SWS_FULL_CHR_H_INT, nullptr, nullptr, nullptr));
    }
    const AVCodec* codec = encodes ? avcodec_find_encoder_by_name(kEncoderName) : avcodec_find_decoder(AV_CODEC_ID_H264);
    Owned<AVCodecContext> context(codec == nullptr ? nullptr : avcodec_alloc_context3(codec));
    if (!context || (!encodes && !converter_)) return coding_error("FFmpeg cannot code this image as H.264");
    context->thread_count = 1;
    Options options;
    if (encodes) {
      context->width = planes_->width;
      context->height = planes_->height;
      context->pix_fmt = planar;
      context->time_base = {1, kNominalRate};
      context->framerate = {kNominalRate, 1};
      options.set("preset", "veryfast");
      options.set("tune", "zerolatency");
      const bool has_quantiser = request.quantiser() != 0;
      options.set("crf", std::to_string(has_quantiser ? request.quantiser() : request.quality).c_str());
      options.set("x264-params", has_quantiser ? kQuantiserSettings : kRateFactorSettings);
      if (has_quantiser) {
        changes_.emplace(planes_->width, planes_->height);
        TIDELINE_TRY(sent_, blank_frame(planar, planes_->width, planes_->height));
      }
    } else {
      context->flags |= AV_CODEC_FLAG_LOW_DELAY;
      context->err_recognition = AV_EF_EXPLODE;
      context->max_pixels = (width() + kPaddedSide) * (height() + kPaddedSide);
    }
    if (avcodec_open2(context.get(), codec, options.get()) < 0) return coding_error("FFmpeg cannot code this image as H.264");
    context_ = std::move(context);
    return {};
  }

  Status convert(const AVFrame& from, AVFrame& to) {
    if (av_frame_make_writable(&to) < 0 ||
        sws_scale(converter_.get(), from.data, from.linesize, 0, height(), to.data, to.linesize) != height())
      return coding_error("cannot convert the image's colours");
    return {};
  }

  Status choose_blocks(std::uint8_t quantiser) {
    if (quantiser == 0) return coding_error("expected a quantiser");
    if (av_frame_make_writable(sent_.get()) < 0) return coding_error("out of memory");
    return set_regions(*sent_, changes_->next(planes_of(*planes_), planes_of(*sent_), quantiser), quantiser, run_.quantiser());
  }

  Result<std::string> encode(std::string_view pixels, std::uint8_t quantiser) {
    if (pixels.size() != run_.image_bytes()) return coding_error("the image does not have the announced size");
    if (av_frame_make_writable(planes_.get()) < 0) return coding_error("out of memory");
    input_->convert(pixels, *planes_);
    if (changes_) TIDELINE_CHECK_OK(choose_blocks(quantiser));
    AVFrame* const frame = changes_ ? sent_.get() : planes_.get();
    ++frame->pts;
    const Owned<AVPacket> packet(av_packet_alloc());
    if (!packet || avcodec_send_frame(context_.get(), frame) < 0 || avcodec_receive_packet(context_.get(), packet.get()) < 0)
      return coding_error("the encoder returned no packet");
    return std::string(reinterpret_cast<const char*>(packet->data), static_cast<std::size_t>(packet->size));
  }

  Result<std::string> decode(std::string_view unit, bool is_first) {
    const Owned<AVPacket> packet(av_packet_alloc());
    const Owned<AVFrame> frame(av_frame_alloc());
    if (!packet || !frame || av_new_packet(packet.get(), static_cast<int>(unit.size())) < 0) return coding_error("out of memory");
    std::memcpy(packet->data, unit.data(), unit.size());
    if (avcodec_send_packet(context_.get(), packet.get()) < 0 || avcodec_receive_frame(context_.get(), frame.get()) < 0 ||
        (frame->flags & AV_FRAME_FLAG_CORRUPT) != 0 || frame->decode_error_flags != 0 ||
        (is_first && frame->pict_type != AV_PICTURE_TYPE_I))
      return coding_error("a frame of the video is damaged");
    if (frame->format != planes_->format || frame->width != planes_->width || frame->height != planes_->height)
      return coding_error("the video's frame size differs from the announced size");
    TIDELINE_CHECK_OK(convert(*frame, *image_));
    std::string pixels(run_.image_bytes(), '\0');
    av_image_copy_plane(reinterpret_cast<std::uint8_t*>(pixels.data()), row_bytes(), image_->data[0], image_->linesize[0],
                        row_bytes(), height());
    return pixels;
  }

  CodingRequest run_;
  Owned<AVCodecContext> context_;
  std::optional<YuvInput> input_;         // of an encoder
  Owned<SwsContext> converter_;           // of a decoder
  Owned<AVFrame> image_, planes_;         // with the padding that the converter reads and writes
  std::optional<ChangedBlocks> changes_;  // of a run with a quantiser
  Owned<AVFrame> sent_;                   // of such a run: each block as it was last coded
};

}  // namespace

int code_scaled_video() {
  Teller teller;
  ScaledCoder coder;
  for (std::string bytes; read_request(bytes);) {
    CodingRequest request;
    if (bytes.size() < sizeof request) return EXIT_FAILURE;
    std::memcpy(&request, bytes.data(), sizeof request);
    const Nanos before = thread_cpu_time();
    if (const auto reply = coder.reply(request, std::string_view(bytes).substr(sizeof request)))
      teller.coded(*reply, thread_cpu_time() - before);
    else
      teller.trouble(reply.error().message);
  }
  return EXIT_SUCCESS;
}

}  // namespace tideline::camera
