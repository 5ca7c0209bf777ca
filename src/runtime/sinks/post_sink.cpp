// Events to an HTTP server, by libcurl: one POST each, on one connection.
#include <algorithm>
#include <cstdlib>
#include <optional>

#include <curl/curl.h>
#include <fmt/format.h>

#include "core/base/address.h"
#include "runtime/sinks/destination.h"
#include "runtime/sinks/sink.h"

namespace tideline::answers {
namespace {

constexpr std::chrono::milliseconds kConnectTimeout{5'000};
// Doubles after each timeout: a server that is merely slow would otherwise get the same event for ever.
constexpr std::chrono::milliseconds kFirstTimeout{30'000};
constexpr std::chrono::milliseconds kLongestTimeout{300'000};
// The status is all that counts. The body is read this long, so that the connection can be reused.
constexpr std::chrono::seconds kBodyTime{1};
// A longer Retry-After is more likely a wrong clock than a plan.
constexpr curl_off_t kRetryAfterSecondsMax = 3'600;

struct CurlLibrary {
  CurlLibrary() { curl_global_init(CURL_GLOBAL_DEFAULT); }
  ~CurlLibrary() { curl_global_cleanup(); }
  CurlLibrary(const CurlLibrary&) = delete;
  CurlLibrary& operator=(const CurlLibrary&) = delete;
};

Reply::Kind classify_status(long status) {
  if (status >= 200 && status < 300) return Reply::Kind::kAccepted;
  if (status == 400 || status == 413 || status == 415 || status == 422) return Reply::Kind::kRejected;
  if (status > 500 || status == 407 || status == 408 || status == 425 || status == 429) return Reply::Kind::kRetry;
  // A 500 may come from one event, and a 403 or 404 from one task's address; more often the server or its set-up is at fault.
  return Reply::Kind::kSuspect;
}

std::string_view status_hint(long status) {
  if (status == 401 || status == 403) return ": check user, password_file and token_file";
  if (status == 404 || status == 405) return ": check the path of the address";
  if (status >= 300 && status < 400) return ": redirects are not followed, so configure the new address";
  return "";
}

// The environment variable from which libcurl takes a proxy for this scheme; empty if none is set.
std::string proxy_variable(const std::string& scheme) {
  const bool is_tls = scheme == "https";
  for (const char* name :
       {is_tls ? "https_proxy" : "http_proxy", is_tls ? "HTTPS_PROXY" : "http_proxy", "all_proxy", "ALL_PROXY"})
    if (const char* value = std::getenv(name); value != nullptr && *value != '\0') return name;
  return "";
}

class PostSink : public Sink {
 public:
  explicit PostSink(AnswerSink config) : config_(std::move(config)), name_(shown(config_)) {}

  Status open() {
    if (!handle_) return Error{ErrorCode::kOverloaded, "[answers] out of memory"};
    TIDELINE_TRY(url_, connection_address(config_));
    set(CURLOPT_USERAGENT, "tideline");
    set(CURLOPT_PROTOCOLS_STR, "http,https");
    set(CURLOPT_NOSIGNAL, 1L);
    set(CURLOPT_CONNECTTIMEOUT_MS, static_cast<long>(kConnectTimeout.count()));
    set(CURLOPT_NOPROGRESS, 0L);
    set(CURLOPT_XFERINFODATA, static_cast<void*>(this));
    set(
        CURLOPT_XFERINFOFUNCTION, +[](void* self, curl_off_t, curl_off_t, curl_off_t, curl_off_t) {
          return static_cast<PostSink*>(self)->should_abort() ? 1 : 0;
        });
    set(
        CURLOPT_WRITEFUNCTION, +[](char*, std::size_t size, std::size_t count, void*) { return size * count; });
    if (!config_.ca_file.empty()) {
      set(CURLOPT_CAINFO, config_.ca_file.c_str());
      set(CURLOPT_CAPATH, static_cast<const char*>(nullptr));  // or the system's certificates would be trusted as well
    }
    // A proxy cannot reach this machine's loopback, and must not see its token.
    const UrlParts url = url_parts(config_);
    if (is_loopback(Address{.host = url.host})) {
      set(CURLOPT_PROXY, "");
    } else if (const std::string variable = proxy_variable(url.scheme); !variable.empty()) {
      name_ += fmt::format(" (through the proxy in {}, unless no_proxy lists it)", variable);
    }
    return read_credentials();
  }

  std::vector<Reply> send(EventBatch events, const CancelToken& cancel) override {
    // The failure may have come from a secret that has been replaced since.
    if (const Status read = has_failed_ ? read_credentials() : Status(); !read) return {Reply::retry(read.error().message)};
    Reply reply = post(*events.front(), cancel);
    has_failed_ = reply.needs_retry();
    return {std::move(reply)};
  }

 private:
  template <typename T>
  void set(CURLoption option, T value) {
    curl_easy_setopt(handle_.get(), option, value);
  }

  long status() const {
    long code = 0;
    curl_easy_getinfo(handle_.get(), CURLINFO_RESPONSE_CODE, &code);
    return code;
  }

  Status read_credentials() {
    TIDELINE_TRY(const std::string password, read_secret(config_.password_file));
    TIDELINE_TRY(const std::string token, read_secret(config_.token_file));
    std::vector<std::string> lines{"Content-Type: application/json", "Expect:"};  // no wait for "100 Continue"
    // Unlike a password, a token has no spaces at its ends; `echo TOKEN > file` on Windows adds one.
    if (const std::size_t first = token.find_first_not_of(" \t"); first != std::string::npos)
      lines.push_back("Authorization: Bearer " + token.substr(first, token.find_last_not_of(" \t") + 1 - first));
    Headers headers(nullptr, curl_slist_free_all);
    for (const std::string& line : lines) {
      curl_slist* const longer = curl_slist_append(headers.get(), line.c_str());
      if (longer == nullptr) return Error{ErrorCode::kOverloaded, "[answers] out of memory"};
      if (!headers) headers.reset(longer);
    }
    set(CURLOPT_HTTPHEADER, headers.get());
    headers_ = std::move(headers);
    if (!config_.user.empty()) set(CURLOPT_USERNAME, config_.user.c_str());
    if (!password.empty()) set(CURLOPT_PASSWORD, password.c_str());
    return {};
  }

  bool should_abort() {
    if (cancel_.cancelled()) return true;
    if (status() < 200) return false;
    const SteadyTime now = std::chrono::steady_clock::now();
    if (!status_at_) status_at_ = now;
    return now - *status_at_ > kBodyTime;
  }

  Reply post(const Event& event, const CancelToken& cancel) {
    cancel_ = cancel;
    status_at_.reset();
    set(CURLOPT_URL, with_names(url_, event.task, event.source).c_str());
    set(CURLOPT_TIMEOUT_MS, static_cast<long>(timeout_.count()));
    set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(event.line.size()));
    set(CURLOPT_POSTFIELDS, event.line.c_str());
    const CURLcode code = curl_easy_perform(handle_.get());
    // A status counts even if the transfer failed after it.
    if (const long http = status(); http >= 200) {
      const Reply::Kind kind = classify_status(http);
      if (kind == Reply::Kind::kAccepted) return Reply::accepted();
      curl_off_t seconds = 0;
      curl_easy_getinfo(handle_.get(), CURLINFO_RETRY_AFTER, &seconds);
      return {.kind = kind,
              .reason = fmt::format("[answers] {} replied with HTTP status {}{}", name_, http, status_hint(http)),
              .retry_after = std::chrono::seconds(std::clamp<curl_off_t>(seconds, 0, kRetryAfterSecondsMax))};
    }
    long request_bytes = 0;
    curl_easy_getinfo(handle_.get(), CURLINFO_REQUEST_SIZE, &request_bytes);
    if (code == CURLE_OPERATION_TIMEDOUT && request_bytes > 0) timeout_ = std::min(2 * timeout_, kLongestTimeout);
    // The library's detailed messages may repeat the address. A handler that crashes on one event closes the connection.
    return {.kind = code == CURLE_GOT_NOTHING ? Reply::Kind::kSuspect : Reply::Kind::kRetry,
            .reason = fmt::format("[answers] cannot post to {}: {}", name_, curl_easy_strerror(code))};
  }

  using Headers = std::unique_ptr<curl_slist, void (*)(curl_slist*)>;

  const CurlLibrary library_;
  const AnswerSink config_;
  std::string name_;
  std::string url_;  // may hold secrets
  Headers headers_{nullptr, curl_slist_free_all};
  const std::unique_ptr<CURL, void (*)(CURL*)> handle_{curl_easy_init(), curl_easy_cleanup};
  std::chrono::milliseconds timeout_ = kFirstTimeout;
  bool has_failed_ = false;
  // Of the request in progress:
  CancelToken cancel_ = CancelToken::none();
  std::optional<SteadyTime> status_at_;
};

}  // namespace

Result<std::unique_ptr<Sink>> open_post_sink(const AnswerSink& config) {
  auto sink = std::make_unique<PostSink>(config);
  TIDELINE_CHECK_OK(sink->open());
  return std::unique_ptr<Sink>(std::move(sink));
}

}  // namespace tideline::answers
