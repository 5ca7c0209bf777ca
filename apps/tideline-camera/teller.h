// Teller: writes the messages to the parent process (runtime/camera/camera_link.h), on standard output. Ends the program
// when the parent closes the pipe. Not thread-safe.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/units.h"
#include "runtime/camera/camera_link.h"

namespace tideline::camera {

// What is made of one frame.
struct Pictures {
  std::string jpeg;
  bool is_whole = true;  // false: `jpeg` is only a head
  std::vector<ScaledFrame> scaled = {};
};

class Teller {
 public:
  void frame(std::string_view jpeg, std::int64_t taken_ms) { say(Message::Kind::kFrame, taken_ms, jpeg); }
  void frame(const Pictures& pictures, std::int64_t taken_ms);
  // A frame as it is (runtime/camera/video_piece.h); `is_due`: as a picture, and not only for those behind it.
  void video(std::string_view piece, bool is_due, std::int64_t taken_ms) {
    say(is_due ? Message::Kind::kVideo : Message::Kind::kBetween, taken_ms, piece);
  }
  void shown(std::uint64_t packet) { say(Message::Kind::kShown, static_cast<std::int64_t>(packet), {}); }
  void scaled(const ScaledFrame& frame) { say(Message::Kind::kScaled, 0, *frame.png, '\n' + frame.scale); }
  // A block as runtime/camera/sound_block.h writes it.
  void sound(std::string_view block, std::int64_t taken_ms) { say(Message::Kind::kSound, taken_ms, block); }
  void coded(std::string_view bytes, Nanos took) { say(Message::Kind::kCoded, took.count(), bytes); }
  void skipped(int frames) { say(Message::Kind::kSkipped, frames, {}); }
  void key(const Sha256& trusted) { say(Message::Kind::kKey, 0, trusted.hex()); }
  void other_key(const Sha256& refused) { say(Message::Kind::kOtherKey, 0, refused.hex()); }
  void note(std::string_view warning);
  void damage(std::string_view why, int frames);
  void trouble(std::string_view sentence, Message::Cause cause = Message::kError);
  void end() { say(Message::Kind::kEnd, 0, {}); }
  // To be called often; says something only after some seconds of silence.
  void waiting();

 private:
  void say(Message::Kind kind, std::int64_t number, std::string_view bytes, std::string_view more = {});
  SteadyTime last_{};
};

}  // namespace tideline::camera
