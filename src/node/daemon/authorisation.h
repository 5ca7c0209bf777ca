// Who a connection acts for, and which messages that identity may send (docs/internals/authorisation.md). Functions without
// state.
//
//   TIDELINE_TRY(const Principal principal, principal_of(connection.identity(), hello));
//   TIDELINE_CHECK_OK(authorise(principal, frame));
#pragma once

#include <string>

#include "core/base/result.h"
#include "net/transport/channel.h"
#include "net/trust/identity.h"
#include "net/wire/messages.h"

namespace tideline {

struct NodeOptions;

// The originator of a connection's requests: the peer itself, or the identity for which a node forwards. It owns sessions,
// streams and stored bytes. The owner of a node without a trust folder has no name there, and may do everything.
struct Principal {
  std::string name = {};
  trust::Role role = trust::Role::kCaller;
  std::string alias = {};  // of that owner: the name in the certificate by which other machines know it

  bool is_authenticated() const { return !name.empty(); }
  std::string certificate_name() const;
  // "caller alice", for PeerOptions::on_behalf_of.
  std::string on_behalf_of() const;
};

// A session's id on the wire, and whose it is.
struct SessionOrigin {
  wire::SessionId id;
  Principal principal;

  // Under which a node holds the session's state. Principals that present the same id get different keys.
  wire::SessionId key() const;
};

// kPermissionDenied for a role that may not connect to a node at all.
Status may_connect(const trust::Identity& peer);
// `peer` is null on plain TCP. kPermissionDenied if the HELLO claims a role, a name or an originator that the certificate does
// not support.
Result<Principal> principal_of(const trust::Identity* peer, const wire::Hello& hello);
// A node without a trust folder belongs to its account: to peers on plain TCP, to the coordinator of the account's authority, and
// to the holder of its own certificate. Returns `principal` without a name if it is one of them.
Principal as_known_to(const NodeOptions& node, Principal principal);
// Whether this certificate name may use the cameras, sensors and sinks of a node. An empty one may.
bool owns_sources(const NodeOptions& node, const std::string& name);
// Any node can claim an originator. So the peer must own them as well as the originator, and the node cannot be made to forward
// such a claim to itself.
Status may_use_sources(const NodeOptions& node, const trust::Identity* peer, const wire::Hello& hello,
                       const Principal& principal);
// kPermissionDenied, naming the role needed. kCorrupt if the decision depends on a meta that cannot be decoded.
Status authorise(const Principal& principal, const Frame& frame);

// The key of a fleet or an account at this node, so that another identity cannot join one by naming it.
std::uint64_t scoped_to(const std::string& principal, std::uint64_t id);

}  // namespace tideline
