// Server: an HTTP/1.1 server for a handful of programs and people: pages, interfaces, pictures that recorders send. Connections,
// heads, bodies and times are bounded (limits.h); connections are kept alive. The handler sees only the requests
// that its Security admits (security.h).
//
// The handler is called on threads of the server, for several requests at once, and may wait: each connection has one request at
// a time. What it throws is answered with status 500.
//
//   TIDELINE_TRY(auto server, http::Server::open({.listen = *parse_address("127.0.0.1:5000")}, [&](const http::Request& request)
//   {
//                  return http::Response{.type = "text/plain", .body = "you asked for " + request.path};
//                }));
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/base/address.h"
#include "core/base/cancel.h"
#include "core/base/limits.h"
#include "core/base/result.h"
#include "net/http/feed.h"
#include "net/http/security.h"

namespace tideline::http {

using Headers = std::vector<std::pair<std::string, std::string>>;

struct Request {
  std::string method;  // "GET"
  std::string path;    // as it was sent, up to the question mark
  std::string query;   // what follows that
  Headers headers;
  std::string body;
  bool is_https = false;
  bool has_credential = false;  // It was admitted for a key or login, and not for its peer or path.
  // Cancelled when the client has closed its connection, with ServerSettings::watches_clients.
  CancelToken abandoned = CancelToken::none();
  // For the handler: counts so many more bytes as part of the body, such as its decompressed form. False: there is no room.
  std::function<bool(std::uint64_t)> take_room = [](std::uint64_t) { return true; };
  // The first of that name, in whatever case; empty: there is none.
  std::string_view header(std::string_view name) const;
  std::size_t header_count(std::string_view name) const;
  // Whether a browser sent it for a page of another site: it has an `Origin` other than its `Host`, or one without HTTPS
  // although the request used it.
  bool is_cross_origin() const;
};

struct Response {
  int status = 200;
  std::string type = "application/json";
  std::string body;
  Headers headers = {};  // besides length, type and what belongs to the connection
  // Goes on with this behind the body, and has no length; null: that was all. The connection ends with it.
  std::shared_ptr<Feed> feed = nullptr;
};

using Handler = std::function<Response(const Request&)>;

// What is decided from the head of a request that has a body.
struct Screening {
  std::string target;                     // Requests with the same one have one share of connections and memory (shares.h).
  std::optional<Response> refusal = {};   // sent without waiting for the body
  std::function<void()> on_no_room = {};  // called if the server refuses it for lack of those
};

// The message as a line of text.
Response plain_error(int status, std::string_view message);

struct ServerSettings {
  Address listen;  // port 0: a free one
  std::size_t connections_max = limits::kHttpConnectionsMax;
  std::uint64_t body_bytes_max = limits::kHttpBodyBytesMax;
  std::chrono::milliseconds idle = limits::kHttpIdle;
  // How long a body or a response may go without progress. One that trickles uses this time up too (stream.h).
  std::chrono::milliseconds transfer = limits::kHttpTransfer;
  // How long the destructor lets accepted requests arrive, run and leave.
  std::chrono::milliseconds drain{2'000};
  // Formats the errors that the server reports itself, such as a body that is too large.
  Response (*error_reply)(int status, std::string_view message) = plain_error;
  Security security = {};
  bool watches_clients = false;
  // Called for authenticated requests on the thread that moves all bytes, so it must not block. Empty: the target is the path.
  std::function<Screening(const Request& head)> screen = {};
};

class Server {
 public:
  // An error names the address that is taken or is none of this machine.
  static Result<std::unique_ptr<Server>> open(const ServerSettings& settings, Handler handler);
  // Takes no more requests, and finishes those under way within `drain`. Handlers are always waited for, and a second more.
  virtual ~Server() = default;
  // With the port that it has.
  virtual Address address() const = 0;
};

}  // namespace tideline::http
