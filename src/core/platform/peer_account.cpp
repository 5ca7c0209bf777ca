#include "core/platform/peer_account.h"

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <optional>

#include "core/platform/descriptor.h"

namespace tideline {
namespace {

// In network byte order, as sock_diag takes it.
struct SocketEnd {
  std::uint8_t family = AF_UNSPEC;
  std::array<std::uint32_t, 4> address = {};
  std::uint16_t port = 0;

  bool is_loopback() const {
    constexpr std::array<std::uint32_t, 3> kZeros{};
    if (family == AF_INET) return ntohl(address[0]) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET;
    return family == AF_INET6 && std::equal(kZeros.begin(), kZeros.end(), address.begin()) && ntohl(address[3]) == 1;
  }
};

// `read_name` is getsockname() or getpeername().
SocketEnd end_of(int socket, int (*read_name)(int, sockaddr*, socklen_t*)) {
  sockaddr_in6 six{};
  socklen_t size = sizeof six;
  if (read_name(socket, reinterpret_cast<sockaddr*>(&six), &size) != 0) return {};
  if (six.sin6_family == AF_INET) {
    sockaddr_in four{};
    std::memcpy(&four, &six, sizeof four);
    return {.family = AF_INET, .address = {four.sin_addr.s_addr}, .port = four.sin_port};
  }
  if (six.sin6_family != AF_INET6) return {};
  SocketEnd end{.family = AF_INET6, .port = six.sin6_port};
  std::memcpy(end.address.data(), &six.sin6_addr, sizeof six.sin6_addr);
  if (IN6_IS_ADDR_V4MAPPED(&six.sin6_addr)) return {.family = AF_INET, .address = {end.address[3]}, .port = end.port};
  return end;
}

// The account of the socket at `local` that is connected to `remote`. An empty `remote` names the listener.
std::optional<uid_t> account_at(const SocketEnd& local, const SocketEnd& remote) {
  struct {
    nlmsghdr header;
    inet_diag_req_v2 body;
  } request{};
  request.header.nlmsg_len = sizeof request;
  request.header.nlmsg_type = SOCK_DIAG_BY_FAMILY;
  request.header.nlmsg_flags = NLM_F_REQUEST;
  request.body.sdiag_family = local.family;
  request.body.sdiag_protocol = IPPROTO_TCP;
  request.body.id.idiag_sport = local.port;
  request.body.id.idiag_dport = remote.port;
  std::ranges::copy(local.address, request.body.id.idiag_src);
  std::ranges::copy(remote.address, request.body.id.idiag_dst);
  std::ranges::fill(request.body.id.idiag_cookie, INET_DIAG_NOCOOKIE);
  struct {
    nlmsghdr header;
    inet_diag_msg body;
  } reply{};
  const Descriptor kernel(::socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG));
  // The kernel replies within send().
  if (!kernel || ::send(kernel.get(), &request, sizeof request, 0) < 0 ||
      ::recv(kernel.get(), &reply, sizeof reply, MSG_DONTWAIT) != sizeof reply || reply.header.nlmsg_type != SOCK_DIAG_BY_FAMILY)
    return std::nullopt;
  // A closed socket has no inode, and is reported as root's. For a missing one the kernel reports a listener at its port.
  if (reply.body.idiag_inode == 0 || reply.body.id.idiag_dport != remote.port) return std::nullopt;
  return reply.body.idiag_uid;
}

}  // namespace

bool is_from_owner(int socket) {
  const SocketEnd peer = end_of(socket, ::getpeername);
  if (!peer.is_loopback()) return false;
  const std::optional<uid_t> account = account_at(peer, end_of(socket, ::getsockname));
  return account == ::geteuid() || account == uid_t{0};
}

bool is_owner_of_listener(int socket) {
  const SocketEnd peer = end_of(socket, ::getpeername);
  if (!peer.is_loopback()) return false;
  const std::optional<uid_t> account = account_at(peer, {});
  return account && (account == ::geteuid() || ::geteuid() == 0);
}

}  // namespace tideline
