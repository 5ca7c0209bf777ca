// The dashboard's use of net/http/host_guard.h: unknown host names and other sites' pages are refused. Pure; thread-safe.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "core/base/result.h"
#include "net/http/host_guard.h"

namespace tideline::page {

using http::PublicUrl;
// Of --dashboard-url.
Result<PublicUrl> parse_public_url(std::string_view text);

// Why the request is refused; nothing: it is not.
std::optional<http::Response> refuse_stranger(const http::Request& request, std::string_view own_name,
                                              const PublicUrl& proxy = {}, const http::Security& security = {});

// What every answer says to the browser: nothing from elsewhere is loaded, and nobody else may read, frame or keep it.
http::Headers safe_headers();

}  // namespace tideline::page
