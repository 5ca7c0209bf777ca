// Security: whom an HTTP server admits, and whether it serves HTTPS (docs/internals/http-security.md). A command gets it from
// protect() in protection.h; the default admits everyone in clear. A value; copies share the opened files, which are read again
// when they change. Thread-safe.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/address.h"
#include "core/platform/networks.h"

namespace tideline::http {

class Authenticator;
class GeneratedKey;
class ServerCertificate;

// Who needs no credential. The owner is as in core/platform/peer_account.h.
enum class Exempt : std::uint8_t { kNobody, kOwner, kEveryone };

// What opens some paths of a server. One valid credential is enough.
struct Gate {
  Exempt exempt = Exempt::kEveryone;
  std::shared_ptr<Authenticator> given = nullptr;             // the user's keys and logins
  std::vector<std::shared_ptr<GeneratedKey>> generated = {};  // the first is the one to tell clients of
};

struct Security {
  Gate gate = {};
  // Replaces `gate` for the paths of a second purpose, such as /metrics.
  Gate side_gate = {};
  // This and the next are called on the I/O thread, and must not block.
  std::function<bool(std::string_view path)> is_side_path = nullptr;
  // Health probes: GET and HEAD need neither a credential nor HTTPS.
  std::function<bool(std::string_view path)> is_public = nullptr;
  // Also accept the key in the form field `api_key`, as DeepStack's clients send it.
  bool accepts_form_key = false;
  // Peers that need neither a credential nor HTTPS.
  std::vector<IpNetwork> open_to = {};
  std::shared_ptr<ServerCertificate> certificate = nullptr;  // null: plain HTTP
  // The file with which clients verify a generated certificate. If it is set, peers on loopback need no HTTPS.
  std::string authority = {};

  const Gate& gate_of(std::string_view path) const { return is_side_path && is_side_path(path) ? side_gate : gate; }
  // "https://HOST:PORT" or "http://HOST:PORT", without a trailing slash.
  std::string url(const Address& address) const { return (certificate ? "https://" : "http://") + to_string(address); }
};

}  // namespace tideline::http
