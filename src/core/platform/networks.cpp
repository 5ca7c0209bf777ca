#include "core/platform/networks.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <algorithm>
#include <charconv>
#include <cstring>

#include <fmt/format.h>

#include "core/base/text.h"

namespace tideline {
namespace {

using NetworkAddress = decltype(IpNetwork::address);

constexpr int kAddressBits = 128;
// Of the prefix that maps IPv4 into IPv6.
constexpr int kMappedBits = 96;
constexpr NetworkAddress kMappedNetwork{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xFF, 0xFF};

NetworkAddress first_address(NetworkAddress address, int prefix_bits) {
  for (std::uint8_t& byte : address) {
    byte &= static_cast<std::uint8_t>(0xFF00U >> std::clamp(prefix_bits, 0, 8));
    prefix_bits -= 8;
  }
  return address;
}

bool is_mapped(const NetworkAddress& address) { return first_address(address, kMappedBits) == kMappedNetwork; }

}  // namespace

Result<IpNetwork> parse_network(std::string_view text) {
  const auto invalid = [&](std::string_view why) {
    return Error{ErrorCode::kInvalidArgument, fmt::format("'{}' {}", printable(text), why)};
  };
  const std::size_t slash = text.find('/');
  const std::string host(text.substr(0, slash));
  IpNetwork network{.address = kMappedNetwork};
  const bool is_ipv4 = ::inet_pton(AF_INET, host.c_str(), &network.address[kMappedBits / 8]) == 1;
  if (!is_ipv4 && ::inet_pton(AF_INET6, host.c_str(), network.address.data()) != 1)
    return invalid("is not an IP address or a network such as 192.0.2.0/24");
  const int bits_max = is_ipv4 ? kAddressBits - kMappedBits : kAddressBits;
  int bits = bits_max;
  if (slash != std::string_view::npos) {
    const char* const end = text.data() + text.size();
    const auto parsed = std::from_chars(text.data() + slash + 1, end, bits);
    if (parsed.ec != std::errc() || parsed.ptr != end || bits < 0 || bits > bits_max)
      return invalid(fmt::format("needs a prefix length from 1 to {}", bits_max));
  }
  network.prefix_bits = kAddressBits - bits_max + bits;
  if (bits == 0 || IpNetwork{kMappedNetwork, kMappedBits} == network)
    return invalid("is the whole internet; name the network of your clients");
  if (const IpNetwork whole{first_address(network.address, network.prefix_bits), network.prefix_bits}; whole != network)
    return invalid(fmt::format("is ambiguous: write {} for that host, or {} for its network", host, to_string(whole)));
  return network;
}

Result<std::vector<IpNetwork>> parse_networks(std::span<const std::string> texts) {
  std::vector<IpNetwork> networks;
  for (const std::string& text : texts) {
    TIDELINE_TRY(networks.emplace_back(), parse_network(text));
  }
  return networks;
}

std::string to_string(const IpNetwork& network) {
  const int skipped = is_mapped(network.address) ? kMappedBits : 0;
  std::array<char, INET6_ADDRSTRLEN> text{};
  ::inet_ntop(skipped > 0 ? AF_INET : AF_INET6, network.address.data() + skipped / 8, text.data(), text.size());
  return fmt::format("{}/{}", text.data(), network.prefix_bits - skipped);
}

std::vector<std::string> to_strings(std::span<const IpNetwork> networks) {
  std::vector<std::string> texts;
  for (const IpNetwork& network : networks) texts.push_back(to_string(network));
  return texts;
}

bool has_peer_in(int socket, std::span<const IpNetwork> networks) {
  sockaddr_in6 six{};
  socklen_t size = sizeof six;
  if (networks.empty() || ::getpeername(socket, reinterpret_cast<sockaddr*>(&six), &size) != 0) return false;
  NetworkAddress peer = kMappedNetwork;
  if (six.sin6_family == AF_INET) {
    sockaddr_in four{};
    std::memcpy(&four, &six, sizeof four);
    std::memcpy(&peer[kMappedBits / 8], &four.sin_addr, sizeof four.sin_addr);
  } else if (six.sin6_family == AF_INET6) {
    std::memcpy(peer.data(), &six.sin6_addr, peer.size());
  } else {
    return false;
  }
  // A short IPv6 prefix such as ::/8 must not cover IPv4.
  return std::ranges::any_of(networks, [&](const IpNetwork& network) {
    return is_mapped(peer) == is_mapped(network.address) && first_address(peer, network.prefix_bits) == network.address;
  });
}

}  // namespace tideline
