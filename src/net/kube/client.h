// Client: requests to the Kubernetes API. Connections are kept for later requests. Thread-safe.
//
//   TIDELINE_TRY(const auto client, Client::open(credentials, "tideline-operator"));
//   TIDELINE_TRY(const Reply reply, client->send({.path = "/api/v1/namespaces/default/configmaps/site"}, cancel));
//   if (!reply.ok() && reply.status != kNotFound) return reply.error();
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "net/kube/credentials.h"
#include "net/kube/objects.h"

namespace tideline::kube {

// HTTP statuses that callers act on.
inline constexpr int kNotFound = 404;
inline constexpr int kConflict = 409;  // the object exists already, or has changed since it was read
inline constexpr int kGone = 410;      // the resource version or the page token has expired

struct Request {
  std::string method = "GET";  // PATCH is a JSON merge patch
  std::string path;            // with its query, encoded
  std::string body = {};
  std::chrono::milliseconds timeout{30'000};  // for all attempts together
  // Takes the body of a successful reply as it arrives, in place of Reply::body. Its error ends the request.
  std::function<Status(std::string_view bytes)> receive = nullptr;
};

struct Reply {
  int status = 0;
  Json body;                            // the object, or the Status of a failure
  std::chrono::seconds retry_after{0};  // that the server has asked for
  bool ok() const { return status >= 200 && status < 300; }
  // With the server's message. REQUIRES: !ok().
  Error error() const;
};

// For a value in a query.
std::string query_encoded(std::string_view value);

class Client {
 public:
  // Connects to nothing. An error names a file of the credentials that cannot be read.
  static Result<std::unique_ptr<Client>> open(Credentials credentials, std::string user_agent);
  ~Client();
  Client(const Client&) = delete;
  Client& operator=(const Client&) = delete;

  // A reply of any status. The request is repeated, within its timeout, after the delay that a 429 or a 5xx asks for, and at once
  // after a 401 if the token has been rotated. Without a reply: kDisconnected, kDeadlineExceeded, kCorrupt, kCancelled; a write
  // may then have taken effect or not.
  Result<Reply> send(const Request& request, const CancelToken& cancel);

  // Attempts since the start, by method and status; status 0: there was no reply.
  std::map<std::pair<std::string, int>, std::uint64_t> counts() const;

 private:
  Client(Credentials credentials, std::string user_agent);
  std::string current_token();
  Result<Reply> attempt(const Request& request, const std::string& token, SteadyTime deadline, const CancelToken& cancel);

  const Credentials credentials_;
  const std::string user_agent_;
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  std::string token_;  // the last one that could be read
  std::vector<std::unique_ptr<http_client::Client>> idle_;
  std::map<std::pair<std::string, int>, std::uint64_t> counts_;
};

}  // namespace tideline::kube
