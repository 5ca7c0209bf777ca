// The dashboard's use of net/http/host_guard.h: unknown host names and other sites' pages are refused. Also the path behind a
// proxy, and who may show the page in a frame. Pure; thread-safe.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "net/http/host_guard.h"

namespace tideline::page {

using http::PublicUrl;

// How browsers reach the dashboard, other than directly.
struct Exposure {
  PublicUrl proxy = {};
  std::string path = {};                    // at the proxy, such as "/tideline"; empty: the root
  std::vector<std::string> embedders = {};  // the origins whose pages may show it in a frame
  bool has_phone_login = false;             // the site has generated its login
};
// Of --dashboard-url and --dashboard-embed, which separates origins by commas. Either may be empty.
Result<Exposure> parse_exposure(std::string_view url, std::string_view embedders = {});

// Why the request is refused; nothing: it is not.
std::optional<http::Response> refuse_stranger(const http::Request& request, std::string_view own_name,
                                              const PublicUrl& proxy = {}, const http::Security& security = {});

// The headers of every response. They forbid content from other origins, cross-origin reads and caching, and allow only
// `embedders` to frame the page.
http::Headers safe_headers(const std::vector<std::string>& embedders);

}  // namespace tideline::page
