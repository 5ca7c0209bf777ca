#include "net/http/security.h"

#include <fmt/format.h>

#include "net/http/authenticator.h"
#include "net/http/server_certificate.h"

namespace tideline::http {

std::string Security::url(const Address& address) const {
  return fmt::format("{}://{}", certificate ? "https" : "http", to_string(address));
}

std::optional<std::string> Security::exposure(std::string_view what, const Address& address) const {
  if (is_loopback(address) || (authenticator && certificate)) return std::nullopt;
  const std::string_view problem =
      authenticator ? " without HTTPS: keys and passwords travel in clear; add --https-certificate and --https-key"
      : certificate ? " and has no password: anyone who reaches it can use it; add --api-key-file or --login-file"
                    : " and has no password: use only on a trusted network, or add --api-key-file or --login-file, and HTTPS";
  return fmt::format("{} at {}/ listens on a non-loopback address{}", what, url(address), problem);
}

Result<Security> open_security(const SecurityFiles& files) {
  if (files.certificate.empty() != files.key.empty())
    return Error{ErrorCode::kInvalidArgument, "HTTPS needs both --https-certificate and --https-key"};
  Security security;
  if (!files.api_keys.empty() || !files.logins.empty()) {
    auto authenticator = Authenticator::open(files.api_keys, files.logins);
    if (!authenticator) return with_context(authenticator.error(), "credentials");
    security.authenticator = std::move(*authenticator);
  }
  if (!files.certificate.empty()) {
    auto certificate = ServerCertificate::open(files.certificate, files.key);
    if (!certificate) return with_context(certificate.error(), "HTTPS");
    security.certificate = std::move(*certificate);
  }
  return security;
}

}  // namespace tideline::http
