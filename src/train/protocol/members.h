// How the members of a run call each other: workers, and behind them servers, by one numbering. Functions without state.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "core/base/error_reason.h"
#include "net/transport/transport.h"
#include "train/protocol/messages.h"

namespace tideline::train {

// "worker-7": the name in the HELLO of a member that calls another.
std::string worker_name(std::uint32_t worker);
// The number in it; kInvalidArgument.
Result<std::uint32_t> worker_of_name(std::string_view name);

// `node` is empty if it is unknown. On TLS, the certificate at that address must have this name.
struct MemberAddress {
  Address address;
  std::string node = {};
};
// As in TrainWork::Member: "gateway@192.0.2.20:40112", or without a node "192.0.2.20:40112".
std::string format_member_address(const MemberAddress& member);
Result<MemberAddress> parse_member_address(std::string_view text);

// A connection to a node or to a worker on it, before HELLO. Errors as Transport::connect(); on TLS also kUnauthenticated unless
// the peer has role node and the expected name.
Result<std::unique_ptr<Connection>> connect_member(Transport& transport, const MemberAddress& member, SteadyTime deadline,
                                                   const CancelToken* cancel = nullptr);

// Channel::greet() of a worker or a server, whose HELLO does not say which machine it is.
Status greet_member(Channel& channel, const wire::Hello& hello, const MemberAddress& member, SteadyTime deadline);

// For failures of connections between members. An error that has a fix keeps it.
Error with_nat_hint(Error error);

// A failed call of `member` ("worker 2") as kDisconnected, for which the caller is not to blame. The other fields stay.
Error unreachable_member(std::string_view member, Error error);

// The peer has responded, but with another version of the protocol, so a further attempt cannot succeed.
inline bool is_other_version(const Error& error) { return error.reason == ErrorReason::kOtherVersion; }

// A connection to another member, after the HELLO; of a run with that session. Errors as connect_member() and
// Channel::greet().
Result<std::unique_ptr<Channel>> call_member(Transport& transport, const TrainWork::Member& other, const wire::SessionId& session,
                                             std::uint32_t own, SteadyTime deadline);

}  // namespace tideline::train
