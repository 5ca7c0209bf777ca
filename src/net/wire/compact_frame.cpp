#include "net/wire/compact_frame.h"

#include <algorithm>
#include <string>

#include "net/wire/codec.h"

namespace tideline::wire {
namespace {

// Set in the first byte, whose other bits are the type. The standard form begins with 'T', which lacks it.
constexpr unsigned kCompactMark = 0x80;
constexpr std::size_t kCompactMetaAt = 1, kCompactChangedAt = 3, kCompactPayloadAt = 5;
constexpr std::size_t kCompactIdBytes = sizeof(FrameHeader::request_id), kCompactCrcBytes = 4;

Error corrupt_compact(const char* what) { return {ErrorCode::kCorrupt, std::string("a compact frame ") + what}; }

FrameType compact_type(std::byte first) { return static_cast<FrameType>(std::to_integer<unsigned>(first) & ~kCompactMark); }
std::size_t compact_length(const std::byte* prefix, std::size_t at) { return load_le<std::uint16_t>(prefix + at); }
std::size_t mask_bytes_for(std::size_t field_bytes) { return (field_bytes + 7) / 8; }
std::byte mask_bit(std::size_t position) { return std::byte{1} << (position % 8); }
std::byte byte_or_zero(std::span<const std::byte> bytes, std::size_t at) { return at < bytes.size() ? bytes[at] : std::byte{0}; }

// Of the decoded fields, so that it also detects two ends whose histories differ.
std::uint32_t compact_checksum(const std::byte* prefix, std::span<const std::byte> fields) {
  return crc32c(fields, crc32c({prefix, kCompactPrefixBytes}));
}

}  // namespace

bool is_compact(std::byte first) { return (std::to_integer<unsigned>(first) & kCompactMark) != 0; }

bool fits_compact(const FrameHeader& header) {
  return static_cast<unsigned>(header.type) < kCompactMark && header.meta_bytes <= kCompactMetaBytesMax &&
         header.payload_bytes <= kCompactPayloadBytesMax;
}

Result<CompactSizes> compact_sizes(std::span<const std::byte, kCompactPrefixBytes> prefix) {
  const std::size_t meta = compact_length(prefix.data(), kCompactMetaAt);
  const std::size_t changed = compact_length(prefix.data(), kCompactChangedAt);
  const std::size_t payload = compact_length(prefix.data(), kCompactPayloadAt);
  if (!is_compact(prefix[0]) || to_string(compact_type(prefix[0])) == "UNKNOWN") return corrupt_compact("has an unknown type");
  if (meta > kCompactMetaBytesMax || changed > kCompactIdBytes + meta || payload > kCompactPayloadBytesMax)
    return corrupt_compact("announces more bytes than are allowed");
  return CompactSizes{kCompactPrefixBytes + mask_bytes_for(kCompactIdBytes + meta) + changed + kCompactCrcBytes, payload};
}

void CompactHeads::encode(const FrameHeader& header, std::span<const std::byte> meta, std::vector<std::byte>& out) {
  replaced_ = &previous_[header.type];
  next_.resize(kCompactIdBytes + meta.size());
  store_le(next_.data(), header.request_id);
  std::ranges::copy(meta, next_.begin() + kCompactIdBytes);

  const std::size_t begin = out.size(), changes_at = kCompactPrefixBytes + mask_bytes_for(next_.size());
  out.resize(begin + changes_at + next_.size() + kCompactCrcBytes);
  std::byte* const head = out.data() + begin;
  const std::span<const std::byte> before(*replaced_), fields(next_);
  std::size_t changed = 0;
  for (std::size_t i = 0; i < fields.size(); ++i) {
    if (fields[i] == byte_or_zero(before, i)) continue;
    head[kCompactPrefixBytes + i / 8] |= mask_bit(i);
    head[changes_at + changed++] = fields[i];
  }
  head[0] = static_cast<std::byte>(kCompactMark | static_cast<unsigned>(header.type));
  store_le(head + kCompactMetaAt, static_cast<std::uint16_t>(meta.size()));
  store_le(head + kCompactChangedAt, static_cast<std::uint16_t>(changed));
  store_le(head + kCompactPayloadAt, static_cast<std::uint16_t>(header.payload_bytes));
  store_le(head + changes_at + changed, compact_checksum(head, fields));
  out.resize(begin + changes_at + changed + kCompactCrcBytes);
}

Result<CompactHeads::Head> CompactHeads::decode(std::span<const std::byte> head) {
  if (head.size() < kCompactPrefixBytes) return corrupt_compact("is too short");
  TIDELINE_TRY(const CompactSizes sizes, compact_sizes(head.first<kCompactPrefixBytes>()));
  if (head.size() != sizes.head_bytes) return corrupt_compact("does not have the length that it announces");
  const FrameType type = compact_type(head[0]);
  const std::size_t meta_bytes = compact_length(head.data(), kCompactMetaAt);
  replaced_ = &previous_[type];
  next_ = *replaced_;
  next_.resize(kCompactIdBytes + meta_bytes);

  const auto mask = head.subspan(kCompactPrefixBytes, mask_bytes_for(next_.size()));
  auto changes = head.subspan(kCompactPrefixBytes + mask.size(), compact_length(head.data(), kCompactChangedAt));
  for (std::size_t i = 0; i < 8 * mask.size(); ++i) {
    if ((mask[i / 8] & mask_bit(i)) == std::byte{0}) continue;
    if (i >= next_.size() || changes.empty() || changes.front() == next_[i]) return corrupt_compact("has a wrong mask");
    next_[i] = changes.front();
    changes = changes.subspan(1);
  }
  if (!changes.empty()) return corrupt_compact("has a wrong mask");
  if (load_le<std::uint32_t>(head.last(kCompactCrcBytes).data()) != compact_checksum(head.data(), next_))
    return corrupt_compact("has a wrong checksum");
  commit();
  return Head{{.type = type,
               .request_id = load_le<std::uint64_t>(replaced_->data()),
               .payload_bytes = sizes.payload_bytes,
               .meta_bytes = static_cast<std::uint32_t>(meta_bytes)},
              std::span(*replaced_).subspan(kCompactIdBytes)};
}

}  // namespace tideline::wire
