// What `tideline` and `tideline-camera` say to each other, by pipes: settings in, messages out. The second reads what strangers
// send and is not trusted: everything is checked before memory is taken. Pure.
//
// A message: u32 length of its bytes, u8 kind, i64 number (all little-endian), bytes.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "core/base/hash.h"
#include "core/base/result.h"
#include "runtime/camera/camera.h"

namespace tideline::camera {

// The first two lines on standard input, without the last line end and without the demand.
std::string settings_text(const CameraSettings& settings);
Result<CameraSettings> parse_settings(std::string_view text);
// What the program requires of a camera's TLS key (known_keys.h).
struct KeyRule {
  bool is_checked = false;
  std::optional<Sha256> known = {};  // nothing: the first one that it meets
  bool operator==(const KeyRule&) const = default;
};
// The third line, without its end.
std::string key_rule_text(const KeyRule& rule);
Result<KeyRule> parse_key_rule(std::string_view text);
// Each further line, without its end. Scales above the limits of runtime/camera/frame_scale.h become a demand for whole frames.
std::string demand_text(const FrameDemand& demand);
Result<FrameDemand> parse_demand(std::string_view text);

struct Message {
  // After kLogin the program ends, because only its parent knows when to try again.
  enum Cause : std::uint8_t { kError = 0, kTimeout = 1, kLogin = 2 };
  enum class Kind : std::uint8_t {
    kFrame = 1,      // number: when it was taken, in ms since 1970; bytes: a JPEG
    kDamage = 2,     // number: so many frames since the last such message were damaged; bytes: why input was unusable
    kTrouble = 3,    // an attempt has failed; number: a Cause; bytes: why, without the address
    kWaiting = 4,    // nothing new; said so often that silence means that the program hangs
    kEnd = 5,        // the file is over
    kVideo = 6,      // as kFrame; bytes: a frame as it is (runtime/camera/video_piece.h)
    kBetween = 7,    // the same of one that only later ones need
    kScaled = 8,     // of the frame that follows; bytes: a PNG, a line end, its scale
    kHead = 9,       // as kFrame; bytes: only the head of a JPEG
    kSkipped = 10,   // number: so many frames were due, and were skipped to catch up
    kNote = 11,      // bytes: a warning for the log
    kSound = 12,     // number: when its first sample was taken; bytes: a block (runtime/camera/sound_block.h)
    kCoded = 13,     // number: processor time in ns; bytes: the reply to a CodingRequest (runtime/camera/scaled_video.h)
    kKey = 14,       // bytes: the fingerprint of a TLS key that has passed the check, and is not the known one
    kOtherKey = 15,  // bytes: that of a key that has failed it; the program then ends
    kShown = 16,     // of the frame that follows; number: that of its packet, which has come as kBetween
  };
  Kind kind = Kind::kWaiting;
  std::int64_t number = 0;
  std::string bytes;
  bool operator==(const Message&) const = default;
};

// REQUIRES: the bytes of a kScaled message that MessageReader has returned.
ScaledFrame scaled_frame_in(std::string bytes);

inline constexpr std::size_t kMessageHeadBytes = 13;
// What precedes a message's bytes.
std::array<char, kMessageHeadBytes> message_head(Message::Kind kind, std::int64_t number, std::uint32_t length);

// Puts messages together from whatever pieces they come in, without copying their bytes. Not thread-safe.
//   read(fd, reader.room().data(), reader.room().size()) -> reader.filled(count)
class MessageReader {
 public:
  // Where the next bytes belong; never empty.
  std::span<char> room();
  // So many have come there: the message that they complete, if they do. kCorrupt: nothing after that can be understood.
  Result<std::optional<Message>> filled(std::size_t count);

 private:
  std::array<char, kMessageHeadBytes> head_{};
  bool has_head_ = false;
  std::size_t filled_ = 0;  // of the head, or of the message's bytes
  Message message_;
};

}  // namespace tideline::camera
