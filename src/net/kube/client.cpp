#include "net/kube/client.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/address_parts.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/http_client/retry.h"
#include "core/platform/files.h"

namespace tideline::kube {
namespace {

constexpr std::size_t kIdleSessionsMax = 8;
constexpr std::chrono::seconds kConnectTimeout{10};
// A longer delay is a mistake of the server or of a proxy.
constexpr std::chrono::seconds kApiRetryAfterMax{300};
constexpr int kUnauthorized = 401, kForbidden = 403, kTooManyRequests = 429, kServerError = 500;

const Error kInterrupted{ErrorCode::kCancelled, "interrupted"};

Result<Reply> perform(http_client::Client& session, const std::string& server, const Request& request, const std::string& token,
                      SteadyTime deadline, const CancelToken& cancel) {
  const auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now());
  std::vector<std::string> headers{"Accept: application/json"};
  if (!request.body.empty())
    headers.push_back(fmt::format("Content-Type: application/{}json", request.method == "PATCH" ? "merge-patch+" : ""));
  session.start({.method = request.method,
                 .url = server + request.path,
                 .headers = std::move(headers),
                 .body = request.body,
                 .token = token,
                 .connect_timeout = kConnectTimeout,
                 .timeout = std::max(left, std::chrono::milliseconds(1))});
  std::string body;
  const auto take = [&](std::string_view bytes) -> Status {
    if (request.receive && session.is_success()) return request.receive(bytes);
    if (bytes.size() > kReplyBytesMax - body.size())
      return Error{ErrorCode::kCorrupt, fmt::format("the API server sent a reply of over {} bytes", kReplyBytesMax)};
    body += bytes;
    return {};
  };
  const Status received = session.read_all(take, cancel);
  if (cancel.cancelled()) return kInterrupted;
  TIDELINE_CHECK_OK(received);
  if (const http_client::Failure failure = session.failure(); failure != http_client::Failure::kNone)
    return Error{failure == http_client::Failure::kTimeout ? ErrorCode::kDeadlineExceeded : ErrorCode::kDisconnected,
                 fmt::format("no reply from {}: {}", shown_host(server), printable(session.detail(), 300))};
  Reply reply;
  reply.status = session.status();
  reply.retry_after = std::min(session.retry_after(), kApiRetryAfterMax);
  if (reply.ok() && request.receive) return reply;
  Result<Json> object = parse_object(body);
  if (!object && reply.ok()) return object.error();
  // Proxies and the server's rate limiter reply with plain text.
  reply.body = object ? std::move(*object) : Json{{"message", body.substr(0, body.find('\n'))}};
  return reply;
}

}  // namespace

Error Reply::error() const {
  const ErrorCode code = status == kUnauthorized                             ? ErrorCode::kUnauthenticated
                         : status == kForbidden                              ? ErrorCode::kPermissionDenied
                         : status == kNotFound || status == kGone            ? ErrorCode::kNotFound
                         : status == kConflict || status == kTooManyRequests ? ErrorCode::kOverloaded
                         : status >= kServerError                            ? ErrorCode::kDisconnected
                                                                             : ErrorCode::kInvalidArgument;
  return {code, fmt::format("the API server replied with status {}: {}", status, printable(text_at(body, {"message"}), 600))};
}

std::string query_encoded(std::string_view value) { return percent_encoded(value, "!\"#$%&'()*+,/:;<=>?@[\\]^`{|}"); }

Client::Client(Credentials credentials, std::string user_agent)
    : credentials_(std::move(credentials)), user_agent_(std::move(user_agent)) {}
Client::~Client() = default;

Result<std::unique_ptr<Client>> Client::open(Credentials credentials, std::string user_agent) {
  for (const FileOrData* pem : {&credentials.authority, &credentials.certificate, &credentials.key})
    if (!pem->file.empty()) TIDELINE_CHECK_OK(read_file(pem->file, limits::kYamlFileBytesMax));
  std::unique_ptr<Client> client(new Client(std::move(credentials), std::move(user_agent)));
  TIDELINE_TRY(client->token_, read_token(client->credentials_.token));
  return client;
}

std::string Client::current_token() {
  Result<std::string> token = read_token(credentials_.token);
  const std::lock_guard lock(mutex_);
  if (token) token_ = std::move(*token);
  return token_;
}

Result<Reply> Client::attempt(const Request& request, const std::string& token, SteadyTime deadline, const CancelToken& cancel) {
  std::unique_ptr<http_client::Client> session;
  {
    const std::lock_guard lock(mutex_);
    if (!idle_.empty()) {
      session = std::move(idle_.back());
      idle_.pop_back();
    }
  }
  // No proxy: one in the environment is meant for the downloads of models. A watch is silent for minutes, so only TCP notices
  // sooner that its server's machine is gone.
  if (!session)
    session = std::make_unique<http_client::Client>(http_client::Settings{.user_agent = user_agent_,
                                                                          .authority = credentials_.authority,
                                                                          .certificate = credentials_.certificate,
                                                                          .key = credentials_.key,
                                                                          .probes_connection = true});
  Result<Reply> reply = perform(*session, credentials_.server, request, token, deadline, cancel);
  if (cancel.cancelled()) return reply;
  const std::lock_guard lock(mutex_);
  ++counts_[{request.method, reply ? reply->status : 0}];
  // The idle connections lead to the same server, and each would cost a timeout.
  if (!reply) idle_.clear();
  if (reply && idle_.size() < kIdleSessionsMax) idle_.push_back(std::move(session));
  return reply;
}

Result<Reply> Client::send(const Request& request, const CancelToken& cancel) {
  const SteadyTime deadline = std::chrono::steady_clock::now() + request.timeout;
  http_client::Retry retry;
  while (true) {
    const std::string token = current_token();
    TIDELINE_TRY(Reply reply, attempt(request, token, deadline, cancel));
    const bool is_throttled = reply.status == kTooManyRequests || (reply.status >= kServerError && reply.retry_after.count() > 0);
    const bool repeats =
        is_throttled ? retry.wait(reply.retry_after, deadline, cancel)
                     : reply.status == kUnauthorized && current_token() != token && std::chrono::steady_clock::now() < deadline;
    if (is_throttled && cancel.cancelled()) return kInterrupted;
    if (!repeats) return reply;
  }
}

std::map<std::pair<std::string, int>, std::uint64_t> Client::counts() const {
  const std::lock_guard lock(mutex_);
  return counts_;
}

}  // namespace tideline::kube
