#include "core/endpoints/http_address.h"

#include "core/http_client/url.h"

namespace tideline::answers {
namespace {

constexpr std::size_t kAddressBytesMax = 2'000;

}  // namespace

Status check_http_address(const std::string& url) {
  if (url.size() <= kAddressBytesMax && http_client::parse_url(url)) return {};
  const std::string hint = url.find(' ') == std::string::npos ? "" : "; write %20 for each space";
  return Error{ErrorCode::kInvalidArgument,
               "expected an address such as http://127.0.0.1:8123/api/webhook/door or https://.." + hint};
}

}  // namespace tideline::answers
