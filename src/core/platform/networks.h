// IP networks in CIDR notation, as --open-to takes them. Values.
#pragma once

#include <array>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"

namespace tideline {

struct IpNetwork {
  std::array<std::uint8_t, 16> address = {};  // IPv4 is mapped into IPv6
  int prefix_bits = 0;                        // of those 128
  bool operator==(const IpNetwork&) const = default;
};

// "192.0.2.0/24", "2001:db8::/32", or a single address. kInvalidArgument for a name, for a prefix of 0, and for an address with
// bits beyond its prefix, which may mean either the host or its network.
Result<IpNetwork> parse_network(std::string_view text);
Result<std::vector<IpNetwork>> parse_networks(std::span<const std::string> texts);
std::string to_string(const IpNetwork& network);
std::vector<std::string> to_strings(std::span<const IpNetwork> networks);

// Whether the peer of this connected socket is in one of the networks.
bool has_peer_in(int socket, std::span<const IpNetwork> networks);

}  // namespace tideline
