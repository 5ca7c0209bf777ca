// PrivateLine: one DATA connection for the messages of net/wire/private_messages.h, one call at a time. Unlike Peer's calls it
// never sends a message twice: material is valid for one attempt. After any error, destroy it. Not thread-safe.
//
//   TIDELINE_TRY(const auto dealer, PrivateLine::open(peer, PrivateLine::Role::kDealer, {deadline, cancel}));
//   TIDELINE_TRY(auto dealt, dealer->call<wire::PrivateMaterial>(wire::PrivateDeal{}, {}, cost.device_material, deadline));
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "net/client/peer.h"
#include "net/wire/private_messages.h"

namespace tideline {

class PrivateLine {
 public:
  enum class Role { kServer, kDealer };
  // kUnsupported names a node that cannot take that role.
  static Result<std::unique_ptr<PrivateLine>> open(std::shared_ptr<Peer> peer, Role role, const Patience& patience);
  ~PrivateLine();
  PrivateLine(const PrivateLine&) = delete;
  PrivateLine& operator=(const PrivateLine&) = delete;

  bool is_open() const { return peer_->alive() && !channel_->connection().ended(); }

  template <class Message>
  struct Reply {
    Message message;
    std::string payload;
  };
  // kCorrupt unless the response's payload has exactly `reply_bytes`.
  template <class Message, class Request>
  Result<Reply<Message>> call(const Request& request, std::string_view payload, std::uint64_t reply_bytes,
                              const Patience& patience) {
    std::vector<std::byte> meta;
    TIDELINE_CHECK_OK(wire::encode(request, meta));
    TIDELINE_TRY(std::string received, exchange(Request::kType, Message::kType, meta, payload, reply_bytes, patience));
    TIDELINE_TRY(Message message, wire::decode<Message>(meta, received.size()));
    return Reply<Message>{std::move(message), std::move(received)};
  }

 private:
  PrivateLine(std::shared_ptr<Peer> peer, std::unique_ptr<Channel> channel)
      : peer_(std::move(peer)), channel_(std::move(channel)) {}
  // Replaces `meta` with the response's, and returns its payload.
  Result<std::string> exchange(wire::FrameType type, wire::FrameType reply_type, std::vector<std::byte>& meta,
                               std::string_view payload, std::uint64_t reply_bytes, const Patience& patience);

  const std::shared_ptr<Peer> peer_;
  const std::unique_ptr<Channel> channel_;
  std::uint64_t last_id_ = 0;
};

}  // namespace tideline
