#include "core/platform/tcp_traffic.h"

#include <ifaddrs.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <linux/tcp.h>
#include <net/if.h>
#include <netdb.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <utility>

#include "core/base/guard.h"
#include "core/base/mutex.h"
#include "core/platform/descriptor.h"

namespace tideline {
namespace {

constexpr Bytes kIpv4HeaderBytes = 20, kIpv6HeaderBytes = 40, kTcpHeaderBytes = 20, kTimestampOptionBytes = 12;
// All states but TIME_WAIT (6), CLOSE (7) and LISTEN (10), which have no counters of a connection.
constexpr std::uint32_t kCountedTcpStates = 0xFFFU & ~((1U << 6U) | (1U << 7U) | (1U << 10U));
// The kernel sends at most so much at once.
constexpr std::size_t kNetlinkReplyBytes = 32 << 10;
// Bounds the memory of a reader that has stopped reading.
constexpr std::size_t kClosedSocketsMax = 10'000;
constexpr std::array<std::uint8_t, 12> kMappedIpv4Prefix{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xFF, 0xFF};

// Sockets are closed deep inside libraries that know nothing of a reader, so this is a property of the process.
struct ClosedSockets {
  Mutex mutex;
  std::map<const TcpTrafficReader*, std::vector<TcpTraffic>> by_reader TIDELINE_GUARDED_BY(mutex);
};
ClosedSockets& closed_sockets() {
  // Never destroyed: threads may close sockets while the process exits.
  static auto* const sockets = new ClosedSockets;
  return *sockets;
}

IpAddress ip_address_from(int family, const void* bytes) {
  IpAddress address{};
  if (family == AF_INET) std::ranges::copy(kMappedIpv4Prefix, address.begin());
  const std::size_t offset = family == AF_INET ? kMappedIpv4Prefix.size() : 0;
  std::memcpy(address.data() + offset, bytes, address.size() - offset);
  return address;
}

// With its port. REQUIRES: its family is AF_INET or AF_INET6.
std::pair<IpAddress, std::uint16_t> ip_endpoint_of(const sockaddr* address) {
  if (address->sa_family == AF_INET) {
    sockaddr_in four{};
    std::memcpy(&four, address, sizeof four);
    return {ip_address_from(AF_INET, &four.sin_addr), ntohs(four.sin_port)};
  }
  sockaddr_in6 six{};
  std::memcpy(&six, address, sizeof six);
  return {ip_address_from(AF_INET6, &six.sin6_addr), ntohs(six.sin6_port)};
}

Bytes ip_bytes_of(const tcp_info& info, const IpAddress& peer) {
  const bool is_ipv4 = std::equal(kMappedIpv4Prefix.begin(), kMappedIpv4Prefix.end(), peer.begin());
  const Bytes header = (is_ipv4 ? kIpv4HeaderBytes : kIpv6HeaderBytes) + kTcpHeaderBytes +
                       ((info.tcpi_options & TCPI_OPT_TIMESTAMPS) != 0 ? kTimestampOptionBytes : 0);
  return info.tcpi_bytes_sent + info.tcpi_bytes_received + header * (Bytes{info.tcpi_segs_out} + info.tcpi_segs_in);
}

Millis least_round_trip_of(const tcp_info& info) { return Millis(info.tcpi_min_rtt == ~0U ? 0 : 1e-3 * info.tcpi_min_rtt); }

std::set<std::uint64_t> own_socket_ids() {
  std::set<std::uint64_t> ids;
  std::error_code error;
  for (std::filesystem::directory_iterator each("/proc/self/fd", error), end; !error && each != end; each.increment(error)) {
    const auto descriptor = static_cast<int>(std::strtol(each->path().filename().c_str(), nullptr, 10));
    std::uint64_t id = 0;
    if (socklen_t size = sizeof id; ::getsockopt(descriptor, SOL_SOCKET, SO_COOKIE, &id, &size) == 0) ids.insert(id);
  }
  return ids;
}

Error tcp_traffic_error(int number) {
  return {ErrorCode::kUnsupported, std::string("the kernel does not list TCP connections (sock_diag): ") + std::strerror(number)};
}

// Reads a structure of the kernel, which may have fewer or more fields than this build knows.
template <class Struct>
Struct kernel_struct_at(std::span<const std::byte> bytes) {
  Struct value{};
  std::memcpy(&value, bytes.data(), std::min(sizeof value, bytes.size()));
  return value;
}

std::span<const std::byte> after_aligned(std::span<const std::byte> bytes, std::size_t length) {
  return bytes.subspan(std::min<std::size_t>(bytes.size(), NLMSG_ALIGN(length)));
}

Status add_tcp_connection(std::span<const std::byte> body, std::vector<TcpTraffic>& all) {
  const auto socket = kernel_struct_at<inet_diag_msg>(body);
  for (auto rest = after_aligned(body, sizeof socket); rest.size() >= sizeof(nlattr);) {
    const auto attribute = kernel_struct_at<nlattr>(rest);
    if (attribute.nla_len < sizeof attribute || attribute.nla_len > rest.size()) break;
    const auto value = rest.first(attribute.nla_len).subspan(sizeof attribute);
    rest = after_aligned(rest, attribute.nla_len);
    if (attribute.nla_type != INET_DIAG_INFO) continue;
    if (value.size() < offsetof(tcp_info, tcpi_bytes_retrans))
      return Error{ErrorCode::kUnsupported, "the kernel does not count the bytes of TCP connections; that takes Linux 4.19"};
    const IpAddress peer = ip_address_from(socket.idiag_family, socket.id.idiag_dst);
    all.push_back({.id = (std::uint64_t{socket.id.idiag_cookie[1]} << 32U) | socket.id.idiag_cookie[0],
                   .local = ip_address_from(socket.idiag_family, socket.id.idiag_src),
                   .peer = peer,
                   .peer_port = ntohs(socket.id.idiag_dport),
                   .is_own_user = socket.idiag_uid == ::geteuid(),
                   .ip_bytes = ip_bytes_of(kernel_struct_at<tcp_info>(value), peer),
                   .least_round_trip = least_round_trip_of(kernel_struct_at<tcp_info>(value))});
  }
  return {};
}

Status list_tcp_connections(std::uint8_t family, std::vector<TcpTraffic>& all) {
  const Descriptor kernel(::socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG));
  struct {
    nlmsghdr header;
    inet_diag_req_v2 body;
  } request{};
  request.header.nlmsg_len = sizeof request;
  request.header.nlmsg_type = SOCK_DIAG_BY_FAMILY;
  request.header.nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP;
  request.body.sdiag_family = family;
  request.body.sdiag_protocol = IPPROTO_TCP;
  request.body.idiag_ext = 1U << (INET_DIAG_INFO - 1U);
  request.body.idiag_states = kCountedTcpStates;
  if (!kernel || ::send(kernel.get(), &request, sizeof request, 0) < 0) return tcp_traffic_error(errno);
  std::vector<std::byte> reply(kNetlinkReplyBytes);
  while (true) {
    const ssize_t size = ::recv(kernel.get(), reply.data(), reply.size(), 0);
    if (size < 0 && errno == EINTR) continue;
    if (size <= 0) return tcp_traffic_error(errno);
    for (auto rest = std::span<const std::byte>(reply).first(static_cast<std::size_t>(size)); rest.size() >= sizeof(nlmsghdr);) {
      const auto header = kernel_struct_at<nlmsghdr>(rest);
      if (header.nlmsg_len < sizeof header || header.nlmsg_len > rest.size()) return tcp_traffic_error(EBADMSG);
      const auto body = rest.first(header.nlmsg_len).subspan(sizeof header);
      if (header.nlmsg_type == NLMSG_DONE || header.nlmsg_type == NLMSG_ERROR) {
        const int outcome = kernel_struct_at<int>(body);
        return outcome < 0 ? Status(tcp_traffic_error(-outcome)) : Status();
      }
      TIDELINE_CHECK_OK(add_tcp_connection(body, all));
      rest = after_aligned(rest, header.nlmsg_len);
    }
  }
}

std::optional<TcpTraffic> tcp_traffic_of(int descriptor) {
  const auto option = [&](int level, int name, auto& value) {
    socklen_t size = sizeof value;
    return ::getsockopt(descriptor, level, name, &value, &size) == 0;
  };
  sockaddr_storage local{}, peer{};
  auto* const local_address = reinterpret_cast<sockaddr*>(&local);
  socklen_t size = sizeof local;
  tcp_info info{};
  std::uint64_t id = 0;
  if (!option(IPPROTO_TCP, TCP_INFO, info) || !option(SOL_SOCKET, SO_COOKIE, id) ||
      ::getsockname(descriptor, local_address, &size) != 0)
    return std::nullopt;
  // Unlike getpeername(), this also works after both ends have shut the connection down.
  if (::getsockopt(descriptor, SOL_SOCKET, SO_PEERNAME, &peer, &size) != 0) return std::nullopt;
  const auto [host, port] = ip_endpoint_of(reinterpret_cast<const sockaddr*>(&peer));
  return TcpTraffic{.id = id,
                    .local = ip_endpoint_of(local_address).first,
                    .peer = host,
                    .peer_port = port,
                    .is_own_user = true,
                    .ip_bytes = ip_bytes_of(info, host),
                    .is_own_process = true,
                    .least_round_trip = least_round_trip_of(info)};
}

}  // namespace

