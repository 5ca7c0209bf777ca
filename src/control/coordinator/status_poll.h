// StatusPoll: a WATCH_STATUS to a peer for which no thread waits. Its owner looks for the response now and then. One thread at a
// time uses it.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>

#include "net/client/peer.h"

namespace tideline::fleet {

class StatusPoll {
 public:
  // Opens a connection. The first response comes at once.
  static Result<std::unique_ptr<StatusPoll>> start(std::shared_ptr<Peer> peer, const Patience& patience);
  ~StatusPoll();
  StatusPoll(const StatusPoll&) = delete;
  StatusPoll& operator=(const StatusPoll&) = delete;

  // The response, if it has come; the next request then follows it. After an error the poll is of no further use.
  Result<std::optional<wire::NodeStatus>> take();

 private:
  explicit StatusPoll(std::shared_ptr<Peer> peer) : peer_(std::move(peer)) {}
  Status request();

  const std::shared_ptr<Peer> peer_;
  std::unique_ptr<Channel> channel_;
  std::uint64_t id_ = 0;
  SteadyTime overdue_at_{};
};

}  // namespace tideline::fleet
