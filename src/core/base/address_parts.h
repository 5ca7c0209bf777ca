// Addresses of cameras, brokers and HTTP servers as people write them: a password may contain '@', '/', '?' and '#', and any part
// may be a ${NAME} (core/platform/environment.h). Everything that reaches a log, an error, a status or a file name goes through
// one of the `shown_` functions, and is given the address as it was written, never the expanded one. Pure.
#pragma once

#include <string>
#include <string_view>

namespace tideline {

// Views into the address.
struct AddressParts {
  std::string_view scheme;       // "rtsp://", in the case in which it was written; empty: there is none
  std::string_view credentials;  // "user:password", without the '@'
  std::string_view rest;         // host, port and path; everything if there is no scheme
};
// Follows RFC 3986, except where an '@' behind the first '/', '?' or '#' evidently ends a password: what stands before it is no
// HOST:PORT, or what follows it is an IP address or has a port. docs/operate/security.md has examples.
AddressParts address_parts(std::string_view address);

// The scheme in lower case and without "://"; empty if there is none.
std::string scheme_of(std::string_view address);

// `address` as URL parsers need it: the scheme in lower case, user and password percent-encoded. A '%' with two hex digits is
// taken as encoded already, so applying this twice changes nothing.
std::string url_of(std::string_view address);

// `text` with %XX for control characters, spaces, bytes above 0x7e and the characters of `reserved`.
std::string percent_encoded(std::string_view text, std::string_view reserved);

// Without anything before an '@' or behind the first '=' or '?', where many cameras expect a password: "rtsp://192.0.2.30/live".
// Also for malformed addresses. Printable.
std::string shown_address(std::string_view address);
// The same without the path, which is the secret of a webhook: "http://192.0.2.7:8123".
std::string shown_host(std::string_view address);
// For quoting a value that may be an address in the wrong place: printable(), or shown_address() if it has a scheme or a login.
std::string shown_value(std::string_view text, std::size_t max = 120);

// Whether it has a scheme or begins like USER:PASSWORD@HOST, and so is hardly meant as the name of a file.
bool looks_like_url(std::string_view text);

}  // namespace tideline
