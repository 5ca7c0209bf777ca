// The rule by which every HTTP listener is private (docs/internals/http-security.md#the-rule). Stateless; thread-safe.
//
//   TIDELINE_TRY(const http::Security security, http::protect(protection, {http::Purpose::kMetrics, address}));
//   TIDELINE_TRY(auto server, http::Server::open({.listen = address, .security = security}, handler));
//   TIDELINE_TRY(const std::string line, http::prepare_client(security, server->address(), "/metrics"));
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/address.h"
#include "core/base/result.h"
#include "core/platform/networks.h"
#include "net/http/security.h"

namespace tideline::http {

// The user's files, which replace what is generated. Empty: not given.
struct SecurityFiles {
  std::string api_keys = {};     // one key per line; they open no dashboard
  std::string logins = {};       // htpasswd: USER:HASH per line; they open no endpoint for pictures or readings
  std::string certificate = {};  // PEM: the server's certificate, then the rest of its chain
  std::string key = {};          // PEM: its private key
};

// What all listeners of a command share.
struct Protection {
  SecurityFiles files = {};
  std::vector<IpNetwork> open_to = {};
  std::string trust_folder = {};  // of the own authority; empty: the account's
};

// Each has its own generated key. kInference and kDashboard have kMetrics at the side gate, for /metrics. kPictures has readings
// there, and its caller sets Security::is_side_path.
enum class Purpose : std::uint8_t { kInference, kDashboard, kMetrics, kPictures };

struct Listener {
  Purpose purpose = Purpose::kDashboard;
  Address address = {};          // its port does not matter
  std::string public_host = {};  // of a proxy in front, as in a URL; a generated certificate covers it
};

// Whether the files load. Errors name the file and the line, never their content.
Status check_files(const SecurityFiles& files);
// Beyond loopback, this creates the authority and the certificate if they are needed and missing.
Result<Security> protect(const Protection& protection, const Listener& listener);
// Creates the key for `path`, and returns a line for the user with a curl command that requests it. The line has no secret. It is
// empty, and nothing is created, if the owner needs no generated file. `options`: further ones of curl.
Result<std::string> prepare_client(const Security& security, const Address& listening, std::string_view path,
                                   std::string_view options = {});

}  // namespace tideline::http