std::vector<IpAddress> ip_addresses_of(const std::string& host) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  std::vector<IpAddress> addresses;
  if (::getaddrinfo(host.c_str(), nullptr, &hints, &found) != 0) return addresses;
  for (const addrinfo* each = found; each != nullptr; each = each->ai_next)
    if (each->ai_family == AF_INET || each->ai_family == AF_INET6) addresses.push_back(ip_endpoint_of(each->ai_addr).first);
  ::freeaddrinfo(found);
  return addresses;
}

std::vector<InterfaceAddress> interface_addresses() {
  std::vector<InterfaceAddress> all;
  ifaddrs* found = nullptr;
  if (::getifaddrs(&found) != 0) return all;
  for (const ifaddrs* each = found; each != nullptr; each = each->ifa_next) {
    if (each->ifa_addr == nullptr || each->ifa_netmask == nullptr) continue;
    if (each->ifa_addr->sa_family != AF_INET && each->ifa_addr->sa_family != AF_INET6) continue;
    all.push_back({each->ifa_name, ip_endpoint_of(each->ifa_addr).first, ip_endpoint_of(each->ifa_netmask).first,
                   (each->ifa_flags & IFF_BROADCAST) != 0});
  }
  ::freeifaddrs(found);
  return all;
}

IpAddress source_address_for(const IpAddress& peer) {
  sockaddr_in four{.sin_family = AF_INET, .sin_port = 1, .sin_addr = {}, .sin_zero = {}};
  sockaddr_in6 six{.sin6_family = AF_INET6, .sin6_port = 1, .sin6_flowinfo = 0, .sin6_addr = {}, .sin6_scope_id = 0};
  std::memcpy(&four.sin_addr, &peer[kMappedIpv4Prefix.size()], sizeof four.sin_addr);
  std::memcpy(&six.sin6_addr, peer.data(), peer.size());
  const bool is_ipv4 = std::equal(kMappedIpv4Prefix.begin(), kMappedIpv4Prefix.end(), peer.begin());
  sockaddr* const address = is_ipv4 ? reinterpret_cast<sockaddr*>(&four) : reinterpret_cast<sockaddr*>(&six);
  socklen_t size = is_ipv4 ? sizeof four : sizeof six;
  // Connecting a UDP socket only looks up the route.
  const Descriptor socket(::socket(address->sa_family, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  if (::connect(socket.get(), address, size) != 0 || ::getsockname(socket.get(), address, &size) != 0) return {};
  return ip_endpoint_of(address).first;
}

TcpTrafficReader::TcpTrafficReader() {
  ClosedSockets& closed = closed_sockets();
  const MutexLock lock(closed.mutex);
  closed.by_reader[this];
}

TcpTrafficReader::~TcpTrafficReader() {
  ClosedSockets& closed = closed_sockets();
  const MutexLock lock(closed.mutex);
  closed.by_reader.erase(this);
}

Result<std::vector<TcpTraffic>> TcpTrafficReader::read() const {
  std::vector<TcpTraffic> all;
  TIDELINE_CHECK_OK(list_tcp_connections(AF_INET, all));
  // A kernel may lack IPv6.
  (void)list_tcp_connections(AF_INET6, all);
  const std::set<std::uint64_t> own_ids = own_socket_ids();
  for (TcpTraffic& connection : all) connection.is_own_process = own_ids.contains(connection.id);
  ClosedSockets& closed = closed_sockets();
  const MutexLock lock(closed.mutex);
  std::vector<TcpTraffic>& own = closed.by_reader.at(this);
  all.insert(all.end(), own.begin(), own.end());
  own.clear();
  return all;
}

void note_closing_socket(int descriptor) noexcept {
  guarded("counting a connection's bytes", [&] {
    ClosedSockets& closed = closed_sockets();
    const MutexLock lock(closed.mutex);
    const std::optional<TcpTraffic> traffic = closed.by_reader.empty() ? std::nullopt : tcp_traffic_of(descriptor);
    if (!traffic) return;
    for (auto& [reader, list] : closed.by_reader)
      if (list.size() < kClosedSocketsMax) list.push_back(*traffic);
  });
}

}  // namespace tideline
