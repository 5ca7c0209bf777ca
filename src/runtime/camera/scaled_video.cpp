#include "runtime/camera/scaled_video.h"

#include "core/base/error_reason.h"
#include "core/base/refusals.h"
#include "core/base/text.h"

namespace tideline::camera {
namespace {

constexpr std::string_view kPacketStart = "TLV\x01";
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

bool is_video_packet(std::string_view bytes) { return PacketRun::is_packet(bytes, kPacketStart); }

Result<CodedFrame> ScaledVideo::ask(const CodingRequest& request, std::string_view body) {
  TIDELINE_TRY(Message reply, program_.ask({reinterpret_cast<const char*>(&request), sizeof request}, body,
                                           std::chrono::steady_clock::now() + kCodingTimeout, {}));
  if (reply.kind != Message::Kind::kCoded) return Error{ErrorCode::kCorrupt, printable(reply.bytes, 200)};
  return CodedFrame{std::move(reply.bytes), std::min<Nanos>(Nanos(reply.number), kCodingTimeout)};
}

Result<std::string> ScaledVideo::open(CodingRequest::Action action) {
  const auto reply = ask({.action = action}, {});
  if (!reply)
    return with_fix({ErrorCode::kUnsupported, reply.error().message, ErrorReason::kMissingFeature},
                    "the codec h264 needs tideline-camera and FFmpeg");
  return printable(reply->bytes, 200);
}

Result<CodedFrame> ScaledVideo::encode(std::span<const std::int64_t> shape, std::string_view pixels, std::uint8_t quality) {
  CodingRequest request = request_for(CodingRequest::Action::kEncode, shape);
  request.quality = quality;
  const bool keeps_encoder = quality == last_.quality || (request.quantiser() != 0 && last_.quantiser() != 0);
  if (!request.has_size_of(last_) || !keeps_encoder) restart();
  const PacketRun::Position position = run_.begin_encoding();
  request.starts_run = position.is_key() ? 1 : 0;
  last_ = request;
  auto frame = ask(request, pixels);
  // If the child has exited, a new one can code the same image as a key frame.
  if (!frame) return position.is_key() ? std::move(frame) : encode(shape, pixels, quality);
  run_.finish(position);
  frame->bytes.insert(0, PacketRun::head(kPacketStart, position));
  return frame;
}

Result<CodedFrame> ScaledVideo::decode(std::span<const std::int64_t> shape, std::string_view packet) {
  if (!is_video_packet(packet)) return Error{ErrorCode::kCorrupt, "expected a packet of scaled video"};
  TIDELINE_TRY(const PacketRun::Position position, run_.begin_decoding(packet));
  CodingRequest request = request_for(CodingRequest::Action::kDecode, shape);
  request.starts_run = position.is_key() ? 1 : 0;
  Result<CodedFrame> frame = ask(request, packet.substr(PacketRun::kHeadBytes));
  if (!frame) return frame.error().code == ErrorCode::kOverloaded ? video_gap(frame.error().message) : frame.error();
  if (frame->bytes.size() != request.image_bytes()) return Error{ErrorCode::kCorrupt, "a decoded frame has the wrong size"};
  run_.finish(position);
  return frame;
}

}  // namespace tideline::camera
