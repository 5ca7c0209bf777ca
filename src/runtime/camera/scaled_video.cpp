#include "runtime/camera/scaled_video.h"

#include <random>

#include "core/base/error_phrases.h"
#include "core/base/text.h"
#include "runtime/camera/little_endian.h"

namespace tideline::camera {
namespace {

constexpr std::string_view kPacketStart = "TLV\x01";
constexpr std::size_t kRunAt = 4, kNumberAt = 12, kPacketHeadBytes = 20;
// Only for a child that hangs. A request's own deadline must not interrupt a frame that later ones refer to.
constexpr std::chrono::seconds kCodingTimeout{20};

CodingRequest request_for(CodingRequest::Action action, std::span<const std::int64_t> shape) {
  const auto sides = shape.last(3);
  return {.action = action,
          .channels = static_cast<std::uint8_t>(sides[2]),
          .width = static_cast<std::uint32_t>(sides[1]),
          .height = static_cast<std::uint32_t>(sides[0] * (shape.size() == 4 ? shape[0] : 1))};
}

}  // namespace

bool is_video_packet(std::string_view bytes) { return bytes.size() > kPacketHeadBytes && bytes.starts_with(kPacketStart); }

Result<CodedFrame> ScaledVideo::ask(const CodingRequest& request, std::string_view body) {
  TIDELINE_TRY(Message reply, program_.ask({reinterpret_cast<const char*>(&request), sizeof request}, body,
                                           std::chrono::steady_clock::now() + kCodingTimeout, {}));
  if (reply.kind != Message::Kind::kCoded) return Error{ErrorCode::kCorrupt, "[camera] " + printable(reply.bytes, 200)};
  return CodedFrame{std::move(reply.bytes), std::min<Nanos>(Nanos(reply.number), kCodingTimeout)};
}

Result<std::string> ScaledVideo::open(CodingRequest::Action action) {
  const auto reply = ask({.action = action}, {});
  if (!reply) return Error{ErrorCode::kUnsupported, reply.error().message + "; the codec h264 needs tideline-camera and FFmpeg"};
  return printable(reply->bytes, 200);
}

Result<CodedFrame> ScaledVideo::encode(std::span<const std::int64_t> shape, std::string_view pixels, std::uint8_t quality) {
  CodingRequest request = request_for(CodingRequest::Action::kEncode, shape);
  request.quality = quality;
  const bool keeps_encoder = quality == last_.quality || (request.quantiser() != 0 && last_.quantiser() != 0);
  if (!request.has_size_of(last_) || !keeps_encoder) restart();
  const std::uint64_t number = std::exchange(next_, 0);
  request.starts_run = number == 0 ? 1 : 0;
  last_ = request;
  if (number == 0) {
    std::random_device random;
    run_ = std::uniform_int_distribution<std::uint64_t>()(random);
  }
  auto frame = ask(request, pixels);
  // If the child has exited, a new one can code the same image as a key frame.
  if (!frame) return number > 0 ? encode(shape, pixels, quality) : std::move(frame);
  next_ = number + 1;
  std::string head(kPacketStart);
  head.resize(kPacketHeadBytes);
  put(&head[kRunAt], run_);
  put(&head[kNumberAt], number);
  frame->bytes.insert(0, head);
  return frame;
}

Result<CodedFrame> ScaledVideo::decode(std::span<const std::int64_t> shape, std::string_view packet) {
  if (!is_video_packet(packet)) return Error{ErrorCode::kCorrupt, "[camera] expected a packet of scaled video"};
  const auto run = get<std::uint64_t>(&packet[kRunAt]), number = get<std::uint64_t>(&packet[kNumberAt]);
  if (number != 0 && (run != run_ || number != next_)) return video_gap("[camera] an earlier video frame is missing");
  CodingRequest request = request_for(CodingRequest::Action::kDecode, shape);
  request.starts_run = number == 0 ? 1 : 0;
  restart();
  Result<CodedFrame> frame = ask(request, packet.substr(kPacketHeadBytes));
  if (!frame) return frame.error().code == ErrorCode::kOverloaded ? video_gap(frame.error().message) : frame.error();
  if (frame->bytes.size() != request.image_bytes())
    return Error{ErrorCode::kCorrupt, "[camera] a decoded frame has the wrong size"};
  run_ = run;
  next_ = number + 1;
  return frame;
}

}  // namespace tideline::camera
