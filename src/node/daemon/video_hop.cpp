#include "node/daemon/video_hop.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "core/base/log.h"
#include "core/codec/entropy_coded.h"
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

constexpr Codec kRangePacked{Scheme::kRaw, Packing::kRange};

std::optional<std::size_t> outgoing_code(const wire::ProgramStage& program) {
  const auto code = std::ranges::find_if(program.outputs, [](const auto& name) { return name.starts_with(kEntropyCodedTensor); });
  if (!program.calls || program.codec_out != kRangePacked || code == program.outputs.end()) return std::nullopt;
  return static_cast<std::size_t>(code - program.outputs.begin());
}

void replace_bytes(TensorSet& tensors, std::size_t i, Buffer bytes) {
  auto owner = std::make_shared<Buffer>(std::move(bytes));
  tensors.bytes[i] = owner->span();
  tensors.about[i].owner = std::move(owner);
}

Status emulate_slowdown(const Beginning& began, Nanos computed, double slowdown) {
  return slowdown > 1 ? stretch(began, computed, slowdown, {}) : Status();
}

}  // namespace

VideoHop::VideoHop(const wire::ProgramStage& program, double slowdown)
    : codec_in_(program.codec_in), codec_out_(program.codec_out), code_out_(outgoing_code(program)), slowdown_(slowdown) {}

Result<std::shared_ptr<VideoHop>> VideoHop::open(const wire::ProgramStage& program, double slowdown) {
  const bool arrives = is_scaled_video(program.codec_in), leaves = is_scaled_video(program.codec_out);
  if ((arrives && program.on_answer) || (leaves && !program.calls))
    return Error{ErrorCode::kInvalidArgument, "the codec h264 carries requests, not responses"};
  const bool forwards = !program.segment && program.gates.empty() && program.codec_in == program.codec_out;
  // A relay decodes codes, because its next node may take no stream.
  const bool has_codes = outgoing_code(program) || (program.codec_in == kRangePacked && !program.on_answer);
  if (!has_codes && (forwards || (!arrives && !leaves))) return std::shared_ptr<VideoHop>();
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

std::uint64_t VideoHop::next_packet(std::uint64_t connection) {
  ++packets_;
  if (std::exchange(connection_, connection) != connection || newest_loss_ >= key_packet_) {
    encoder_.restart();
    code_encoder_.restart();
    key_packet_ = packets_;
  }
  return packets_;
}

Result<std::uint64_t> VideoHop::encode(TensorSet& tensors, std::uint64_t connection, std::uint8_t quantiser) {
  auto packet = code_out_ ? encode_code(tensors, *code_out_, connection) : encode_image(tensors, connection, quantiser);
  if (packet) recent_bytes_ = tensors.total_bytes();
  return packet;
}

Result<std::uint64_t> VideoHop::encode_code(TensorSet& tensors, std::size_t at, std::uint64_t connection) {
  if (at >= tensors.size() || tensors.about[at].encoding != wire::Encoding::kCoded) return std::uint64_t{0};
  const TensorSpec& spec = tensors.about[at].spec;
  const MutexLock lock(encoder_mutex_);
  const Beginning began = Beginning::now();
  TIDELINE_TRY(const Bytes bytes, byte_size(spec.dtype, spec.shape));
  // A relay may have it packed, and has not looked at it yet.
  TIDELINE_TRY(const Tensor code, tideline::decode(tensors.bytes[at], spec.name, bytes));
  if (code.spec != spec) return Error{ErrorCode::kInvalidArgument, "a code does not have its announced type and shape"};
  std::uint64_t number = 0;
  std::optional<std::string> packet;
  if (is_streamable_code(spec.dtype, spec.shape)) {
    number = next_packet(connection);
    packet = code_encoder_.encode(spec.shape, code.data.span());
  }
  TIDELINE_TRY(Buffer sent, packet ? Result<Buffer>(Buffer::copy_of(std::as_bytes(std::span(*packet))))
                                   : tideline::encode(kRangePacked, view(code)));
  replace_bytes(tensors, at, std::move(sent));
  TIDELINE_CHECK_OK(emulate_slowdown(began, computed_since(began), slowdown_));
  return number;
}

Result<std::uint64_t> VideoHop::encode_image(TensorSet& tensors, std::uint64_t connection, std::uint8_t quantiser) {
  if (quantiser != 0 && quantiser_of(codec_out_) == 0)
    return Error{ErrorCode::kInvalidArgument, "a request has a quantiser, but its codec has a rate factor"};
  const Codec codec = quantiser != 0 ? quantised_video(quantiser) : codec_out_;
  const auto at = first_coded_image(tensors);
  if (!at) return std::uint64_t{0};
  const std::vector<std::int64_t>& shape = tensors.about[*at].spec.shape;
  const std::size_t head = encoded_head_bytes(shape.size());
  const MutexLock lock(encoder_mutex_);
  const Beginning began = Beginning::now();
  const std::uint64_t number = next_packet(connection);
  TIDELINE_TRY(camera::CodedFrame packet, encoder_.encode(shape, chars_of(tensors.bytes[*at].subspan(head)), codec.quality));
  // On the wire an encoded tensor is between its head and its raw form in size. H.264 allows trailing zeros.
  packet.bytes.resize(std::max(packet.bytes.size(), head));
  if (packet.bytes.size() <= tensors.bytes[*at].size())
    replace_bytes(tensors, *at, Buffer::copy_of(std::as_bytes(std::span(packet.bytes))));
  else
    encoder_.restart();
  TIDELINE_CHECK_OK(emulate_slowdown(began, packet.processor_time, slowdown_));
  return number;
}

Status VideoHop::decode(TensorSet& tensors) {
  if (codec_in_ == kRangePacked) return decode_code(tensors);
  return is_scaled_video(codec_in_) ? decode_image(tensors) : Status();
}

Status VideoHop::decode_code(TensorSet& tensors) {
  for (std::size_t i = 0; i < tensors.size(); ++i) {
    const TensorSpec& spec = tensors.about[i].spec;
    if (spec.dtype != DType::kInt8 || !is_code_packet(chars_of(tensors.bytes[i]))) continue;
    const MutexLock lock(decoder_mutex_);
    const Beginning began = Beginning::now();
    TIDELINE_TRY(const Buffer code, code_decoder_.decode(spec.shape, chars_of(tensors.bytes[i])));
    TIDELINE_TRY(Buffer raw, tideline::encode(Codec{}, TensorView{&spec, code.span()}));
    replace_bytes(tensors, i, std::move(raw));
    return emulate_slowdown(began, computed_since(began), slowdown_);
  }
  return {};
}

Status VideoHop::decode_image(TensorSet& tensors) {
  const auto at = first_coded_image(tensors);
  if (!at || !camera::is_video_packet(chars_of(tensors.bytes[*at]))) return {};
  const TensorSpec& spec = tensors.about[*at].spec;
  const MutexLock lock(decoder_mutex_);
  const Beginning began = Beginning::now();
  TIDELINE_TRY(const camera::CodedFrame image, decoder_.decode(spec.shape, chars_of(tensors.bytes[*at])));
  TIDELINE_TRY(Buffer raw, tideline::encode(Codec{}, TensorView{&spec, std::as_bytes(std::span(image.bytes))}));
  replace_bytes(tensors, *at, std::move(raw));
  return emulate_slowdown(began, image.processor_time, slowdown_);
}

}  // namespace tideline
