#include "http_request.h"

#include <string_view>
#include <utility>

#include "core/base/characters.h"

namespace tideline::camera {
namespace {

constexpr long kRedirectsMax = 8;
constexpr long kReceiveBytes = 256L << 10;
// The transfer pauses when so much waits to be read.
constexpr std::size_t kUnreadBytesMax = std::size_t{1} << 20;
constexpr unsigned long kLoginMethods = CURLAUTH_BASIC | CURLAUTH_DIGEST;

// libcurl refuses spaces, which camera paths have now and then.
std::string with_escaped_spaces(const std::string& url) {
  std::string escaped;
  for (const char each : url) escaped += each == ' ' ? std::string_view("%20") : std::string_view(&each, 1);
  return escaped;
}

}  // namespace

HttpRequest::HttpRequest(const std::string& url)
    // Small cameras serve one connection at a time, and some end a body only by closing it.
    : headers_(curl_slist_append(nullptr, "Connection: close")), multi_(curl_multi_init()), easy_(curl_easy_init()) {
  if (!headers_ || !multi_ || !easy_) {
    result_ = CURLE_OUT_OF_MEMORY;
    return;
  }
  const auto set = [this](CURLoption option, auto value) {
    if (const CURLcode code = curl_easy_setopt(easy_.get(), option, value); code != CURLE_OK) result_ = code;
  };
  set(CURLOPT_URL, with_escaped_spaces(url).c_str());
  set(CURLOPT_PATH_AS_IS, 1L);
  set(CURLOPT_PROTOCOLS_STR, "http,https");
  set(CURLOPT_REDIR_PROTOCOLS_STR, "http,https");
  set(CURLOPT_FOLLOWLOCATION, 1L);
  set(CURLOPT_MAXREDIRS, kRedirectsMax);
  set(CURLOPT_COOKIEFILE, "");  // in memory, for a redirect that sets a session
  set(CURLOPT_PROXY, "");       // a proxy would learn the password
  set(CURLOPT_HTTPAUTH, kLoginMethods);
  set(CURLOPT_HTTP_VERSION, long{CURL_HTTP_VERSION_1_1});
  set(CURLOPT_HTTPHEADER, headers_.get());
  set(CURLOPT_USERAGENT, "Tideline");
  set(CURLOPT_NOSIGNAL, 1L);
  set(CURLOPT_BUFFERSIZE, kReceiveBytes);
  set(CURLOPT_SSL_VERIFYPEER, 0L);
  set(CURLOPT_SSL_VERIFYHOST, 0L);
  set(CURLOPT_WRITEFUNCTION, on_body);
  set(CURLOPT_WRITEDATA, static_cast<void*>(this));
  // Old cameras have nothing newer than TLS 1.0. FFmpeg accepts that for their video, and OpenSSL only when asked to.
  if (const char* tls = curl_version_info(CURLVERSION_NOW)->ssl_version;
      tls != nullptr && std::string_view(tls).starts_with("OpenSSL")) {
    set(CURLOPT_SSLVERSION, long{CURL_SSLVERSION_TLSv1_0});
    set(CURLOPT_SSL_CIPHER_LIST, "DEFAULT:@SECLEVEL=0");
  }
  if (!result_ && curl_multi_add_handle(multi_.get(), easy_.get()) != CURLM_OK) result_ = CURLE_FAILED_INIT;
}

HttpRequest::~HttpRequest() {
  if (multi_ && easy_) curl_multi_remove_handle(multi_.get(), easy_.get());
}

std::size_t HttpRequest::on_body(char* bytes, std::size_t size, std::size_t count, void* request) {
  auto& self = *static_cast<HttpRequest*>(request);
  self.is_paused_ = self.body_.size() >= kUnreadBytesMax;
  if (self.is_paused_) return CURL_WRITEFUNC_PAUSE;
  self.body_.append(bytes, size * count);
  return size * count;
}

void HttpRequest::transfer() {
  if (std::exchange(is_paused_, false)) curl_easy_pause(easy_.get(), CURLPAUSE_CONT);
  int count = 0;
  if (curl_multi_perform(multi_.get(), &count) != CURLM_OK) result_ = CURLE_FAILED_INIT;
  if (const CURLMsg* message = curl_multi_info_read(multi_.get(), &count); message != nullptr && message->msg == CURLMSG_DONE)
    result_ = message->data.result;
}

std::string HttpRequest::read(std::chrono::milliseconds wait) {
  if (!result_) transfer();
  if (!result_ && body_.empty()) {
    curl_multi_poll(multi_.get(), nullptr, 0, static_cast<int>(wait.count()), nullptr);
    transfer();
  }
  return std::exchange(body_, {});
}

long HttpRequest::number(CURLINFO what) const {
  long value = 0;
  curl_easy_getinfo(easy_.get(), what, &value);
  return value;
}

int HttpRequest::status() const { return static_cast<int>(number(CURLINFO_RESPONSE_CODE)); }
bool HttpRequest::was_redirected() const { return number(CURLINFO_REDIRECT_COUNT) > 0; }
int HttpRequest::system_error() const { return static_cast<int>(number(CURLINFO_OS_ERRNO)); }

bool HttpRequest::wants_other_login() const {
  const auto offered = static_cast<unsigned long>(number(CURLINFO_HTTPAUTH_AVAIL));
  return offered != 0 && (offered & kLoginMethods) == 0;
}

std::string HttpRequest::type() const {
  const char* text = nullptr;
  curl_easy_getinfo(easy_.get(), CURLINFO_CONTENT_TYPE, &text);
  return text == nullptr ? "" : lower_case(text);
}

std::chrono::seconds HttpRequest::retry_after() const {
  curl_off_t seconds = 0;
  curl_easy_getinfo(easy_.get(), CURLINFO_RETRY_AFTER, &seconds);
  return std::chrono::seconds(seconds);
}

}  // namespace tideline::camera
