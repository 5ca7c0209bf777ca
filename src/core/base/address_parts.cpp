#include "core/base/address_parts.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/address.h"
#include "core/base/characters.h"
#include "core/base/text.h"

namespace tideline {
namespace {

constexpr std::size_t kNowhere = std::string_view::npos;
constexpr std::size_t kShownAddressBytesMax = 400;
constexpr std::string_view kAuthorityEnds = "/?#";

bool has_only(std::string_view text, std::string_view characters) { return text.find_first_not_of(characters) == kNowhere; }

// With its "://"; 0 if there is none.
std::size_t scheme_length(std::string_view address) {
  const std::size_t end = address.find("://");
  if (end == kNowhere || end == 0) return 0;
  return has_only(lower_case(address.substr(0, end)), "abcdefghijklmnopqrstuvwxyz0123456789+-.") ? end + 3 : 0;
}

// HOST or HOST:PORT by its form; "user:password" is not.
bool may_be_host(std::string_view text) {
  if (text.starts_with('[')) return true;
  const std::size_t colon = text.find(':');
  if (colon == kNowhere) return !text.empty();
  const std::string_view port = text.substr(colon + 1);
  return has_only(port, "0123456789") || (port.starts_with("${") && port.ends_with('}'));
}

// An IP address, or a name with a port: hardly a piece of a path or of a password.
bool is_evident_host(std::string_view text) {
  if (text.empty() || text.starts_with(':')) return false;
  if (text == "localhost" || parse_address(text)) return true;
  return (text.starts_with('[') || (has_only(text, "0123456789.") && text.find('.') != kNowhere)) &&
         parse_address(std::string(text) + ":1");
}

std::string_view host_behind(std::string_view text, std::size_t at) {
  text.remove_prefix(at + 1);
  return text.substr(0, text.find_first_of("/?#@"));
}

// The '@' that ends the credentials in what follows the scheme.
std::size_t end_of_credentials(std::string_view text) {
  const std::string_view authority = text.substr(0, text.find_first_of(kAuthorityEnds));
  const std::size_t standard = authority.rfind('@');
  std::size_t later = text.find('@', authority.size());
  if (later == kNowhere || authority.starts_with('[') || authority.find(':') == kNowhere) return standard;
  while (!is_evident_host(host_behind(text, later)) && text.find('@', later + 1) != kNowhere) later = text.find('@', later + 1);

  const std::string_view host = standard == kNowhere ? authority : authority.substr(standard + 1);
  // A fragment is never sent, so nobody writes one behind a host.
  if (!may_be_host(host) || text[authority.size()] == '#') return later;
  if (standard != kNowhere && is_evident_host(host)) return standard;
  // "/snap?mail=me@home", "/proxy/rtsp://me:secret@192.0.2.30"
  const std::string_view between = text.substr(authority.size(), later - authority.size());
  if (between.find('=') != kNowhere || between.find("://") != kNowhere) return standard;
  const std::string_view other = host_behind(text, later);
  const bool is_domain = other.find('.') != kNowhere && text.substr(later + 1 + other.size()).starts_with('/');
  return is_evident_host(other) || (is_domain && host.find('.') == kNowhere) ? later : standard;
}

std::string shown_up_to(std::string_view address, std::string_view ends, bool marks_the_end) {
  const AddressParts parts = address_parts(address);
  std::string shown(parts.scheme);
  std::string_view rest = parts.rest;
  if (const std::size_t at = rest.rfind('@'); at != kNowhere) {
    // It is not certain where the password ends; in a query it may go on behind the '@'.
    if (!parts.scheme.empty() || rest.find_first_of("=?") < at) return printable(shown, kShownAddressBytesMax) + "..";
    shown = "..";
    rest.remove_prefix(at);
  }
  const std::size_t end = rest.find_first_of(ends);
  shown += rest.substr(0, end);
  if (end != kNowhere && marks_the_end) shown.append(1, rest[end]).append("..");
  return printable(shown, kShownAddressBytesMax);
}

}  // namespace

AddressParts address_parts(std::string_view address) {
  const std::size_t length = scheme_length(address);
  AddressParts parts{.scheme = address.substr(0, length), .credentials = {}, .rest = address.substr(length)};
  const std::size_t at = length == 0 ? kNowhere : end_of_credentials(parts.rest);
  if (at == kNowhere) return parts;
  parts.credentials = parts.rest.substr(0, at);
  parts.rest.remove_prefix(at + 1);
  return parts;
}

std::string scheme_of(std::string_view address) {
  const std::size_t length = scheme_length(address);
  return length == 0 ? std::string() : lower_case(address.substr(0, length - 3));
}

std::string percent_encoded(std::string_view text, std::string_view reserved) {
  std::string encoded;
  for (const char each : text) {
    const auto byte = static_cast<unsigned char>(each);
    if (byte <= ' ' || byte > '~' || reserved.find(each) != kNowhere)
      encoded += fmt::format("%{:02X}", byte);
    else
      encoded += each;
  }
  return encoded;
}

std::string url_of(std::string_view address) {
  const AddressParts parts = address_parts(address);
  std::string url = lower_case(parts.scheme);
  for (std::size_t i = 0; i < parts.credentials.size(); ++i) {
    const std::string_view digits = parts.credentials.substr(i + 1, 2);
    const bool is_encoded = digits.size() == 2 && has_only(digits, "0123456789abcdefABCDEF");
    url += percent_encoded(parts.credentials.substr(i, 1), is_encoded ? "/?#@[]\\" : "/?#@[]\\%");
  }
  // FFmpeg's RTSP client does not log in without the colon.
  if (!parts.credentials.empty()) url += url.starts_with("rtsp") && parts.credentials.find(':') == kNowhere ? ":@" : "@";
  return url.append(parts.rest);
}

std::string shown_address(std::string_view address) { return shown_up_to(address, "=?", true); }

std::string shown_host(std::string_view address) {
  // An '@' in the path or query of a webhook is common, and says nothing about a host that is evidently one.
  const AddressParts parts = address_parts(address);
  const std::string_view host = parts.rest.substr(0, parts.rest.find_first_of(kAuthorityEnds));
  const bool is_certain = host.find(':') == kNowhere ? parts.credentials.empty() || is_evident_host(host)
                                                     : host.find('.') != kNowhere && is_evident_host(host);
  if (!parts.scheme.empty() && is_certain) return printable(fmt::format("{}{}", parts.scheme, host), kShownAddressBytesMax);
  return shown_up_to(address, "/?#=", false);
}

bool looks_like_url(std::string_view text) {
  const std::size_t at = text.rfind('@');
  return text.find("://") != kNowhere || (at != kNowhere && text.find(':') < at);
}

std::string shown_value(std::string_view text, std::size_t max) {
  return looks_like_url(text) ? printable(shown_address(text), max) : printable(text, max);
}

}  // namespace tideline
