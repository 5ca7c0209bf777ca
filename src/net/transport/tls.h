// The TLS transport: TLS 1.3 over TCP with a certificate on both sides. docs/internals/tls.md describes the design.
//
// accept() returns only connections whose handshake is complete. connect() returns once the server is verified; if the server
// rejects our certificate, the first receive fails. Both failures are kUnauthenticated. Connection::identity() is the peer's.
// A connection ends when its peer's certificate is revoked, and outlives a renewal on either side.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "net/transport/transport.h"

namespace tideline {

namespace trust {
class Credentials;
enum class Side : std::uint8_t;
}  // namespace trust

struct TlsOptions {
  TcpOptions tcp = {};
  // Also accept clients that send no certificate; their identity() is null. For the issuer, where new nodes have none yet.
  bool anonymous_clients = false;
};
std::unique_ptr<Transport> make_tls_transport(std::shared_ptr<trust::Credentials> credentials, const TlsOptions& options);

// Decides how each connection of a transport is protected. `socket` is connected. Thread-safe.
class LinkTrust {
 public:
  virtual ~LinkTrust() = default;
  virtual Result<std::shared_ptr<trust::Credentials>> credentials() = 0;
  // Those of a client that connects to this address.
  virtual Result<std::shared_ptr<trust::Credentials>> credentials_for(const Address& /*server*/) { return credentials(); }
  // Whether the connection needs no TLS. A client then uses none, and a listener leaves the choice to the client.
  virtual bool is_plain(int /*socket*/, trust::Side /*side*/) { return false; }
  // The fix if a node and its caller have different authorities. Empty: the usual one.
  virtual std::string how_to_admit(trust::Side /*side*/, std::string_view /*node*/, std::string_view /*caller_host*/) {
    return {};
  }
  // A listener has authenticated this peer.
  virtual void note_peer(const std::shared_ptr<trust::Credentials>& /*own*/, const trust::Identity& /*peer*/,
                         const std::string& /*host*/) {}
};
// TLS, except where `link_trust` says otherwise. Plain connections have no identity().
std::unique_ptr<Transport> make_guarded_transport(std::shared_ptr<LinkTrust> link_trust, const TlsOptions& options);

}  // namespace tideline
