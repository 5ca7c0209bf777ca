#include "models/input/picture_batch.h"

#include <cstring>

#include <fmt/format.h>

namespace tideline {
namespace {

constexpr std::size_t kHeadBytes = 16;

void put(std::byte* to, std::uint64_t value, std::size_t bytes) {
  for (std::size_t i = 0; i < bytes; ++i) to[i] = static_cast<std::byte>(value >> (8 * i));
}

std::uint64_t get(const std::byte* from, std::size_t bytes) {
  std::uint64_t value = 0;
  for (std::size_t i = 0; i < bytes; ++i) value |= std::uint64_t{std::to_integer<std::uint8_t>(from[i])} << (8 * i);
  return value;
}

}  // namespace

Buffer pack_pictures(std::span<const PackedPicture> pictures) {
  std::size_t bytes = 0;
  for (const PackedPicture& picture : pictures) bytes += kHeadBytes + picture.bytes.size();
  Buffer packed(bytes);
  std::byte* to = packed.data();
  for (const PackedPicture& picture : pictures) {
    put(to, picture.height, 4);
    put(to + 4, picture.width, 4);
    put(to + 8, picture.bytes.size(), 8);
    if (!picture.bytes.empty()) std::memcpy(to + kHeadBytes, picture.bytes.data(), picture.bytes.size());
    to += kHeadBytes + picture.bytes.size();
  }
  return packed;
}

Result<std::vector<PackedPicture>> unpack_pictures(std::span<const std::byte> packed, std::size_t count) {
  const auto wrong = [&](const char* what) {
    return Error{ErrorCode::kInvalidArgument, fmt::format("the model takes {} images at once, but a request {}", count, what)};
  };
  std::vector<PackedPicture> pictures;
  for (std::size_t i = 0; i < count; ++i) {
    if (packed.size() < kHeadBytes) return wrong("has fewer");
    const std::uint64_t bytes = get(packed.data() + 8, 8);
    if (bytes > packed.size() - kHeadBytes) return wrong("ends in the middle of one");
    pictures.push_back({static_cast<std::uint32_t>(get(packed.data(), 4)), static_cast<std::uint32_t>(get(packed.data() + 4, 4)),
                        packed.subspan(kHeadBytes, static_cast<std::size_t>(bytes))});
    packed = packed.subspan(kHeadBytes + static_cast<std::size_t>(bytes));
  }
  if (!packed.empty()) return wrong("has more");
  return pictures;
}

}  // namespace tideline
