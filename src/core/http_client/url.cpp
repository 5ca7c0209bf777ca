#include "core/http_client/url.h"

#include <memory>

#include <curl/curl.h>

#include "core/base/address.h"
#include "core/base/characters.h"

namespace tideline::http_client {
namespace {

struct UrlHandle {
  bool set(const std::string& text) const { return url && curl_url_set(url.get(), CURLUPART_URL, text.c_str(), 0) == CURLUE_OK; }
  std::string get(CURLUPart part, unsigned flags = 0) const {
    char* text = nullptr;
    if (curl_url_get(url.get(), part, &text, flags) != CURLUE_OK) return {};
    const std::unique_ptr<char, void (*)(void*)> owner(text, curl_free);
    return text;
  }
  std::unique_ptr<CURLU, void (*)(CURLU*)> url{curl_url(), curl_url_cleanup};
};

}  // namespace

bool Url::is_loopback() const { return tideline::is_loopback(Address{.host = host}); }

std::optional<Url> parse_url(const std::string& text) {
  const UrlHandle handle;
  if (!handle.set(text)) return std::nullopt;
  Url url{handle.get(CURLUPART_SCHEME), handle.get(CURLUPART_USER), lower_case(handle.get(CURLUPART_HOST)),
          handle.get(CURLUPART_PORT, CURLU_DEFAULT_PORT), handle.get(CURLUPART_PATH) + "?" + handle.get(CURLUPART_QUERY)};
  if (url.host.starts_with('[')) url.host = url.host.substr(1, url.host.size() - 2);
  if ((url.scheme != "http" && url.scheme != "https") || url.host.empty()) return std::nullopt;
  return url;
}

std::string resolve_url(const std::string& base, const std::string& reference) {
  const UrlHandle handle;
  return !reference.empty() && handle.set(base) && handle.set(reference) ? handle.get(CURLUPART_URL) : "";
}

}  // namespace tideline::http_client
