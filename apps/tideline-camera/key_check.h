// KeyCheck: whether a TLS server is the camera that the site knows (runtime/camera/known_keys.h). It is asked between the
// handshake and the request of every connection that may carry the password. Not thread-safe.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "runtime/camera/camera_link.h"
#include "teller.h"

namespace tideline::camera {

class KeyCheck {
 public:
  // `teller` must outlive it.
  KeyCheck(const KeyRule& rule, std::string_view address, Teller& teller);

  bool is_required() const { return rule_.is_checked; }
  // `chain`: certificates as PEM or DER, the server's own first. Accepts the first key ever, the known one, and one that an
  // authority of the system certifies for the address's host, and reports a new one.
  bool accepts(const std::vector<std::string>& chain);
  // The key that has been refused since the last call, if one has.
  std::optional<Sha256> take_refused() { return std::exchange(refused_, std::nullopt); }
  std::uint64_t accepted_count() const { return accepted_count_; }

 private:
  KeyRule rule_;
  std::string host_;
  Teller& teller_;
  std::optional<Sha256> refused_;
  std::uint64_t accepted_count_ = 0;
};

}  // namespace tideline::camera
