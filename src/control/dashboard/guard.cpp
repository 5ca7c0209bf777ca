#include "control/dashboard/guard.h"

#include <fmt/format.h>

#include "core/base/text.h"

namespace tideline::page {
namespace {

http::Response refuse(std::string why) { return {.status = 403, .type = "text/plain", .body = std::move(why)}; }

}  // namespace

Result<PublicUrl> parse_public_url(std::string_view text) { return http::parse_public_url(text, "[page] --dashboard-url"); }

std::optional<http::Response> refuse_stranger(const http::Request& request, std::string_view own_name, const PublicUrl& proxy,
                                              const http::Security& security) {
  if (!http::has_known_host(request, own_name, proxy, security))
    return refuse(
        fmt::format("unknown host name '{}': open the dashboard by its IP address, or start it with that name (--dashboard "
                    "NAME:PORT, or --dashboard-url URL behind a reverse proxy)\n",
                    printable(http::host_name(request), 100)));
  if (http::has_foreign_origin(request, proxy))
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
