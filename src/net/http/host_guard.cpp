#include "net/http/host_guard.h"

#include <arpa/inet.h>

#include <algorithm>

#include <fmt/format.h>

#include "core/base/address.h"
#include "core/base/text.h"
#include "net/http/form.h"
#include "net/http/server_certificate.h"

namespace tideline::http {
namespace {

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

}  // namespace

Result<PublicUrl> parse_public_url(std::string_view text, std::string_view option) {
  const auto invalid = [&](std::string_view why) {
    return Error{ErrorCode::kInvalidArgument, fmt::format("{} '{}' {}", option, printable(text, 100), why)};
  };
  if (text.find('@') != std::string_view::npos)
    return Error{ErrorCode::kInvalidArgument, fmt::format("{} takes no user or password: set these in the proxy", option)};
  const bool is_secure = is_same_word(text.substr(0, 8), "https://");
  if (!is_secure && !is_same_word(text.substr(0, 7), "http://")) return invalid("must start with https:// or http://");
  std::string_view authority = text.substr(is_secure ? 8 : 7);
  if (authority.ends_with('/')) authority.remove_suffix(1);
  if (authority.find_first_of("/?#") != std::string_view::npos)
    return invalid("has a path: the server must be at the root of its own host name or port");
  const std::string_view host = host_of(authority);
  const std::uint16_t usual_port = is_secure ? 443 : 80;
  const auto address = parse_address(host == authority ? fmt::format("{}:{}", host, usual_port) : std::string(authority));
  if (host.empty() || !address || address->port == 0) return invalid("has no valid host name or port");
  // Browsers leave the usual port out.
  const std::string port = address->port == usual_port ? "" : fmt::format(":{}", address->port);
  return PublicUrl{.host = std::string(host), .origin = fmt::format("{}://{}{}", is_secure ? "https" : "http", host, port)};
}

std::string_view host_name(const Request& request) { return host_of(request.header("host")); }

bool has_known_host(const Request& request, std::string_view own_name, const PublicUrl& proxy, const Security& security) {
  const std::string_view name = host_name(request);
  if (request.header_count("host") != 1) return false;
  return is_address(name) || is_same_word(name, "localhost") ||
         (!name.empty() && (is_same_word(name, own_name) || is_same_word(name, proxy.host))) || request.has_credential ||
         (security.certificate && security.certificate->covers(name));
}

bool has_foreign_origin(const Request& request, const PublicUrl& proxy) {
  // A proxy may replace `Host` with the address that it connects to.
  const bool is_public_origin =
      !proxy.origin.empty() && request.header_count("origin") == 1 && is_same_word(request.header("origin"), proxy.origin);
  return request.is_cross_origin() && !is_public_origin;
}

}  // namespace tideline::http
