#include "core/endpoints/http_address.h"

#include <memory>

#include <curl/curl.h>

namespace tideline::answers {
namespace {

constexpr std::size_t kAddressBytesMax = 2'000;

struct FreeUrl {
  void operator()(CURLU* url) const { curl_url_cleanup(url); }
};

std::string part_of(CURLU* url, CURLUPart part) {
  char* text = nullptr;
  if (curl_url_get(url, part, &text, 0) != CURLUE_OK) return {};
  const std::unique_ptr<char, void (*)(void*)> owner(text, curl_free);
  return text;
}

}  // namespace

Status check_http_address(const std::string& url) {
  const Error wrong{ErrorCode::kInvalidArgument,
                    "expected an address such as http://127.0.0.1:8123/api/webhook/door or https://.."};
  if (url.size() > kAddressBytesMax) return wrong;
  const std::unique_ptr<CURLU, FreeUrl> parsed(curl_url());
  if (!parsed || curl_url_set(parsed.get(), CURLUPART_URL, url.c_str(), 0) != CURLUE_OK) return wrong;
  const std::string scheme = part_of(parsed.get(), CURLUPART_SCHEME);
  const std::string host = part_of(parsed.get(), CURLUPART_HOST);
  if ((scheme != "http" && scheme != "https") || host.empty()) return wrong;
  return {};
}

}  // namespace tideline::answers
