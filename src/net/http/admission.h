// Admission: the authentication of one request, from its headers or, for DeepStack's clients, from its form. Not thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "core/base/log.h"
#include "net/http/credential.h"
#include "net/http/server.h"

namespace tideline::http {

// How much of a body is searched for the field `api_key`: it may follow a camera's full-size JPEG.
inline constexpr std::size_t kBytesBeforeKeyMax = std::size_t{8} << 20U;

// What a connection's socket tells of its peer.
struct PeerFacts {
  bool is_open_to = false;
  bool is_on_loopback = false;
  bool is_owner = false;
};
// Call it as soon as the connection is accepted: the account of a peer that has closed its socket cannot be told.
PeerFacts peer_facts(int socket, const Security& security);

class Admission {
 public:
  enum class State : std::uint8_t {
    kAdmitted,
    kPublic,     // a health probe, admitted without credentials
    kHashing,    // call check() again shortly
    kNeedsBody,  // call read_form() as the body arrives
    kRefused     // reply with refusal()
  };

  // `head`: the request without its body. `settings` and `refusals` must outlive the admission.
  Admission(const ServerSettings& settings, LogLimit& refusals, std::string client, const PeerFacts& peer, const Request& head,
            bool has_body);

  State state() const { return state_; }
  bool has_credential() const { return state_ == State::kAdmitted && !is_exempt_; }
  // Checks the credential again, against the current files.
  State check();
  // `body`: all that has arrived so far.
  State read_form(std::string_view body, bool is_complete);
  // Status 400, 401 or 429. Logs the refusal, unless it is only the challenge that starts a login.
  Response refusal() const;

 private:
  bool takes_keys() const;

  const ServerSettings& settings_;
  const Gate& gate_;
  LogLimit& refusals_;
  const std::string client_;
  Credential credential_;
  std::string form_type_;     // empty: the body is not searched
  std::size_t searched_ = 0;  // bytes of the body at the last search
  State state_ = State::kRefused;
  bool is_exempt_ = false;
  bool lacks_https_ = false;
  bool is_busy_ = false;
};

}  // namespace tideline::http
