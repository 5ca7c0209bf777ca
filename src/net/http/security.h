// Security: who may use an HTTP server, and whether it serves HTTPS (docs/internals/http-security.md). The default is neither.
// A value; copies share the opened files, which are read again when they change. Thread-safe.
//
//   TIDELINE_TRY(const http::Security security, http::open_security({.api_keys = "/etc/tideline/api-keys"}));
//   TIDELINE_TRY(auto server, http::Server::open({.listen = address, .security = security}, handler));
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "core/base/address.h"
#include "core/base/result.h"

namespace tideline::http {

class Authenticator;
class ServerCertificate;

// Paths; empty: not used.
struct SecurityFiles {
  std::string api_keys = {};     // one key per line
  std::string logins = {};       // htpasswd: USER:HASH per line
  std::string certificate = {};  // PEM: the server's certificate, then the rest of its chain
  std::string key = {};          // PEM: its private key
};

struct Security {
  std::shared_ptr<Authenticator> authenticator = nullptr;    // null: no credentials are required
  std::shared_ptr<ServerCertificate> certificate = nullptr;  // null: plain HTTP
  // Paths for which GET and HEAD need no credentials, such as health probes. Called on the I/O thread: must not block.
  std::function<bool(std::string_view path)> is_public = nullptr;
  // Also accept the key in the form field `api_key`, as DeepStack's clients send it.
  bool accepts_form_key = false;

  // "https://HOST:PORT" or "http://HOST:PORT", without a trailing slash.
  std::string url(const Address& address) const;
  // The warning for a listener beyond loopback that lacks credentials or HTTPS. `what`: "the dashboard".
  std::optional<std::string> exposure(std::string_view what, const Address& address) const;
};

// Errors name the file and the line, never their content.
Result<Security> open_security(const SecurityFiles& files);

}  // namespace tideline::http
