// Events to an HTTP server: one POST each, on one connection.
#include <algorithm>
#include <array>
#include <cstdlib>
#include <map>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/text.h"
#include "core/http_client/client.h"
#include "core/http_client/retry.h"
#include "core/platform/wall_time.h"
#include "runtime/sinks/delivery.h"
#include "runtime/sinks/destination.h"
#include "runtime/sinks/marked_picture.h"
#include "runtime/sinks/post_content.h"
#include "runtime/sinks/sink.h"

namespace tideline::answers {
namespace {

constexpr std::chrono::milliseconds kConnectTimeout{5'000};
// Doubles after each timeout: a server that is merely slow would otherwise get the same event for ever.
constexpr std::chrono::milliseconds kFirstTimeout{30'000};
constexpr std::chrono::milliseconds kLongestTimeout{300'000};
// After this time without an old notification of a subject, the next one belongs to another backlog.
constexpr std::chrono::minutes kBacklogPause{10};
// The body is read this long, so that the connection can be reused.
constexpr std::chrono::seconds kBodyTime{1};
// More than the longest token, which must be whole to be removed.
constexpr std::size_t kReplyBytesMax = 128 << 10;
// In base64 this stays below 1 MB, which is nginx's default limit for a request.
constexpr std::size_t kPostedPictureBytesMax = 500'000;

Reply::Kind classify_status(int status) {
  if (status >= 200 && status < 300) return Reply::Kind::kAccepted;
  if (status == 400 || status == 413 || status == 415 || status == 422) return Reply::Kind::kRejected;
  if (status == 407 || (status != 500 && http_client::is_temporary(status))) return Reply::Kind::kRetry;
  // A 500 may come from one event, and a 403 or 404 from one task's address; more often the server or its set-up is at fault.
  return Reply::Kind::kSuspect;
}

std::string_view status_hint(int status) {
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
  PostSink(AnswerSink config, SinkHealth& health)
      : config_(std::move(config)),
        health_(health),
        name_(sink_name(config_)),
        client_({.authority = {.file = config_.ca_file}, .uses_proxy = true}) {}

  Status open() {
    const UrlParts url = url_parts(config_);
    if (const std::string variable = proxy_variable(url.scheme); !variable.empty() && !url.is_loopback())
      name_ += fmt::format(" (through the proxy in {}, unless no_proxy lists it)", variable);
    return read_credentials();
  }

  std::vector<Reply> send(EventBatch events, const CancelToken& cancel) override {
    // The failure may have come from a secret that has been replaced since.
    if (const Status read = has_failed_ ? read_credentials() : Status(); !read) return {Reply::retry(read.error().message)};
    const SteadyTime now = std::chrono::steady_clock::now();
    std::erase_if(old_subjects_, [&](const auto& subject) { return now - subject.second > kBacklogPause; });
    const std::string subject = config_.notifies() ? subject_if_old(*events.front(), wall_ms()) : "";
    Reply reply = deliver(*events.front(), old_subjects_.contains(subject), cancel);
    has_failed_ = reply.needs_retry();
    if (!subject.empty() && reply.kind == Reply::Kind::kAccepted) old_subjects_[subject] = now;
    return {std::move(reply)};
  }

 private:
  Status read_credentials() {
    TIDELINE_TRY(url_, connection_address(config_));
    TIDELINE_TRY(password_, read_secret(config_.password_file));
    TIDELINE_TRY(const std::string token, read_secret(config_.token_file));
    // Unlike a password, a token has no spaces at its ends; `echo TOKEN > file` on Windows adds one.
    token_ = trim_blanks(token);
    return {};
  }

  // Empty: the event goes without one.
  std::string picture_of(const Event& event) {
    if (!config_.picture || !event.picture) return "";
    Result<std::string> jpeg = marked_picture(event, kPostedPictureBytesMax);
    if (jpeg) return std::move(*jpeg);
    health_.warn("an event goes without its picture: " + jpeg.error().message);
    return "";
  }

  // An alert without its picture is better than none.
  Reply deliver(const Event& event, bool has_rung, const CancelToken& cancel) {
    const std::string jpeg = picture_of(event);
    Reply first = post(event, jpeg, has_rung, cancel);
    if (jpeg.empty() || first.kind != Reply::Kind::kRejected) return first;
    Reply second = post(event, "", has_rung, cancel);
    if (second.kind == Reply::Kind::kAccepted)
      health_.warn(first.reason + " to a picture, and accepted the event without it: check its limits for attachments");
    return second;
  }

  PostContent content_of(const Event& event, std::string_view jpeg, bool has_rung) const {
    switch (config_.format) {
      case AnswerSink::Format::kChat: return chat_content(event, wall_ms(), has_rung);
      case AnswerSink::Format::kNtfy: {
        PostContent content = ntfy_content(event, jpeg, wall_ms(), has_rung);
        // The site's name would override a title in the address.
        const auto has_key = [&](const char* key) { return url_.find(key) != std::string::npos; };
        if (std::ranges::any_of(std::array{"?title=", "&title=", "?t=", "&t="}, has_key))
          std::erase_if(content.headers, [](const std::string& header) { return header.starts_with("X-Title:"); });
        return content;
      }
      case AnswerSink::Format::kJson: break;
    }
    return json_content(event, jpeg);
  }

  // A server may repeat the request in its reply, and any long part of the address may be a secret.
  std::string shown_reply(std::string body) const {
    constexpr std::size_t kSecretBytesMin = 8, kShownBytesMax = 200;
    const std::string resource = url_parts(config_).resource;
    std::vector<std::string> secrets{token_, password_, resource.size() > 1 ? resource : ""};
    std::string parts = url_;
    std::ranges::replace_if(
        parts, [](char each) { return std::string_view("?&=:@").find(each) != std::string_view::npos; }, '/');
    std::ranges::copy_if(split(parts, '/'), std::back_inserter(secrets),
                         [](const std::string& part) { return part.size() >= kSecretBytesMin; });
    for (const std::string& secret : secrets)
      for (std::size_t at = 0; !secret.empty() && (at = body.find(secret, at)) != std::string::npos; at += 3)
        body.replace(at, secret.size(), "***");
    std::ranges::replace_if(
        body, [](char each) { return each == '\n' || each == '\r'; }, ' ');
    const std::string_view text = trim_blanks(body);
    return text.empty() || text.starts_with('<') ? "" : fmt::format(" ({})", printable(text, kShownBytesMax));
  }

  // A late notification is worth little, and Discord may give the delay in milliseconds.
  std::chrono::milliseconds retry_after() {
    const std::chrono::milliseconds asked = client_.retry_after();
    return config_.notifies() ? std::min(asked, DeliverySettings().longest_retry) : asked;
  }

  Reply post(const Event& event, std::string_view jpeg, bool has_rung, const CancelToken& cancel) {
    const PostContent content = content_of(event, jpeg, has_rung);
    client_.start({.method = "POST",
                   .url = with_names(url_, event.task, event.source),
                   .headers = content.headers,
                   .body = content.body,
                   .token = token_,
                   .user = config_.user,
                   .password = password_,
                   .connect_timeout = kConnectTimeout,
                   .timeout = timeout_});
    std::string body;
    for (SteadyTime until = SteadyTime::max(); !client_.is_done() && !cancel.cancelled();) {
      body += client_.read(kBodyTime, cancel).substr(0, kReplyBytesMax - body.size());
      const SteadyTime now = std::chrono::steady_clock::now();
      if (client_.status() >= 200) until = std::min(until, now + kBodyTime);
      if (now >= until) break;
    }
    client_.abandon();
    // A status counts even if the transfer failed after it.
    if (const int http = client_.status(); http >= 200) {
      // A chat's webhook has been deleted, and Discord forbids trying it again.
      const bool is_gone = config_.format == AnswerSink::Format::kChat && (http == 404 || http == 410);
      const Reply::Kind kind = is_gone ? Reply::Kind::kRejected : classify_status(http);
      if (kind == Reply::Kind::kAccepted) return Reply::accepted();
      return {.kind = kind,
              .reason = fmt::format("{} replied with HTTP status {}{}{}", name_, http,
                                    http / 100 == 4 ? shown_reply(std::move(body)) : "", status_hint(http)),
              .retry_after = retry_after()};
    }
    const http_client::Failure failure = client_.failure();
    if (failure == http_client::Failure::kTimeout && client_.was_sent()) timeout_ = std::min(2 * timeout_, kLongestTimeout);
    // A handler that crashes on one event closes the connection.
    return {.kind = failure == http_client::Failure::kClosed ? Reply::Kind::kSuspect : Reply::Kind::kRetry,
            .reason = fmt::format("cannot post to {}: {}", name_, client_.reason())};
  }

  const AnswerSink config_;
  SinkHealth& health_;
  std::string name_;
  std::string url_;  // may hold secrets
  std::string password_;
  std::string token_;
  http_client::Client client_;
  std::chrono::milliseconds timeout_ = kFirstTimeout;
  bool has_failed_ = false;
  std::map<std::string, SteadyTime> old_subjects_;  // that have rung, and when the last notification of each was sent
};

}  // namespace

Result<std::unique_ptr<Sink>> open_post_sink(const AnswerSink& config, SinkHealth& health) {
  auto sink = std::make_unique<PostSink>(config, health);
  TIDELINE_CHECK_OK(sink->open());
  return std::unique_ptr<Sink>(std::move(sink));
}

}  // namespace tideline::answers
