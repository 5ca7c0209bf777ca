// Events to an HTTP server, by libcurl: each a POST of its own, in their order, one after the other on one connection. Each waits
// in a store on disk until the server has taken it. A server that is away or overloaded is asked again with growing pauses; an
// event that it refuses is given up after a while, so that it does not block the others for ever.
#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <mutex>
#include <optional>
#include <thread>

#include <curl/curl.h>
#include <fmt/format.h>

#include "answers/http_address.h"
#include "answers/outlet.h"
#include "answers/spool.h"

namespace tideline::answers {
namespace {

using Clock = std::chrono::steady_clock;

constexpr std::size_t kReadAtOnce = 32;
constexpr std::chrono::milliseconds kPauseLeast{250};
constexpr std::chrono::milliseconds kPauseMost{30'000};
constexpr std::chrono::milliseconds kPostFinish{1'000};
constexpr long kConnectTimeoutMs = 5'000;
constexpr long kTimeoutMs = 10'000;

// What a server made of an event.
struct Reply {
  enum class Kind { kTaken, kAway, kRefused, kUseless };
  Kind kind = Kind::kAway;
  std::string why;
  std::chrono::milliseconds retry_after{0};
};

struct CurlLibrary {
  CurlLibrary() { curl_global_init(CURL_GLOBAL_DEFAULT); }
  ~CurlLibrary() { curl_global_cleanup(); }
  CurlLibrary(const CurlLibrary&) = delete;
  CurlLibrary& operator=(const CurlLibrary&) = delete;
};

struct FreeHandle {
  void operator()(CURL* handle) const { curl_easy_cleanup(handle); }
};
struct FreeHeaders {
  void operator()(curl_slist* headers) const { curl_slist_free_all(headers); }
};

// 400 and its like are about this event, and the same event will not get better.
bool is_about_the_event(long status) { return status == 400 || status == 413 || status == 415 || status == 422; }
bool is_for_later(long status) { return status >= 500 || status == 408 || status == 425 || status == 429; }

// One connection to a server. Its calls come from one thread; `stops` ends one that is under way.
class HttpCall {
 public:
  HttpCall(const AnswerSink& sink, const std::atomic<bool>& stops) : sink_(sink), stops_(stops), shown_(shown(sink)) {}

  Status open() {
    TIDELINE_TRY(password_, read_secret(sink_.password_file));
    TIDELINE_TRY(const std::string token, read_secret(sink_.token_file));
    handle_.reset(curl_easy_init());
    const auto add = [this](const std::string& line) {
      curl_slist* longer = curl_slist_append(headers_.get(), line.c_str());
      if (longer == nullptr) return;
      (void)headers_.release();
      headers_.reset(longer);
    };
    add("Content-Type: application/json");
    add("Expect:");  // without a word from the server in between
    if (!token.empty()) add("Authorization: Bearer " + token);
    if (!handle_ || !headers_) return Error{ErrorCode::kOverloaded, "[answers] out of memory"};
    set(CURLOPT_HTTPHEADER, headers_.get());
    set(CURLOPT_USERAGENT, "tideline");
    set(CURLOPT_PROTOCOLS_STR, "http,https");
    set(CURLOPT_NOSIGNAL, 1L);
    set(CURLOPT_CONNECTTIMEOUT_MS, kConnectTimeoutMs);
    set(CURLOPT_TIMEOUT_MS, kTimeoutMs);
    set(CURLOPT_NOPROGRESS, 0L);
    set(CURLOPT_XFERINFODATA, static_cast<const void*>(&stops_));
    set(
        CURLOPT_XFERINFOFUNCTION, +[](void* stops, curl_off_t, curl_off_t, curl_off_t, curl_off_t) {
          return static_cast<const std::atomic<bool>*>(stops)->load() ? 1 : 0;
        });
    // What the server says beside its status is for nobody.
    set(
        CURLOPT_WRITEFUNCTION, +[](char*, std::size_t size, std::size_t count, void*) { return size * count; });
    if (!sink_.ca_file.empty()) set(CURLOPT_CAINFO, sink_.ca_file.c_str());
    if (!sink_.user.empty()) set(CURLOPT_USERNAME, sink_.user.c_str());
    if (!password_.empty()) set(CURLOPT_PASSWORD, password_.c_str());
    return {};
  }

  Reply post(const std::string& url, const std::string& body) {
    set(CURLOPT_URL, url.c_str());
    set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(body.size()));
    set(CURLOPT_POSTFIELDS, body.c_str());
    const CURLcode code = curl_easy_perform(handle_.get());
    // The library's longer sentences may repeat the address.
    if (code != CURLE_OK) return {.why = fmt::format("[answers] {} does not take answers: {}", shown_, curl_easy_strerror(code))};
    long status = 0;
    curl_off_t retry_after_s = 0;
    curl_easy_getinfo(handle_.get(), CURLINFO_RESPONSE_CODE, &status);
    curl_easy_getinfo(handle_.get(), CURLINFO_RETRY_AFTER, &retry_after_s);
    if (status >= 200 && status < 300) return {.kind = Reply::Kind::kTaken};
    Reply reply{.kind = is_for_later(status)         ? Reply::Kind::kAway
                        : is_about_the_event(status) ? Reply::Kind::kUseless
                                                     : Reply::Kind::kRefused,
                .why = fmt::format("[answers] {} refuses answers with HTTP status {}{}", shown_, status, hint(status))};
    reply.retry_after = std::min(kPauseMost, std::chrono::milliseconds(1'000 * std::clamp<curl_off_t>(retry_after_s, 0, 60)));
    return reply;
  }

 private:
  template <typename T>
  void set(CURLoption option, T value) {
    curl_easy_setopt(handle_.get(), option, value);
  }
  static std::string_view hint(long status) {
    if (status == 401 || status == 403) return ": check user, password_file and token_file";
    if (status == 404 || status == 405) return ": check the address behind the host";
    if (status >= 300 && status < 400) return ": it has moved; write its new address";
    return "";
  }

  const AnswerSink& sink_;
  const std::atomic<bool>& stops_;
  const std::string shown_;
  std::string password_;
  std::unique_ptr<CURL, FreeHandle> handle_;
  std::unique_ptr<curl_slist, FreeHeaders> headers_;
};

class PostWriter : public SinkWriter {
 public:
  PostWriter(AnswerSink sink, Spool spool, std::chrono::milliseconds patience)
      : sink_(std::move(sink)), patience_(patience), spool_(std::move(spool)), call_(sink_, stops_) {
    state_.waiting = spool_.size();
  }
  ~PostWriter() override {
    stops_ = true;
    changed_.notify_all();
    if (thread_.joinable()) thread_.join();
    spool_.close();
  }
  PostWriter(const PostWriter&) = delete;
  PostWriter& operator=(const PostWriter&) = delete;

  Status start() {
    TIDELINE_TRY(url_, connection_address(sink_));
    TIDELINE_CHECK_OK(call_.open());
    try {
      thread_ = std::thread([this] { work(); });
    } catch (const std::system_error&) {
      return Error{ErrorCode::kOverloaded, "[answers] the system gives no thread to send with"};
    }
    return {};
  }

  void take(std::vector<Event> events) override {
    if (events.empty()) return;
    std::vector<SpooledEvent> spooled;
    // The address may have a password: it stays out of the store.
    for (Event& event : events) spooled.push_back({0, event.task + '/' + event.source, std::move(event.line)});
    const std::lock_guard lock(mutex_);
    if (const Status added = spool_.add(spooled); !added) {
      lost_ += spooled.size();
      state_.trouble = added.error().message;
    }
    changed_.notify_all();
  }

  SinkState state() const override {
    const std::lock_guard lock(mutex_);
    SinkState state = state_;
    state.waiting = spool_.size();
    state.lost = lost_ + spool_.lost();
    return state;
  }

  void finish() override {
    std::unique_lock lock(mutex_);
    changed_.wait_for(lock, kPostFinish, [this] { return spool_.size() == 0 || !state_.trouble.empty(); });
  }

 private:
  void work() {
    std::unique_lock lock(mutex_);
    while (!stops_) {
      const auto events = spool_.after(0, kReadAtOnce);
      if (!events || events->empty()) {
        if (!events) state_.trouble = events.error().message;
        changed_.wait_for(lock, kPauseMost);
        continue;
      }
      for (const SpooledEvent& event : *events) {
        lock.unlock();
        const std::size_t slash = event.topic.find('/');
        const Reply reply = call_.post(with_names(url_, event.topic.substr(0, slash), event.topic.substr(slash + 1)), event.line);
        lock.lock();
        if (stops_) return;
        if (!settle(event, reply)) {
          const auto pause = std::max(pause_, reply.retry_after);
          pause_ = std::min(2 * pause_, kPauseMost);
          // New events do not shorten it.
          const auto until = Clock::now() + pause;
          while (!stops_ && Clock::now() < until) changed_.wait_until(lock, until);
          break;
        }
      }
    }
  }

  // Whether the next one may go. REQUIRES: mutex_ is held.
  bool settle(const SpooledEvent& event, const Reply& reply) {
    state_.trouble = reply.why;
    const bool is_taken = reply.kind == Reply::Kind::kTaken;
    if (is_taken) refused_since_.reset();
    if (reply.kind == Reply::Kind::kRefused && !refused_since_) refused_since_ = Clock::now();
    const bool is_given_up = reply.kind == Reply::Kind::kUseless ||
                             (reply.kind == Reply::Kind::kRefused && Clock::now() - *refused_since_ >= patience_);
    if (!is_taken && !is_given_up) return false;
    pause_ = kPauseLeast;
    (void)spool_.remove({event.id});
    ++(is_taken ? state_.delivered : lost_);
    changed_.notify_all();
    return true;
  }

  const CurlLibrary library_;
  const AnswerSink sink_;
  const std::chrono::milliseconds patience_;
  std::atomic<bool> stops_ = false;
  mutable std::mutex mutex_;
  std::condition_variable changed_;
  // Guarded by mutex_:
  Spool spool_;
  SinkState state_;
  std::uint64_t lost_ = 0;
  std::chrono::milliseconds pause_ = kPauseLeast;
  std::optional<Clock::time_point> refused_since_;
  // Of the thread alone:
  std::string url_;
  HttpCall call_;
  std::thread thread_;
};

}  // namespace

Result<std::unique_ptr<SinkWriter>> open_post(const AnswerSink& sink, const std::string& store,
                                              std::chrono::milliseconds patience) {
  TIDELINE_TRY(Spool spool, Spool::open(store, kSpoolEventsMax));
  auto writer = std::make_unique<PostWriter>(sink, std::move(spool), patience);
  TIDELINE_CHECK_OK(writer->start());
  return std::unique_ptr<SinkWriter>(std::move(writer));
}

}  // namespace tideline::answers
