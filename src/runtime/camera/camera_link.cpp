#include "runtime/camera/camera_link.h"

#include <algorithm>
#include <charconv>
#include <cmath>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/base/units.h"
#include "core/endpoints/camera_limits.h"
#include "core/endpoints/hwaccel.h"
#include "runtime/camera/frame_scale.h"
#include "runtime/camera/little_endian.h"
#include "runtime/camera/video_piece.h"

namespace tideline::camera {
namespace {

std::uint64_t bytes_max(Message::Kind kind) {
  switch (kind) {
    case Message::Kind::kFrame:
    case Message::Kind::kScaled:
    case Message::Kind::kVideo:
    case Message::Kind::kBetween: return limits::kImageFileBytesMax;
    case Message::Kind::kHead:
    case Message::Kind::kNote:
    case Message::Kind::kKey:
    case Message::Kind::kOtherKey:
    case Message::Kind::kDamage:
    case Message::Kind::kTrouble: return limits::kCameraSentenceBytesMax;
    case Message::Kind::kCoded: return limits::kImageFileBytesMax;
    case Message::Kind::kSound: return kSoundMessageBytesMax;
    case Message::Kind::kSkipped:
    case Message::Kind::kShown:
    case Message::Kind::kWaiting:
    case Message::Kind::kEnd: break;
  }
  return 0;
}

// The third number of the settings.
enum Content : int {
  kPictures,
  kVideoPieces,
  kSoundInRealTime,
  kSoundAtOnce,
  kPicturesAtOnce,
  kVideoPiecesAtOnce,
  kPicturesWithVideo
};

bool is_sound(int content) { return content == kSoundInRealTime || content == kSoundAtOnce; }

int content_of(const CameraSettings& settings) {
  if (settings.sound) return settings.real_time ? kSoundInRealTime : kSoundAtOnce;
  if (!settings.real_time) return settings.video ? kVideoPiecesAtOnce : kPicturesAtOnce;
  if (settings.video) return kVideoPieces;
  return settings.keeps_video ? kPicturesWithVideo : kPictures;
}

Error damaged() { return {ErrorCode::kCorrupt, "the camera process sent an invalid message"}; }

template <typename T>
bool take_number(std::string_view& line, T& value) {
  const auto [end, error] = std::from_chars(line.data(), line.data() + line.size(), value);
  if (error != std::errc()) return false;
  line.remove_prefix(static_cast<std::size_t>(end - line.data()));
  if (line.starts_with(' ')) line.remove_prefix(1);
  return true;
}

}  // namespace

std::string settings_text(const CameraSettings& settings) {
  const std::string last = settings.sound && settings.channel > 0 ? std::to_string(settings.channel) : settings.hwaccel;
  return fmt::format("{} {} {} {} {}\n{}", settings.rate_hz, settings.key_frames ? 1 : 0, content_of(settings),
                     settings.timeout.count(), last, settings.address);
}

Result<CameraSettings> parse_settings(std::string_view text) {
  CameraSettings settings;
  const std::size_t end = text.find('\n');
  std::string_view line = text.substr(0, end);
  int key_frames = 0, content = 0;
  std::int64_t timeout_ms = 0;
  const bool is_good =
      end != std::string_view::npos && take_number(line, settings.rate_hz) && take_number(line, key_frames) &&
      take_number(line, content) && take_number(line, timeout_ms) &&
      (line.empty() || parse_hwaccel(line) || (is_sound(content) && take_number(line, settings.channel) && line.empty())) &&
      settings.rate_hz >= 0 && settings.rate_hz <= limits::kCameraRateMax && timeout_ms > 0 &&
      std::chrono::milliseconds(timeout_ms) <= limits::kSourceTimeoutMax;
  if (!is_good) return Error{ErrorCode::kInvalidArgument, "expected settings as `tideline` writes them"};
  settings.key_frames = key_frames != 0;
  settings.video = content == kVideoPieces || content == kVideoPiecesAtOnce;
  settings.keeps_video = content == kPicturesWithVideo;
  settings.sound = is_sound(content);
  settings.real_time = content != kSoundAtOnce && content != kPicturesAtOnce && content != kVideoPiecesAtOnce;
  settings.timeout = std::chrono::milliseconds(timeout_ms);
  settings.hwaccel = line;
  settings.address = text.substr(end + 1);
  return settings;
}

std::string key_rule_text(const KeyRule& rule) { return !rule.is_checked ? "any" : rule.known ? rule.known->hex() : "first"; }

Result<KeyRule> parse_key_rule(std::string_view text) {
  if (text == "any" || text == "first") return KeyRule{.is_checked = text == "first"};
  TIDELINE_TRY(const Sha256 known, parse_sha256(text));
  return KeyRule{.is_checked = true, .known = known};
}

std::string demand_text(const FrameDemand& demand) {
  std::string text = demand.whole ? "1" : "0";
  std::size_t count = 0;
  for (const std::string& scale : demand.scales) {
    if (count++ < kScalesMax && scale.size() <= kScaleBytesMax && scale.find_first_of("\t\n") == std::string::npos)
      text += '\t' + scale;
    else
      text.front() = '1';
  }
  return text;
}

Result<FrameDemand> parse_demand(std::string_view text) {
  const Error invalid{ErrorCode::kInvalidArgument, "expected a demand as `tideline` writes it"};
  if (!text.starts_with('0') && !text.starts_with('1')) return invalid;
  FrameDemand demand{.whole = text.front() == '1'};
  for (text.remove_prefix(1); !text.empty();) {
    const std::size_t end = std::min(text.find('\t', 1), text.size());
    if (text.front() != '\t' || end - 1 > kScaleBytesMax || demand.scales.size() == kScalesMax) return invalid;
    demand.scales.emplace_back(text.substr(1, end - 1));
    text.remove_prefix(end);
  }
  return demand;
}

ScaledFrame scaled_frame_in(std::string bytes) {
  const std::size_t end = bytes.rfind('\n');
  std::string scale = bytes.substr(end + 1);
  bytes.resize(end);
  return {std::move(scale), std::make_shared<const std::string>(std::move(bytes))};
}

std::array<char, kMessageHeadBytes> message_head(Message::Kind kind, std::int64_t number, std::uint32_t length) {
  std::array<char, kMessageHeadBytes> head{};
  put(head.data(), length);
  put(head.data() + 4, static_cast<std::uint8_t>(kind));
  put(head.data() + 5, number);
  return head;
}

std::span<char> MessageReader::room() {
  return (has_head_ ? std::span<char>(message_.bytes) : std::span<char>(head_)).subspan(filled_);
}

Result<std::optional<Message>> MessageReader::filled(std::size_t count) {
  filled_ += count;
  if (!room().empty()) return std::optional<Message>();
  filled_ = 0;
  if (!has_head_) {
    const auto length = get<std::uint32_t>(head_.data());
    const auto kind = get<std::uint8_t>(head_.data() + 4);
    message_ = {static_cast<Message::Kind>(kind), get<std::int64_t>(head_.data() + 5), {}};
    if (kind < 1 || kind > static_cast<std::uint8_t>(Message::Kind::kShown) || length > bytes_max(message_.kind))
      return damaged();
    message_.bytes.resize(length);
    has_head_ = length > 0;
    if (has_head_) return std::optional<Message>();
  }
  has_head_ = false;
  // Whoever takes the frame decodes it with care; what is no JPEG at all should not get so far.
  if (message_.kind == Message::Kind::kScaled && !message_.bytes.starts_with("\x89PNG\r\n")) return damaged();
  const bool is_jpeg = message_.kind == Message::Kind::kFrame || message_.kind == Message::Kind::kHead;
  if (is_jpeg && !message_.bytes.starts_with("\xff\xd8")) return damaged();
  const bool is_video = message_.kind == Message::Kind::kVideo || message_.kind == Message::Kind::kBetween;
  if (is_video && !is_video_piece(message_.bytes)) return damaged();
  if (message_.number < 0) return damaged();
  return std::optional<Message>(std::move(message_));
}

}  // namespace tideline::camera
