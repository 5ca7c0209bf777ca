// The accepting side of the TLS transport. Internal.
#pragma once

#include <cstddef>
#include <memory>

#include "net/transport/tls.h"

namespace tideline::tls {

// How many connections may be in their handshake: 512, and at most a quarter of the process's descriptors.
std::size_t handshakes_max();

// One thread drives all handshakes without blocking, so a peer that stalls holds no thread and no connection of the node. At the
// limit, the oldest handshake of the host with the most is dropped. A client's first byte tells whether it uses TLS.
// `tcp` is a listener of the TCP transport.
std::unique_ptr<Listener> make_listener(std::unique_ptr<Listener> tcp, std::shared_ptr<LinkTrust> link_trust,
                                        bool anonymous_clients);

}  // namespace tideline::tls
