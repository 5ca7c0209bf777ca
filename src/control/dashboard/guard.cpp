#include "control/dashboard/guard.h"

#include <arpa/inet.h>

#include <algorithm>

#include <fmt/format.h>

#include "core/base/address.h"
#include "core/base/text.h"
#include "net/http/form.h"
#include "net/http/server_certificate.h"

namespace tideline::page {
namespace {

using http::is_same_word;

// Without the port.
std::string_view host_of(std::string_view text) {
  if (text.starts_with('[')) return text.substr(0, std::min(text.find(']'), text.size() - 1) + 1);
  return text.substr(0, text.find(':'));
}

bool is_address(std::string_view host) {
  in6_addr ignored{};
  if (host.starts_with('[') && host.ends_with(']'))
    return ::inet_pton(AF_INET6, std::string(host.substr(1, host.size() - 2)).c_str(), &ignored) == 1;
  return ::inet_pton(AF_INET, std::string(host).c_str(), &ignored) == 1;
}

http::Response refuse(std::string why) { return {.status = 403, .type = "text/plain", .body = std::move(why)}; }

}  // namespace

Result<PublicUrl> parse_public_url(std::string_view text) {
  const auto invalid = [&](std::string_view why) {
    return Error{ErrorCode::kInvalidArgument, fmt::format("[page] --dashboard-url '{}' {}", printable(text, 100), why)};
  };
  if (text.find('@') != std::string_view::npos)
    return Error{ErrorCode::kInvalidArgument, "[page] --dashboard-url takes no user or password: set these in the proxy"};
  const bool is_secure = is_same_word(text.substr(0, 8), "https://");
  if (!is_secure && !is_same_word(text.substr(0, 7), "http://")) return invalid("must start with https:// or http://");
  std::string_view authority = text.substr(is_secure ? 8 : 7);
  if (authority.ends_with('/')) authority.remove_suffix(1);
  if (authority.find_first_of("/?#") != std::string_view::npos)
    return invalid("has a path: the dashboard must be at the root of its own host name or port");
  const std::string_view host = host_of(authority);
  const std::uint16_t usual_port = is_secure ? 443 : 80;
  const auto address = parse_address(host == authority ? fmt::format("{}:{}", host, usual_port) : std::string(authority));
  if (host.empty() || !address || address->port == 0) return invalid("has no valid host name or port");
  // Browsers leave the usual port out.
  const std::string port = address->port == usual_port ? "" : fmt::format(":{}", address->port);
  return PublicUrl{.host = std::string(host), .origin = fmt::format("{}://{}{}", is_secure ? "https" : "http", host, port)};
}

std::optional<http::Response> refuse_stranger(const http::Request& request, std::string_view own_name, const PublicUrl& proxy,
                                              const http::Security& security) {
  const std::string_view name = host_of(request.header("host"));
  const bool is_known = is_address(name) || is_same_word(name, "localhost") ||
                        (!name.empty() && (is_same_word(name, own_name) || is_same_word(name, proxy.host))) ||
                        security.authenticator || (security.certificate && security.certificate->covers(name));
  if (request.header_count("host") != 1 || !is_known)
    return refuse(
        fmt::format("unknown host name '{}': open the dashboard by its IP address, or start it with that name (--dashboard "
                    "NAME:PORT, or --dashboard-url URL behind a reverse proxy)\n",
                    printable(name, 100)));
  // A proxy may replace `Host` with the address that it connects to.
  const bool is_public_origin =
      !proxy.origin.empty() && request.header_count("origin") == 1 && is_same_word(request.header("origin"), proxy.origin);
  if (request.is_cross_origin() && !is_public_origin)
    return refuse("cross-origin requests are refused; behind a reverse proxy, give the public address with --dashboard-url\n");
  return std::nullopt;
}

http::Headers safe_headers() {
  return {{"Content-Security-Policy",
           "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; "
           "form-action 'none'; frame-ancestors 'none'"},
          {"Cross-Origin-Resource-Policy", "same-origin"},
          {"Cross-Origin-Opener-Policy", "same-origin"},
          {"X-Content-Type-Options", "nosniff"},
          {"Referrer-Policy", "no-referrer"},
          {"Cache-Control", "no-store"}};
}

}  // namespace tideline::page
