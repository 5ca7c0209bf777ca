#include "teller.h"

#include <array>
#include <cerrno>
#include <cstdlib>

#include <sys/uio.h>
#include <unistd.h>

#include "core/endpoints/camera_limits.h"

namespace tideline::camera {
namespace {

constexpr std::chrono::seconds kSilenceMost{5};

}  // namespace

void Teller::frame(const Pictures& pictures, std::int64_t taken_ms) {
  for (const ScaledFrame& each : pictures.scaled) scaled(each);
  say(pictures.is_whole ? Message::Kind::kFrame : Message::Kind::kHead, taken_ms, pictures.jpeg);
}

void Teller::note(std::string_view warning) { say(Message::Kind::kNote, 0, warning.substr(0, limits::kCameraSentenceBytesMax)); }

void Teller::damage(std::string_view why, int frames) {
  say(Message::Kind::kDamage, frames, why.substr(0, limits::kCameraSentenceBytesMax));
}

void Teller::trouble(std::string_view sentence, Message::Cause cause) {
  say(Message::Kind::kTrouble, cause, sentence.substr(0, limits::kCameraSentenceBytesMax));
}

void Teller::waiting() {
  if (std::chrono::steady_clock::now() - last_ > kSilenceMost) say(Message::Kind::kWaiting, 0, {});
}

void Teller::say(Message::Kind kind, std::int64_t number, std::string_view bytes, std::string_view more) {
  auto head = message_head(kind, number, static_cast<std::uint32_t>(bytes.size() + more.size()));
  std::array<iovec, 3> parts{iovec{head.data(), head.size()}, iovec{const_cast<char*>(bytes.data()), bytes.size()},
                             iovec{const_cast<char*>(more.data()), more.size()}};
  while (parts[0].iov_len + parts[1].iov_len + parts[2].iov_len > 0) {
    const ssize_t written = ::writev(STDOUT_FILENO, parts.data(), parts.size());
    if (written < 0 && errno == EINTR) continue;
    if (written < 0) std::_Exit(EXIT_SUCCESS);
    auto left = static_cast<std::size_t>(written);
    for (iovec& part : parts) {
      const std::size_t gone = std::min(left, part.iov_len);
      part.iov_base = static_cast<char*>(part.iov_base) + gone;
      part.iov_len -= gone;
      left -= gone;
    }
  }
  last_ = std::chrono::steady_clock::now();
}

}  // namespace tideline::camera
