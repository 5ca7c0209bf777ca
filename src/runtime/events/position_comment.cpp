#include "runtime/events/position_comment.h"

#include <charconv>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include <fmt/format.h>

namespace tideline {
namespace {

constexpr std::string_view kStartOfImage = "\xff\xd8";
// The marker of a comment, its length of 30 bytes, and the text in front of the digits.
constexpr std::string_view kPositionComment{"\xff\xfe\x00\x1eposition_ms=", 16};
constexpr std::size_t kPositionDigits = 16;

}  // namespace

std::string with_position(std::string jpeg, std::optional<double> position_ms) {
  if (position_ms && jpeg.starts_with(kStartOfImage))
    jpeg.insert(kStartOfImage.size(), fmt::format("{}{:0{}}", kPositionComment, std::llround(*position_ms), kPositionDigits));
  return jpeg;
}

std::optional<double> take_position(std::string& jpeg) {
  constexpr std::size_t kDigitsAt = kStartOfImage.size() + kPositionComment.size();
  if (jpeg.size() < kDigitsAt + kPositionDigits ||
      !std::string_view(jpeg).substr(kStartOfImage.size()).starts_with(kPositionComment))
    return std::nullopt;
  std::uint64_t position_ms = 0;
  const char* const end = jpeg.data() + kDigitsAt + kPositionDigits;
  if (std::from_chars(jpeg.data() + kDigitsAt, end, position_ms).ptr != end) return std::nullopt;
  jpeg.erase(kStartOfImage.size(), kPositionComment.size() + kPositionDigits);
  return static_cast<double>(position_ms);
}

}  // namespace tideline
