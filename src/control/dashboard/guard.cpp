#include "control/dashboard/guard.h"

#include <algorithm>
#include <array>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/characters.h"
#include "core/base/text.h"

namespace tideline::page {
namespace {

http::Response refuse(std::string why) { return {.status = 403, .type = "text/plain", .body = std::move(why)}; }

// They are listed in a header of every response.
constexpr std::size_t kEmbeddersMax = 16;
constexpr std::size_t kPublicPathBytesMax = 200;
// A proxy may or may not remove its path, so that path must differ from the dashboard's own.
constexpr std::array<std::string_view, 8> kOwnPaths{"events", "metrics", "picture", "sensors",
                                                    "state",  "visits",  "what-if", "zones"};

bool has_only(std::string_view text, std::string_view signs) {
  return std::ranges::all_of(lower_case(text), [&](char each) {
    return (each >= 'a' && each <= 'z') || (each >= '0' && each <= '9') || signs.find(each) != std::string_view::npos;
  });
}

// REQUIRES: `path` is empty or begins with a slash.
Result<std::string> parse_public_path(std::string_view path) {
  if (path.ends_with('/')) path.remove_suffix(1);
  if (path.empty()) return std::string();
  const auto invalid = [](std::string_view why) {
    return Error{ErrorCode::kInvalidArgument, fmt::format("--dashboard-url: {}", why)};
  };
  if (path.size() > kPublicPathBytesMax || !has_only(path, "-_/") || path.ends_with('/') ||
      path.find("//") != std::string_view::npos)
    return invalid(fmt::format("expected a path such as /tideline/, of at most {} letters, digits, -, _ and single slashes",
                               kPublicPathBytesMax));
  if (const std::string_view first = path.substr(1, path.find('/', 1) - 1); std::ranges::count(kOwnPaths, first) > 0)
    return invalid(fmt::format("the dashboard uses /{} itself: choose another path, such as /tideline/", first));
  return std::string(path);
}

Result<std::string> parse_embedder(std::string_view text) {
  const auto url = http::parse_public_url(trim_blanks(text), "");
  // A Content-Security-Policy cannot name an IPv6 address, and other signs would change its meaning.
  if (url && has_only(url->host, "-.")) return url->origin;
  return Error{ErrorCode::kInvalidArgument,
               "--dashboard-embed: expected origins such as https://home.example.org:8123, each with a host name or an "
               "IPv4 address, and without a path, login or wildcard"};
}

}  // namespace

Result<Exposure> parse_exposure(std::string_view url, std::string_view embedders) {
  Exposure exposure;
  if (!url.empty()) {
    const std::size_t scheme_end = url.find("://");
    // A password may contain a slash, and must not be shown as a part of the host.
    const bool has_parts = scheme_end != std::string_view::npos && url.find('@') == std::string_view::npos;
    const std::size_t path_at = has_parts ? std::min(url.find('/', scheme_end + 3), url.size()) : url.size();
    TIDELINE_TRY(exposure.proxy, http::parse_public_url(url.substr(0, path_at), "--dashboard-url"));
    TIDELINE_TRY(exposure.path, parse_public_path(url.substr(path_at)));
  }
  if (embedders.empty()) return exposure;
  for (const std::string& origin : split(embedders, ',')) {
    if (exposure.embedders.size() == kEmbeddersMax)
      return Error{ErrorCode::kInvalidArgument, fmt::format("--dashboard-embed: at most {} origins", kEmbeddersMax)};
    TIDELINE_TRY(exposure.embedders.emplace_back(), parse_embedder(origin));
  }
  return exposure;
}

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

http::Headers safe_headers(const std::vector<std::string>& embedders) {
  const std::string ancestors = embedders.empty() ? "'none'" : fmt::format("{}", fmt::join(embedders, " "));
  return {{"Content-Security-Policy",
           "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; "
           "form-action 'none'; frame-ancestors " +
               ancestors},
          {"Cross-Origin-Resource-Policy", "same-origin"},
          {"Cross-Origin-Opener-Policy", "same-origin"},
          {"X-Content-Type-Options", "nosniff"},
          {"Referrer-Policy", "no-referrer"},
          {"Cache-Control", "no-store"}};
}

}  // namespace tideline::page
