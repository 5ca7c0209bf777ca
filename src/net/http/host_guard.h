// Which web pages a server answers. Any page that a browser has open may send requests to loopback, so an address is no
// protection: the browser says in `Host` by which name it came here, and in `Origin` whose page asks. Pure; thread-safe.
#pragma once

#include <string>
#include <string_view>

#include "core/base/result.h"
#include "net/http/server.h"

namespace tideline::http {

// The address at which browsers reach the server when it is behind a reverse proxy. Empty: there is none.
struct PublicUrl {
  std::string host;    // as in `Host`, without the port
  std::string origin;  // as in `Origin`
};
// "https://NAME[:PORT][/]", or the same with http. kInvalidArgument otherwise, which begins with `option`.
Result<PublicUrl> parse_public_url(std::string_view text, std::string_view option);

// `Host` without the port.
std::string_view host_name(const Request& request);
// False for a name that may lead here by somebody else's DNS. Known are localhost, IP addresses, `own_name` (where the server was
// told to listen), the proxy's name and those of the HTTPS certificate. With a credential any name is: a browser sends it only
// to the name for which it was entered.
bool has_known_host(const Request& request, std::string_view own_name, const PublicUrl& proxy, const Security& security);
// Whether it comes from a page of another site than this server and its proxy.
bool has_foreign_origin(const Request& request, const PublicUrl& proxy);

}  // namespace tideline::http
