#include "runtime/camera/video_piece.h"

#include "core/base/limits.h"
#include "core/endpoints/camera_limits.h"
#include "runtime/camera/frame_scale.h"
#include "runtime/camera/little_endian.h"

namespace tideline::camera {
namespace {

constexpr std::string_view kMagic("TLVIDEO\x01", 8);
constexpr std::size_t kCodecAt = 8, kAnewAt = 9, kShownAt = 10, kZeroAt = 11, kFramesAt = 12, kFirstAt = 16, kWidthAt = 24,
                      kHeightAt = 28, kSetupAt = 32, kPieceHeadBytes = 36;

Error no_piece() { return {ErrorCode::kCorrupt, "the camera's video data is invalid"}; }

// The next bytes, behind their length.
bool take_bytes(std::string_view& rest, std::size_t length, std::string_view& into) {
  if (length > rest.size()) return false;
  into = rest.substr(0, length);
  rest.remove_prefix(length);
  return true;
}

}  // namespace

bool is_video_piece(std::string_view bytes) { return bytes.starts_with(kMagic); }

std::string write_video_piece(const VideoPiece& piece) {
  std::size_t size = kPieceHeadBytes + piece.setup.size();
  for (const std::string_view frame : piece.frames) size += 4 + frame.size();
  std::string bytes(kPieceHeadBytes, '\0');
  bytes.reserve(size);
  kMagic.copy(bytes.data(), kMagic.size());
  put(&bytes[kCodecAt], static_cast<std::uint8_t>(piece.codec));
  put(&bytes[kAnewAt], static_cast<std::uint8_t>(piece.begins_anew));
  put(&bytes[kShownAt], piece.shown_before);
  put(&bytes[kFramesAt], static_cast<std::uint32_t>(piece.frames.size()));
  put(&bytes[kFirstAt], piece.first);
  put(&bytes[kWidthAt], piece.width);
  put(&bytes[kHeightAt], piece.height);
  put(&bytes[kSetupAt], static_cast<std::uint32_t>(piece.setup.size()));
  bytes.append(piece.setup);
  const auto append = [&](std::string_view part) {
    std::array<char, 4> length{};
    put(length.data(), static_cast<std::uint32_t>(part.size()));
    bytes.append(length.data(), length.size()).append(part);
  };
  for (const std::string_view frame : piece.frames) append(frame);
  if (!piece.scale.empty()) append(piece.scale);
  return bytes;
}

Result<VideoPiece> parse_video_piece(std::string_view bytes) {
  if (!is_video_piece(bytes) || bytes.size() < kPieceHeadBytes || bytes.size() > limits::kImageFileBytesMax) return no_piece();
  const char* const head = bytes.data();
  const auto codec = get<std::uint8_t>(head + kCodecAt);
  const auto begins_anew = get<std::uint8_t>(head + kAnewAt);
  const auto frames = get<std::uint32_t>(head + kFramesAt);
  VideoPiece piece{.codec = static_cast<VideoPiece::Codec>(codec),
                   .begins_anew = begins_anew != 0,
                   .first = get<std::uint64_t>(head + kFirstAt),
                   .width = get<std::uint32_t>(head + kWidthAt),
                   .height = get<std::uint32_t>(head + kHeightAt),
                   .setup = {},
                   .frames = {},
                   .shown_before = get<std::uint8_t>(head + kShownAt)};
  const std::size_t setup_bytes = get<std::uint32_t>(head + kSetupAt);
  const bool is_good = (codec == 1 || codec == 2) && begins_anew <= 1 && get<std::uint8_t>(head + kZeroAt) == 0 &&
                       frames > (piece.begins_anew ? piece.shown_before : 0U) && frames <= limits::kVideoPieceFramesMax &&
                       piece.width > 0 && piece.height > 0 && piece.width <= limits::kImageSideMax &&
                       piece.height <= limits::kImageSideMax &&
                       std::uint64_t{piece.width} * piece.height <= limits::kImagePixelsMax &&
                       setup_bytes <= (piece.begins_anew ? limits::kVideoSetupBytesMax : 0);
  std::string_view rest = bytes.substr(kPieceHeadBytes);
  if (!is_good || !take_bytes(rest, setup_bytes, piece.setup)) return no_piece();
  const auto take_part = [&](std::string_view& part) {
    std::string_view length;
    return take_bytes(rest, 4, length) && take_bytes(rest, get<std::uint32_t>(length.data()), part) && !part.empty();
  };
  for (std::uint32_t i = 0; i < frames; ++i)
    if (!take_part(piece.frames.emplace_back())) return no_piece();
  if (!rest.empty() && (!take_part(piece.scale) || piece.scale.size() > kScaleBytesMax)) return no_piece();
  if (!rest.empty()) return no_piece();
  return piece;
}

}  // namespace tideline::camera
