// Whose requests a page on this machine answers. Any page that a browser has open may send requests to loopback, so an address is
// no protection: the browser says in `Host` by which name it came here, and in `Origin` whose page asks. Names that lead here by
// somebody else's DNS, and other sites' pages, are refused. Pure; thread-safe.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "core/base/result.h"
#include "net/http/server.h"

namespace tideline::page {

// The address at which browsers open the page when it is behind a reverse proxy. Empty: there is none.
struct PublicUrl {
  std::string host;    // as in `Host`, without the port
  std::string origin;  // as in `Origin`
};
// "https://NAME[:PORT][/]", or the same with http. kInvalidArgument otherwise.
Result<PublicUrl> parse_public_url(std::string_view text);

// Why the request is refused; nothing: it is not. `own_name`: the name that the server was told to listen at, besides localhost
// and addresses in numbers. The names of the HTTPS certificate are accepted too. With credentials any name is: a browser sends
// them only to the name for which they were entered.
std::optional<http::Response> refuse_stranger(const http::Request& request, std::string_view own_name,
                                              const PublicUrl& proxy = {}, const http::Security& security = {});

// What every answer says to the browser: nothing from elsewhere is loaded, and nobody else may read, frame or keep it.
http::Headers safe_headers();

}  // namespace tideline::page
