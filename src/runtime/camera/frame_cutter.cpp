#include "runtime/camera/frame_cutter.h"

#include <algorithm>
#include <cctype>
#include <utility>

#include <fmt/format.h>

#include "core/base/file_text.h"
#include "core/base/units.h"
#include "core/image/jpeg_header.h"
#include "core/tensor/npy.h"

namespace tideline::camera {
namespace {

constexpr std::string_view kJpegStart("\xff\xd8\xff", 3);
constexpr std::string_view kPngStart("\x89PNG\r\n\x1a\n", 8);
constexpr std::string_view kNpyStart("\x93NUMPY", 6);
// Markers of a JPEG (ITU T.81, table B.1).
constexpr std::uint8_t kJpegBegin = 0xd8, kJpegEnd = 0xd9, kJpegScan = 0xda, kJpegQuantisation = 0xdb, kJpegInterval = 0xdd,
                       kJpegHuffman = 0xc4, kJpegReserved = 0xc8, kJpegArithmetic = 0xcc, kJpegComment = 0xfe;
// A multipart stream has a few lines between its frames: more is something else.
constexpr std::size_t kTextMax = 4096;
// Cameras append vendor data or the rest of a buffer to a JPEG. Less than the tables of a JPEG take, so that a frame which has
// lost its start still counts as damage.
constexpr std::size_t kTrailerMax = 128;
// Some encoders pad their segments. Decoders skip such bytes with a warning.
constexpr std::size_t kStrayMax = 32;
// So many starts in the same bytes may turn out to be none before all of these are passed over: whatever a stream holds, a byte
// of it is read a few times and no more.
constexpr int kTriesMax = 16;
// Enough to name another format.
constexpr std::size_t kMagicBytes = 16;
constexpr const char* kBreaksOff = "a frame is truncated by the start of the next one";

Error broken(std::string what) { return {ErrorCode::kCorrupt, std::move(what)}; }

std::size_t number_at(std::string_view bytes, std::size_t at) { return static_cast<unsigned char>(bytes[at]); }

bool is_text(std::uint8_t byte) { return (byte >= 0x20 && byte < 0x7f) || (byte >= '\t' && byte <= '\r'); }

bool is_frame_header(std::uint8_t code) {
  return code >= 0xc0 && code <= 0xcf && code != kJpegHuffman && code != kJpegReserved && code != kJpegArithmetic;
}

// Whether a JPEG's segment can follow the marker `code` in its head.
bool is_segment(std::uint8_t code) {
  return (code >= 0xc0 && code <= 0xcf && code != kJpegReserved) || code == kJpegScan || code == kJpegQuantisation ||
         code == kJpegInterval || (code >= 0xe0 && code <= 0xef) || code == kJpegComment;
}

// Pixels that belong to no thumbnail: a segment whose length is wrong has swallowed the rest of its picture.
bool has_own_scan(std::string_view segment) {
  bool is_in_thumbnail = false;
  for (std::size_t at = segment.find('\xff'); at != std::string_view::npos && at + 3 < segment.size();
       at = segment.find('\xff', at + 1)) {
    const std::size_t code = number_at(segment, at + 1);
    if (code == kJpegBegin) is_in_thumbnail = true;
    if (code == kJpegEnd) is_in_thumbnail = false;
    const std::size_t length = number_at(segment, at + 2) << 8 | number_at(segment, at + 3);
    if (code == kJpegScan && !is_in_thumbnail && length >= 8 && length <= 14 && length % 2 == 0) return true;
  }
  return false;
}

// Whether a segment is as long as its content says: decoders refuse it otherwise.
bool is_sound(std::uint8_t code, std::string_view segment) {
  std::size_t at = 0;
  if (code == kJpegQuantisation) {
    while (at < segment.size()) at += number_at(segment, at) >> 4 == 0 ? 65 : 129;
    return at == segment.size();
  }
  if (code == kJpegHuffman) {
    while (at + 17 <= segment.size()) {
      std::size_t symbols = 0;
      for (std::size_t i = 1; i <= 16; ++i) symbols += number_at(segment, at + i);
      at += 17 + symbols;
    }
    return at == segment.size();
  }
  if (code == kJpegInterval) return segment.size() == 2;
  if (code == kJpegArithmetic) return segment.size() % 2 == 0;
  if (code == kJpegScan) return !segment.empty() && segment.size() == 4 + 2 * number_at(segment, 0);
  if (is_frame_header(code)) return segment.size() >= 6 && segment.size() == 6 + 3 * number_at(segment, 5);
  return !has_own_scan(segment);
}

}  // namespace

void FrameCutter::add(std::string_view bytes) {
  if (bytes.empty()) return;
  is_quiet_ = false;
  bytes_.append(bytes);
}

void FrameCutter::drop(std::size_t bytes) {
  begin_ += bytes;
  kind_ = Kind::kUnknown;
  at_ = unbroken_ = 0;
  in_scan_ = false;
  tried_ -= std::min(tried_, bytes);
  head_end_ -= std::min(head_end_, bytes);
  if (tried_ == 0) tries_ = 0;
  if (begin_ <= bytes_.size() / 2) return;
  bytes_.erase(0, begin_);
  begin_ = 0;
}

void FrameCutter::give_up() {
  is_doubted_ = true;
  if (kind_ == Kind::kJpeg && !in_scan_) head_end_ = at_;
  tried_ = std::max(tried_, kind_ == Kind::kJpeg ? std::min(at_, frame_bytes_max_) : unbroken_);
  drop(++tries_ > kTriesMax ? std::max<std::size_t>(tried_, 1) : 1);
}

std::optional<FrameCutter::Cut> FrameCutter::say(const Error& error) {
  if (std::exchange(is_said_, true)) return std::nullopt;
  return Cut{.frame = {}, .damage = error.message};
}

std::optional<FrameCutter::Cut> FrameCutter::next() {
  while (true) {
    if (kind_ == Kind::kUnknown) {
      if (const Status found = find_start(); !found)
        if (auto said = say(found.error())) return said;
      if (kind_ == Kind::kUnknown) return std::nullopt;
    }
    auto end = find_end();
    // What is promised counts before it has come.
    if (end && std::max(end->value_or(0), at_) > frame_bytes_max_)
      end = Error{ErrorCode::kOverloaded, fmt::format("a frame is larger than {}", format_bytes(frame_bytes_max_))};
    if (end && !*end && is_over_) {
      // Of pixels there may be enough.
      if (in_scan_)
        end = std::optional(left().size());
      else
        end = broken(fmt::format("the last frame was cut off after {} bytes", left().size()));
    }
    if (!end) {
      give_up();
      if (auto said = say(end.error())) return said;
      continue;
    }
    if (!*end) return std::nullopt;
    if (kind_ == Kind::kJpeg && is_further_image(**end)) {
      trailer_ = kTrailerMax;
      drop(**end);
      continue;
    }
    if (is_doubted_ && kind_ == Kind::kJpeg) {
      const auto is_inner = is_thumbnail(**end);
      if (!is_inner && !is_quiet_) return std::nullopt;
      if (is_inner.value_or(false)) {
        drop(**end);
        continue;
      }
    }
    Cut cut{.frame = std::string(left().substr(0, **end)), .damage = {}};
    // Where the end of one is missing, the start of the next may be, too.
    is_doubted_ = kind_ == Kind::kJpeg && number_at(cut.frame, cut.frame.size() - 1) != kJpegEnd;
    is_said_ = false;
    further_images_.clear();
    if (kind_ == Kind::kJpeg)
      if (const auto header = read_jpeg_header(cut.frame)) further_images_ = further_image_sizes(*header);
    text_ = 0;
    is_at_line_start_ = true;
    other_format_.clear();
    trailer_ = kind_ == Kind::kJpeg && !is_doubted_ ? kTrailerMax : 0;
    drop(**end);
    return cut;
  }
}

std::optional<FrameCutter::Kind> FrameCutter::kind_at(std::size_t at) const {
  const std::string_view rest = left().substr(at);
  for (const auto& [start, kind] : {std::pair{kJpegStart, Kind::kJpeg}, {kPngStart, Kind::kPng}, {kNpyStart, Kind::kNpy}}) {
    if (rest.empty() || rest[0] != start[0]) continue;
    if (rest.starts_with(start)) return kind;
    if (rest.size() < start.size() && start.starts_with(rest) && !is_over_) return std::nullopt;
  }
  return Kind::kUnknown;
}

Status FrameCutter::find_start() {
  bool is_clean = true;
  std::size_t at = 0;
  for (; has(at + 1); ++at) {
    const auto kind = kind_at(at);
    if (kind == Kind::kUnknown) {
      // The first damage is reported at once, so what follows it must not change the message.
      if (is_clean && is_at_line_start_ && other_format_.empty()) {
        if (!has(at + kMagicBytes) && !is_quiet_) break;
        other_format_ = mistaken_for(left().substr(at, kMagicBytes));
      }
      is_at_line_start_ = byte(at) == '\n';
      if (byte(at) == 0 || (is_text(byte(at)) && ++text_ <= kTextMax)) continue;
      is_doubted_ = true;
      if (trailer_ > 0)
        --trailer_;
      else
        is_clean = false;
      continue;
    }
    drop(at);
    at = 0;
    kind_ = kind.value_or(Kind::kUnknown);
    break;
  }
  if (kind_ == Kind::kUnknown) drop(at);
  if (is_clean) return {};
  return broken("expected a JPEG, a PNG or an .npy array, found other data" + other_format_);
}

Result<std::optional<std::size_t>> FrameCutter::find_end() {
  switch (kind_) {
    case Kind::kJpeg: return end_of_jpeg();
    case Kind::kPng: return end_of_png();
    case Kind::kNpy: return end_of_npy();
    case Kind::kUnknown: break;
  }
  return std::optional<std::size_t>();
}

Result<std::optional<std::size_t>> FrameCutter::end_of_jpeg() {
  if (at_ == 0) at_ = 2;
  while (!in_scan_) {
    if (!has(at_ + 2)) return std::optional<std::size_t>();
    TIDELINE_TRY(const bool is_at_marker, skip_stray_bytes());
    if (!is_at_marker) return std::optional<std::size_t>();
    const std::uint8_t code = byte(at_ + 1);
    if (code == kJpegEnd) return std::optional(at_ + 2);
    if (code == 0xff) {
      ++at_;
      continue;
    }
    if (!is_segment(code)) return broken("a JPEG has an invalid marker");
    if (!has(at_ + 4)) return std::optional<std::size_t>();
    const std::size_t length = std::size_t{byte(at_ + 2)} << 8 | byte(at_ + 3);
    if (length >= 2 && !has(at_ + 2 + length)) return std::optional<std::size_t>();
    if (length < 2 || !is_sound(code, left().substr(at_ + 4, length - 2))) return broken("a JPEG has an invalid segment length");
    at_ += 2 + length;
    in_scan_ = code == kJpegScan;
  }
  // Behind the first pixels nothing but the end, or the next picture, has these markers: what else is wrong the decoder sees.
  std::optional<std::size_t> end;
  bool has_other_head = false;
  while (!end && !has_other_head && (has(at_ + 3) || (has(at_ + 2) && byte(at_ + 1) == kJpegEnd))) {
    if (byte(at_) != 0xff) {
      at_ = std::min(left().find('\xff', at_), left().size());
      continue;
    }
    const std::uint8_t code = byte(at_ + 1);
    has_other_head = is_frame_header(code);
    if (code == kJpegEnd)
      end = at_ + 2;
    else if (code == kJpegBegin && byte(at_ + 2) == 0xff)
      end = at_;
    else if (!has_other_head)
      ++at_;
  }
  if (const auto other = next_start(end || has_other_head ? at_ : left().size())) {
    at_ = *other;
    return other;
  }
  if (has_other_head) return broken("a JPEG has the header of another JPEG in its pixel data");
  return end;
}

Result<bool> FrameCutter::skip_stray_bytes() {
  const std::size_t stray = left().substr(at_, kStrayMax + 1).find('\xff');
  if (stray == 0) return true;
  const bool has_marker = stray != std::string_view::npos;
  if (!has(at_ + (has_marker ? stray + 2 : kStrayMax + 1))) return false;
  if (!has_marker || !is_segment(byte(at_ + stray + 1))) return broken("a JPEG is missing a marker");
  at_ += stray;
  return true;
}

std::optional<std::size_t> FrameCutter::next_start(std::size_t end) {
  const std::string_view seen = left().substr(0, end);
  std::size_t first = std::string_view::npos;
  // Arrays may hold pictures.
  for (const std::string_view start : {kNpyStart, kPngStart})
    if (start == kNpyStart || kind_ != Kind::kNpy) first = std::min(first, seen.find(start, std::max<std::size_t>(unbroken_, 1)));
  if (first != std::string_view::npos) return unbroken_ = first;
  if (seen.size() >= kPngStart.size()) unbroken_ = std::max(unbroken_, seen.size() - kPngStart.size() + 1);
  return std::nullopt;
}

Result<std::optional<std::size_t>> FrameCutter::end_of_png() {
  if (at_ == 0) at_ = kPngStart.size();
  while (true) {
    if (next_start(at_ + 8)) return broken(kBreaksOff);
    if (!has(at_ + 8)) return std::optional<std::size_t>();
    std::size_t length = 0;
    for (std::size_t i = 0; i < 4; ++i) length = length << 8 | byte(at_ + i);
    const std::string_view type = left().substr(at_ + 4, 4);
    if (length > 0x7fffffff || !std::all_of(type.begin(), type.end(), [](unsigned char c) { return std::isalpha(c) != 0; }))
      return broken("a PNG has an invalid chunk");
    const bool is_last = type == "IEND";
    if (is_last && length > 0) return broken("a PNG has an end chunk that is not empty");
    if (is_last && !has(at_ + 12)) return std::optional<std::size_t>();
    at_ += 12 + length;
    if (is_last) return std::optional(at_);
    if (at_ > frame_bytes_max_) return std::optional<std::size_t>();
  }
}

Result<std::optional<std::size_t>> FrameCutter::end_of_npy() {
  if (at_ == 0) {
    TIDELINE_TRY(const auto whole, npy_bytes(left()));
    if (!whole) return std::optional<std::size_t>();
    at_ = static_cast<std::size_t>(*whole);
    if (at_ > frame_bytes_max_) return std::optional<std::size_t>();
  }
  if (next_start(at_)) return broken(kBreaksOff);
  if (!has(at_)) return std::optional<std::size_t>();
  // One that has lost a few bytes ends in the start of the next.
  for (std::size_t lost = kNpyStart.size() - 1; lost > 0; --lost) {
    const std::string_view seen = left().substr(at_ - lost, kNpyStart.size());
    if (!kNpyStart.starts_with(seen)) continue;
    if (seen.size() == kNpyStart.size()) return broken(kBreaksOff);
    if (!is_quiet_) return std::optional<std::size_t>();
  }
  return std::optional(at_);
}

// Editors remove the further images and keep the list, so the size must match. It may include padding.
bool FrameCutter::is_further_image(std::size_t end) {
  const auto listed =
      std::ranges::find_if(further_images_, [&](std::size_t size) { return size >= end && size - end <= kTrailerMax; });
  if (listed == further_images_.end()) return false;
  further_images_.erase(listed);
  return true;
}

std::optional<bool> FrameCutter::is_thumbnail(std::size_t end) const {
  const std::size_t gap_end = end + kTextMax;
  for (; has(end + 1) && end < gap_end; ++end) {
    // The damage may be right behind it.
    if (end == head_end_) return true;
    if (byte(end) == 0) continue;
    if (byte(end) != 0xff) return false;
    if (!has(end + 2)) return std::nullopt;
    return is_segment(byte(end + 1));
  }
  return end < gap_end ? std::nullopt : std::optional(false);
}

}  // namespace tideline::camera
