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

class Admission {
 public:
  enum class State : std::uint8_t {
    kAdmitted,
    kPublic,     // admitted without credentials
    kHashing,    // call check() again shortly
    kNeedsBody,  // call read_form() as the body arrives
    kRefused     // reply with refusal()
  };

  // `head`: the request without its body. `settings` and `refusals` must outlive the admission.
  Admission(const ServerSettings& settings, LogLimit& refusals, std::string client, const Request& head, bool has_body);

  State state() const { return state_; }
  // Checks the credential again, against the current files.
  State check();
  // `body`: all that has arrived so far.
  State read_form(std::string_view body, bool is_complete);
  // Status 401 or 429. Logs the refusal, unless it is only the challenge that starts a login.
  Response refusal() const;

 private:
  const ServerSettings& settings_;
  LogLimit& refusals_;
  const std::string client_;
  Credential credential_;
  std::string form_type_;     // empty: the body is not searched
  std::size_t searched_ = 0;  // bytes of the body at the last search
  State state_ = State::kRefused;
  bool is_busy_ = false;
};

}  // namespace tideline::http
