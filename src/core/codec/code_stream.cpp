#include "core/codec/code_stream.h"

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <utility>

#include "core/codec/codec.h"
#include "core/codec/range_body.h"

namespace tideline {
namespace {

constexpr std::string_view kCodeFormat = "TLD\x01";
constexpr std::size_t kResidualsAt = PacketRun::kHeadBytes + sizeof(std::uint32_t);
constexpr int kMeanUnit = 256;
// The weight of the newest code, in eighths. More follows moving objects better, and less averages a camera's noise.
constexpr int kNewestEighths = 3;

int signed_code(std::byte value) { return (static_cast<int>(value) ^ 0x80) - 0x80; }
// Rounds half up. The offset keeps the dividend positive.
int predicted_code(std::int16_t mean) { return (mean + 128 * kMeanUnit + kMeanUnit / 2) / kMeanUnit - 128; }

}  // namespace

bool is_streamable_code(DType dtype, std::span<const std::int64_t> shape) {
  const auto bytes = byte_size(dtype, shape);
  return dtype == DType::kInt8 && bytes && is_range_packable(dtype, *bytes);
}

bool is_code_packet(std::string_view bytes) { return PacketRun::is_packet(bytes, kCodeFormat); }

void CodeStream::remember(PacketRun::Position position, std::span<const std::int64_t> shape, std::span<const std::byte> values) {
  shape_.assign(shape.begin(), shape.end());
  means_.resize(values.size());
  const int eighths = position.is_key() ? 8 : kNewestEighths;
  for (std::size_t i = 0; i < values.size(); ++i)
    means_[i] = static_cast<std::int16_t>(means_[i] + (kMeanUnit * signed_code(values[i]) - means_[i]) * eighths / 8);
  run_.finish(position);
}

std::optional<std::string> CodeStream::encode(std::span<const std::int64_t> shape, std::span<const std::byte> values) {
  std::vector<std::byte> residuals(std::ranges::equal(shape, shape_) ? values.size() : 0);
  std::int64_t saved = 0;
  for (std::size_t i = 0; i < residuals.size(); ++i) {
    const int value = signed_code(values[i]), residual = value - predicted_code(means_[i]);
    residuals[i] = static_cast<std::byte>(residual);
    saved += std::abs(value) - std::abs(residual);
  }
  if (saved <= 0) restart();
  const PacketRun::Position position = run_.begin_encoding();
  std::string packet = PacketRun::head(kCodeFormat, position);
  packet.resize(std::max(kResidualsAt, values.size()));
  const auto size = static_cast<std::uint32_t>(pack_range(shape, position.is_key() ? values : std::span(std::as_const(residuals)),
                                                          std::as_writable_bytes(std::span(packet)).subspan(kResidualsAt)));
  if (size == 0) return std::nullopt;
  std::memcpy(&packet[PacketRun::kHeadBytes], &size, sizeof size);
  packet.resize(std::max(kResidualsAt + size, encoded_head_bytes(shape.size())));
  remember(position, shape, values);
  return packet;
}

Result<Buffer> CodeStream::decode(std::span<const std::int64_t> shape, std::string_view packet) {
  const Error damaged{ErrorCode::kCorrupt, "a packet of codes is damaged, or not of the announced shape"};
  if (!is_code_packet(packet) || packet.size() < kResidualsAt || !is_streamable_code(DType::kInt8, shape)) return damaged;
  TIDELINE_TRY(const PacketRun::Position position, run_.begin_decoding(packet));
  std::uint32_t size = 0;
  std::memcpy(&size, &packet[PacketRun::kHeadBytes], sizeof size);
  if (packet.size() != std::max(kResidualsAt + size, encoded_head_bytes(shape.size()))) return damaged;
  if (!position.is_key() && !std::ranges::equal(shape, shape_)) return damaged;
  TIDELINE_TRY(const Bytes bytes, byte_size(DType::kInt8, shape));
  Buffer buffer(bytes);
  const std::span<std::byte> values = buffer.span();
  if (!unpack_range(shape, std::as_bytes(std::span(packet)).subspan(kResidualsAt, size), values)) return damaged;
  if (!position.is_key())
    for (std::size_t i = 0; i < values.size(); ++i)
      values[i] = static_cast<std::byte>(signed_code(values[i]) + predicted_code(means_[i]));
  remember(position, shape, values);
  return buffer;
}

}  // namespace tideline
