#include "net/client/divided_file.h"

#include <algorithm>
#include <string>

#include "models/model/weight_ranges.h"

namespace tideline {
namespace {

// Nodes keep pieces across releases, so a change of these numbers makes every model cross its link once more.
// A smaller tensor is not worth two more hashes.
constexpr std::uint64_t kOwnPieceBytesMin = 1024;
// No graph is longer. More bytes without a known tensor are not worth a hash for every few kilobytes.
constexpr std::uint64_t kGraphBytesMax = 4U << 20U;
// Pieces of a graph have 512 bytes and on average 2^11 more.
constexpr std::uint64_t kGraphPieceBytesMin = 512;
constexpr unsigned kGraphBoundBits = 11;
constexpr std::uint64_t kHashedAtOnceBytes = 1U << 20U;

// The finaliser of SplitMix64, in place of the Gear hash's table of random numbers.
std::uint64_t gear(unsigned char byte) {
  std::uint64_t value = (byte + 1U) * 0x9e3779b97f4a7c15U;
  value = (value ^ (value >> 30U)) * 0xbf58476d1ce4e5b9U;
  value = (value ^ (value >> 27U)) * 0x94d049bb133111ebU;
  return value ^ (value >> 31U);
}

}  // namespace

Result<DividedFile> DividedFile::divide(const ByteSource& file, std::vector<ByteRange> tensors) {
  if (tensors.empty()) tensors = weight_ranges(file, kOwnPieceBytesMin);
  std::ranges::sort(tensors, {}, &ByteRange::offset);
  DividedFile pieces(file);
  for (const ByteRange& tensor : tensors) {
    const bool is_inside = tensor.offset <= file.size() && tensor.size <= file.size() - tensor.offset;
    // Tensors may share external data.
    if (!is_inside || tensor.size < kOwnPieceBytesMin || tensor.offset < pieces.bounds_.back()) continue;
    TIDELINE_CHECK_OK(pieces.divide_by_content(tensor.offset));
    pieces.divide_evenly(tensor.end());
  }
  TIDELINE_CHECK_OK(pieces.divide_by_content(file.size()));
  return pieces;
}

void DividedFile::divide_evenly(std::uint64_t end) {
  while (bounds_.back() < end) bounds_.push_back(std::min(end, bounds_.back() + wire::kPieceBytesMax));
}

// Content-defined chunking with a Gear hash (Xia et al., FastCDC, 2016): a bound depends on the 64 bytes before it.
Status DividedFile::divide_by_content(std::uint64_t end) {
  std::uint64_t at = bounds_.back();
  if (end - at > kGraphPieceBytesMin && end - at <= kGraphBytesMax) {
    TIDELINE_TRY(const std::string bytes, file_.slice(at, end - at).read());
    std::uint64_t hash = 0;
    for (const char byte : bytes) {
      hash = (hash << 1U) + gear(static_cast<unsigned char>(byte));
      const std::uint64_t size = ++at - bounds_.back();
      if (size == wire::kPieceBytesMax || (size >= kGraphPieceBytesMin && hash >> (64 - kGraphBoundBits) == 0))
        bounds_.push_back(at);
    }
  }
  divide_evenly(end);
  return {};
}

ByteRange DividedFile::at(std::uint64_t offset) const {
  const auto end = std::ranges::upper_bound(bounds_, offset);
  return {*(end - 1), *end - *(end - 1)};
}

Result<std::vector<wire::Piece>> DividedFile::describe(std::uint64_t offset, std::size_t count) const {
  std::vector<wire::Piece> pieces;
  std::string block;
  std::uint64_t block_begin = 0;
  for (auto end = std::ranges::upper_bound(bounds_, offset); end != bounds_.end() && pieces.size() < count; ++end) {
    const std::uint64_t begin = *(end - 1);
    if (*end > block_begin + block.size()) {
      block_begin = begin;
      TIDELINE_TRY(block, file_.slice(begin, kHashedAtOnceBytes).read());
    }
    const std::string_view piece = std::string_view(block).substr(begin - block_begin, *end - begin);
    pieces.push_back({static_cast<std::uint32_t>(piece.size()), sha256(piece)});
  }
  return pieces;
}

}  // namespace tideline
