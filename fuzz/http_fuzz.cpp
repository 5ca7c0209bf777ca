// Any bytes as the requests of one connection to a server that requires credentials, as header values, and as key and login
// files. The server's reply has protected content only if the bytes can contain the key or the login.
#include <cstdint>
#include <cstdlib>
#include <string>

#include "core/base/characters.h"
#include "core/base/log.h"
#include "net/http/credential.h"
#include "net/http/form.h"
#include "net/http/protected_server_fixture.h"

using namespace tideline;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  set_log_level(LogLevel::kOff);
  static const http::ProtectedServer server;
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  const std::string lowered = lower_case(bytes);
  const auto has = [&](std::string_view text) { return lowered.find(text) != std::string::npos; };
  // Base64, percent signs and chunks can hide a secret.
  const bool may_authenticate = has(http::ProtectedServer::kKey) || has("basic") || has("%") || has("chunked");
  if (server.exchange(bytes).find(http::ProtectedServer::kContent) != std::string::npos && !may_authenticate) std::abort();

  const http::Credential credential = http::parse_credential("Basic " + std::string(bytes), "");
  if (credential.login && credential.login->password.size() > http::kSecretBytesMax) std::abort();
  const auto field = http::find_field("application/x-www-form-urlencoded", bytes, true, "api_key");
  if (field && field->size() > size) std::abort();
  if (const auto file = http::parse_key_file(bytes, "keys"); file.problem && file.digests.empty()) std::abort();
  if (const auto file = http::parse_login_file(bytes, "logins"); file.problem && file.hashes.empty()) std::abort();
  return 0;
}
