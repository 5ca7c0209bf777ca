#include "node/daemon/video_hop.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "core/base/log.h"
#include "node/daemon/slow_engine.h"

namespace tideline {
namespace {

std::string_view chars_of(std::span<const std::byte> bytes) {
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

std::optional<std::size_t> first_coded_image(const TensorSet& tensors) {
  for (std::size_t i = 0; i < tensors.size(); ++i)
    if (const auto& about = tensors.about[i];
        about.encoding == wire::Encoding::kCoded && holds_images(about.spec.dtype, about.spec.shape))
      return i;
  return std::nullopt;
}

void replace_bytes(TensorSet& tensors, std::size_t i, Buffer bytes) {
  auto owner = std::make_shared<Buffer>(std::move(bytes));
  tensors.bytes[i] = owner->span();
  tensors.about[i].owner = std::move(owner);
}

Status emulate_slowdown(const Beginning& began, const camera::CodedFrame& frame, double slowdown) {
  return slowdown > 1 ? stretch(began, frame.processor_time, slowdown, {}) : Status();
}

}  // namespace

VideoHop::VideoHop(const wire::ProgramStage& program, double slowdown)
    : codec_out_(program.codec_out), decodes_(is_scaled_video(program.codec_in)), slowdown_(slowdown) {}

Result<std::shared_ptr<VideoHop>> VideoHop::open(const wire::ProgramStage& program, double slowdown) {
  const bool arrives = is_scaled_video(program.codec_in), leaves = is_scaled_video(program.codec_out);
  if ((arrives && program.on_answer) || (leaves && !program.calls))
    return Error{ErrorCode::kInvalidArgument, "[node] the codec h264 carries requests, not responses"};
  const bool forwards = !program.segment && program.gates.empty() && program.codec_in == program.codec_out;
  if (forwards || (!arrives && !leaves)) return std::shared_ptr<VideoHop>();
  auto hop = std::make_shared<VideoHop>(program, slowdown);
  VideoHop& own = *hop;
  if (arrives) {
    const MutexLock lock(own.decoder_mutex_);
    TIDELINE_CHECK_OK(own.decoder_.open_decoder());
  }
  if (leaves) {
    const MutexLock lock(own.encoder_mutex_);
    TIDELINE_TRY(const std::string encoder, own.encoder_.open_encoder());
    log(LogLevel::kInfo, fmt::format("{} is encoded by {}", name_of(program.codec_out), encoder));
  }
  return hop;
}

void VideoHop::report_loss(std::uint64_t packet) {
  for (std::uint64_t known = newest_loss_; known < packet && !newest_loss_.compare_exchange_weak(known, packet);) continue;
}

Result<std::uint64_t> VideoHop::encode(TensorSet& tensors, std::uint64_t connection, std::uint8_t quantiser) {
  if (quantiser != 0 && quantiser_of(codec_out_) == 0)
    return Error{ErrorCode::kInvalidArgument, "[node] a request has a quantiser, but its codec has a rate factor"};
  const Codec codec = quantiser != 0 ? quantised_video(quantiser) : codec_out_;
  const auto at = first_coded_image(tensors);
  if (!at) return std::uint64_t{0};
  const std::vector<std::int64_t>& shape = tensors.about[*at].spec.shape;
  const std::size_t head = encoded_head_bytes(shape.size());
  const MutexLock lock(encoder_mutex_);
  const Beginning began = Beginning::now();
  ++packets_;
  if (std::exchange(connection_, connection) != connection || newest_loss_ >= key_packet_) {
    encoder_.restart();
    key_packet_ = packets_;
  }
  TIDELINE_TRY(camera::CodedFrame packet, encoder_.encode(shape, chars_of(tensors.bytes[*at].subspan(head)), codec.quality));
  // On the wire an encoded tensor is between its head and its raw form in size. H.264 allows trailing zeros.
  packet.bytes.resize(std::max(packet.bytes.size(), head));
  if (packet.bytes.size() <= tensors.bytes[*at].size())
    replace_bytes(tensors, *at, Buffer::copy_of(std::as_bytes(std::span(packet.bytes))));
  else
    encoder_.restart();
  recent_bytes_ = tensors.total_bytes();
  TIDELINE_CHECK_OK(emulate_slowdown(began, packet, slowdown_));
  return packets_;
}

Status VideoHop::decode(TensorSet& tensors) {
  const auto at = first_coded_image(tensors);
  if (!decodes_ || !at || !camera::is_video_packet(chars_of(tensors.bytes[*at]))) return {};
  const TensorSpec& spec = tensors.about[*at].spec;
  const MutexLock lock(decoder_mutex_);
  const Beginning began = Beginning::now();
  TIDELINE_TRY(const camera::CodedFrame image, decoder_.decode(spec.shape, chars_of(tensors.bytes[*at])));
  TIDELINE_TRY(Buffer raw, tideline::encode(Codec{}, TensorView{&spec, std::as_bytes(std::span(image.bytes))}));
  replace_bytes(tensors, *at, std::move(raw));
  return emulate_slowdown(began, image, slowdown_);
}

}  // namespace tideline
