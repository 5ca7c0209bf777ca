// The TLS transport: TLS 1.3 over TCP with a certificate on both sides. docs/internals/tls.md describes the design.
//
// accept() returns only connections whose handshake is complete. connect() returns once the server is verified; if the server
// rejects our certificate, the first receive fails. Both failures are kUnauthenticated. Connection::identity() is the peer's.
// A connection ends when its peer's certificate is revoked, and outlives a renewal on either side.
#pragma once

#include <memory>

#include "net/transport/transport.h"

namespace tideline {

namespace trust {
class Credentials;
}

struct TlsOptions {
  TcpOptions tcp = {};
  // Also accept clients that send no certificate; their identity() is null. For the issuer, where new nodes have none yet.
  bool anonymous_clients = false;
};
std::unique_ptr<Transport> make_tls_transport(std::shared_ptr<trust::Credentials> credentials, const TlsOptions& options);

// The transport between callers, nodes and training workers: TLS with credentials, and plain TCP if they are null.
std::unique_ptr<Transport> make_node_transport(std::shared_ptr<trust::Credentials> credentials, const TcpOptions& options = {});

}  // namespace tideline
