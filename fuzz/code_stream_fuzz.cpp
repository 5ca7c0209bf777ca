// A stream of codes under any sequence of frames, losses, repetitions, restarts and foreign bytes. Each step is an action, a
// length and that many bytes. Whatever the decoder accepts of the encoder's packets must be the code that was sent.
#include <algorithm>
#include <array>
#include <cstdint>
#include <cstdlib>

#include "core/base/error_reason.h"
#include "core/codec/code_stream.h"

using namespace tideline;

namespace {

enum class Action : std::uint8_t { kSend, kLose, kRepeat, kRestartDecoder, kReshape, kForeign, kDamage, kCount };

class Ends {
 public:
  void step(Action action, std::string_view bytes) {
    if (action == Action::kRestartDecoder) decoder_ = {};
    if (action == Action::kReshape) shape_[1] = 1 + std::ssize(bytes) % 5;
    if (action == Action::kForeign) (void)CodeStream(decoder_).decode(shape_, bytes);
    if (action == Action::kSend || action == Action::kLose) encode(bytes);
    if (!packet_) return;
    if (action == Action::kSend || action == Action::kRepeat) deliver();
    if (action == Action::kDamage) damage(bytes);
  }

 private:
  // The bytes change some values of the previous code.
  void encode(std::string_view bytes) {
    sent_shape_ = shape_;
    code_.resize(static_cast<std::size_t>(shape_[1] * shape_[2] * shape_[3]));
    for (std::size_t i = 0; i < bytes.size(); ++i) code_[7 * i % code_.size()] = static_cast<std::byte>(bytes[i]);
    packet_ = encoder_.encode(shape_, code_);
  }

  void deliver() {
    const auto decoded = decoder_.decode(sent_shape_, *packet_);
    if (decoded ? !std::ranges::equal(decoded->span(), code_) : decoded.error().reason != ErrorReason::kVideoGap) std::abort();
    if (!decoded) encoder_.restart();
  }

  // As the packet that the decoder expects next, so that it reaches the range decoder.
  void damage(std::string_view bytes) const {
    std::string packet = CodeStream(encoder_).encode(sent_shape_, code_).value_or(*packet_);
    for (std::size_t i = 0; i + 1 < bytes.size(); i += 2)
      packet[static_cast<std::uint8_t>(bytes[i]) % packet.size()] = bytes[i + 1];
    (void)CodeStream(decoder_).decode(shape_, packet);
  }

  CodeStream encoder_, decoder_;
  std::array<std::int64_t, 4> shape_{1, 3, 9, 11}, sent_shape_ = shape_;
  std::vector<std::byte> code_;
  std::optional<std::string> packet_;
};

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  Ends ends;
  for (std::string_view rest(reinterpret_cast<const char*>(data), size); rest.size() >= 2;) {
    const std::string_view bytes = rest.substr(2, static_cast<std::uint8_t>(rest[1]));
    ends.step(static_cast<Action>(static_cast<std::uint8_t>(rest[0]) % static_cast<int>(Action::kCount)), bytes);
    rest.remove_prefix(2 + bytes.size());
  }
  return 0;
}
