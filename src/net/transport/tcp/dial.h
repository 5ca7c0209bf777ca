// Connecting to a host that has several addresses. Internal.
#pragma once

#include <chrono>
#include <string>
#include <vector>

#include "core/base/cancel.h"
#include "core/platform/descriptor.h"
#include "net/transport/tcp/resolver.h"

namespace tideline::tcp {

// How long an address is waited for alone before the next one is tried beside it (RFC 8305, section 5).
inline constexpr std::chrono::milliseconds kNextAddressAfter{250};

// The addresses by turns of their families, beginning with the first one's (RFC 8305, section 4): a broken IPv6 way with many
// addresses then holds nobody up for long.
std::vector<SocketAddress> by_turns(std::vector<SocketAddress> addresses);

// A connected socket to the first of `addresses` that answers; the others are given up. The next is tried when the last one has
// failed or been silent for kNextAddressAfter. `host` is for errors, which say what became of each address: kDeadlineExceeded
// when one of them was still silent, kCancelled, and otherwise the first one's.
Result<Descriptor> dial(const std::vector<SocketAddress>& addresses, const Address& host, SteadyTime deadline,
                        const CancelToken* cancel);

// "192.0.2.7:7411"
Address numeric(const SocketAddress& address);

}  // namespace tideline::tcp
