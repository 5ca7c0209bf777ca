// ReplyServer: a ZeroMQ ROUTER socket that serves REQ clients, several at once. The only file that uses libzmq.
//
//   TIDELINE_TRY(const auto server, ReplyServer::open("tcp://127.0.0.1:5555", 1 << 20));
//   TIDELINE_CHECK_OK(server->serve(handler, cancel));
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "core/platform/networks.h"

namespace tideline::frigate {

class ReplyServer {
 public:
  struct Message {
    std::string_view peer;                    // the same for all messages of one connection
    std::span<const std::string_view> parts;  // those beyond the first few are dropped
    SteadyTime arrived;
  };
  // Called on several threads. Nothing: no reply is sent.
  using Handler = std::function<std::optional<std::string>(const Message&)>;

  // `endpoint`: HOST:PORT, tcp://HOST:PORT or ipc://PATH. libzmq disconnects a peer that announces a frame above
  // `frame_bytes_max`. kOverloaded when the endpoint is in use.
  // The protocol has no credentials, so beyond loopback it serves only `open_to`, and is refused without.
  static Result<std::unique_ptr<ReplyServer>> open(const std::string& endpoint, Bytes frame_bytes_max,
                                                   std::span<const IpNetwork> open_to = {});
  virtual ~ReplyServer() = default;

  // As a client writes it, with the port that it has.
  virtual std::string endpoint() const = 0;
  // Until `stop`; then it waits for the running handlers. Call it once.
  virtual Status serve(const Handler& handler, const CancelToken& stop) = 0;
};

}  // namespace tideline::frigate
