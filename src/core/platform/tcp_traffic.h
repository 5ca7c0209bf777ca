// The IP bytes of this host's TCP connections, from the kernel's counters (sock_diag and TCP_INFO; Linux 4.19 or later). They
// need no privileges, and cover the caller's network namespace. Thread-safe.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "core/base/units.h"

namespace tideline {

// IPv4 addresses are mapped into IPv6.
using IpAddress = std::array<std::uint8_t, 16>;

// Empty if the name is unknown. It may wait for a name server.
std::vector<IpAddress> ip_addresses_of(const std::string& host);

struct TcpTraffic {
  std::uint64_t id = 0;  // of the socket, until the host restarts
  IpAddress local = {};
  IpAddress peer = {};
  std::uint16_t peer_port = 0;
  bool is_own_user = false;
  Bytes ip_bytes = 0;  // both ways since it was opened, with headers, acknowledgements and its own retransmissions
  bool is_own_process = false;
  Millis least_round_trip{0};  // 0: not measured yet
};

struct InterfaceAddress {
  std::string name;  // of the interface
  IpAddress address = {};
  IpAddress mask = {};
  bool has_neighbours = true;  // unlike a modem or an IP tunnel
};
std::vector<InterfaceAddress> interface_addresses();
// The address that the routing table gives this host for reaching `peer`; zeros without a route. Nothing is sent.
IpAddress source_address_for(const IpAddress& peer);

class TcpTrafficReader {
 public:
  TcpTrafficReader();
  ~TcpTrafficReader();
  TcpTrafficReader(const TcpTrafficReader&) = delete;
  TcpTrafficReader& operator=(const TcpTrafficReader&) = delete;

  // All open connections, and then those of note_closing_socket() since the last call. One may appear twice.
  Result<std::vector<TcpTraffic>> read() const;
};

// The kernel forgets a closed connection, and a short one would never be seen. So call this before closing a TCP socket. It does
// nothing unless this process has a reader.
void note_closing_socket(int descriptor) noexcept;

}  // namespace tideline
