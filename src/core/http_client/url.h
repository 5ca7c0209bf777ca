// URLs as libcurl reads them, since it is what connects. Pure.
#pragma once

#include <optional>
#include <string>

namespace tideline::http_client {

struct Url {
  std::string scheme;
  std::string user;
  std::string host;      // lower case, without brackets
  std::string port;      // the scheme's default if the URL has none
  std::string resource;  // path and query
  bool has_origin_of(const Url& other) const { return scheme == other.scheme && host == other.host && port == other.port; }
  bool is_loopback() const;
};

// Nothing unless it is an http or https URL.
std::optional<Url> parse_url(const std::string& text);
// The absolute form of `reference`; empty if it has none.
std::string resolve_url(const std::string& base, const std::string& reference);

}  // namespace tideline::http_client
