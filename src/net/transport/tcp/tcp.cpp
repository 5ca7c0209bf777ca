// Connecting and listening.
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <mutex>
#include <optional>
#include <vector>

#include "core/platform/open_files.h"
#include "net/transport/tcp/dial.h"
#include "net/transport/tcp/resolver.h"
#include "net/transport/tcp/socket.h"

namespace tideline {
namespace {

using tcp::Descriptor;
using tcp::error_of;

using tcp::SocketAddress;

// Of the name to listen at.
constexpr std::chrono::seconds kListenLookup{10};
// For a port that is free at every address of a host.
constexpr int kPortTries = 16;
constexpr int kErrorPauseMs = 10;

class TcpListener final : public Listener {
 public:
  // One socket for each address of the host.
  TcpListener(std::vector<Descriptor> sockets, Address address, const TcpOptions& options)
      : sockets_(std::move(sockets)), address_(std::move(address)), options_(options) {
    reserve();
  }

  Result<std::unique_ptr<Connection>> accept(SteadyTime deadline) override {
    while (true) {
      if (shut_down_.load()) return Error{ErrorCode::kDisconnected, "the listener was shut down"};
      // Waits first: without a free descriptor, accept4 fails whether or not somebody waits.
      const int timeout = tcp::poll_timeout(deadline);
      const int listening = wait_for_caller(timeout);
      if (listening < 0 && timeout == 0) return Error{ErrorCode::kDeadlineExceeded, "no client connected before the deadline"};
      if (listening < 0) continue;
      SocketAddress from;
      from.size = sizeof(from.storage);
      Descriptor socket(::accept4(listening, from.get(), &from.size, SOCK_CLOEXEC));
      if (is_reserved_descriptor(socket.get())) return error_of(EMFILE, "a connection was refused at " + to_string(address_));
      if (socket) {
        if (open_->load() >= options_.connections_max) {
          return Error{ErrorCode::kOverloaded,
                       std::to_string(options_.connections_max) + " connections are open, the limit; one more was refused"};
        }
        auto connection = tcp::make_connection(std::move(socket), to_string(tcp::numeric(from)), options_, tcp::OpenCount(open_));
        // It may have been reset since; that is no reason to stop accepting.
        if (!connection && connection.error().code != ErrorCode::kOverloaded) continue;
        return connection;
      }
      const int number = errno;
      if (number == EMFILE || number == ENFILE || number == ENOBUFS || number == ENOMEM) return refuse_one(listening, number);
      if (number == EAGAIN || number == EWOULDBLOCK || number == EINTR || number == ECONNABORTED || shut_down_.load()) continue;
      // accept(2) also gives the network errors of the connection that it would have taken. Whatever it is, only shutdown() ends
      // a listener; and an error that stays must not make its owner spin.
      ::poll(nullptr, 0, kErrorPauseMs);
      return Error{ErrorCode::kInternal, error_of(number, "accepting a connection at " + to_string(address_)).message};
    }
  }

  Address address() const override { return address_; }
  const std::vector<Descriptor>& sockets() const { return sockets_; }

  void shutdown() override {
    shut_down_.store(true);
    for (const Descriptor& socket : sockets_) ::shutdown(socket.get(), SHUT_RDWR);
  }

 private:
  // The socket at which somebody waits, or -1.
  int wait_for_caller(int timeout) {
    std::vector<pollfd> waits;
    for (const Descriptor& socket : sockets_) waits.push_back({socket.get(), POLLIN, 0});
    if (::poll(waits.data(), waits.size(), timeout) <= 0) return -1;
    // By turns, so that callers of one address keep nobody out.
    const std::size_t first = first_.fetch_add(1, std::memory_order_relaxed);
    for (std::size_t i = 0; i < waits.size(); ++i) {
      const pollfd& wait = waits[(first + i) % waits.size()];
      if (wait.revents != 0) return wait.fd;
    }
    return -1;
  }

  void reserve() { reserve_.reset(::open("/dev/null", O_RDONLY | O_CLOEXEC)); }

  // Out of descriptors: gives up the reserved one to take the waiting caller and close it, because it would stay at the head of
  // the queue and nobody would be accepted any more.
  Error refuse_one(int listening, int number) {
    const std::lock_guard lock(reserve_mutex_);
    if (reserve_) {
      reserve_.reset();
      Descriptor refused(::accept4(listening, nullptr, nullptr, SOCK_CLOEXEC));
      refused.reset();
      reserve();
    } else {
      // Nothing to give up: do not let the caller spin.
      ::poll(nullptr, 0, kErrorPauseMs);
      reserve();
    }
    return error_of(number, "a connection was refused at " + to_string(address_));
  }

  const std::vector<Descriptor> sockets_;
  std::atomic<std::size_t> first_{0};
  const Address address_;
  const TcpOptions options_;
  std::atomic<bool> shut_down_{false};
  std::shared_ptr<std::atomic<std::size_t>> open_ = std::make_shared<std::atomic<std::size_t>>(0);
  std::mutex reserve_mutex_;
  Descriptor reserve_;  // guarded by reserve_mutex_
};

class TcpTransport final : public Transport {
 public:
  explicit TcpTransport(const TcpOptions& options) : options_(options) {}

  Result<std::unique_ptr<Connection>> connect(const Address& address, SteadyTime deadline, const CancelToken* cancel) override {
    TIDELINE_TRY(auto candidates, tcp::resolve(address, false, deadline, cancel));
    TIDELINE_TRY(Descriptor socket, tcp::dial(tcp::by_turns(std::move(candidates)), address, deadline, cancel));
    return tcp::make_connection(std::move(socket), to_string(address), options_, tcp::OpenCount(nullptr));
  }

  Result<std::unique_ptr<Listener>> listen(const Address& address) override {
    TIDELINE_TRY(auto candidates, tcp::resolve(address, true, deadline_in(kListenLookup), nullptr));
    // The port that the first address is given may be taken at another one.
    for (int tries = 1;; ++tries) {
      auto listener = listen_at(candidates, address);
      if (listener || address.port != 0 || candidates.size() == 1 || tries == kPortTries) return listener;
    }
  }

 private:
  // At all addresses of the host that this machine has; each with the first one's port.
  Result<std::unique_ptr<Listener>> listen_at(const std::vector<SocketAddress>& candidates, const Address& address) {
    const std::string what = "listening at " + to_string(address);
    std::vector<Descriptor> sockets;
    Address first;
    std::optional<Error> missing;
    for (SocketAddress bound : candidates) {
      if (!sockets.empty()) set_port(bound, first.port);
      Descriptor socket(::socket(bound.storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
      const int on = 1;
      if (socket) ::setsockopt(socket.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
      // Of several addresses each has a socket of its own.
      if (socket && candidates.size() > 1 && bound.storage.ss_family == AF_INET6)
        ::setsockopt(socket.get(), IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof(on));
      if (!socket || ::bind(socket.get(), bound.get(), bound.size) != 0 || ::listen(socket.get(), 256) != 0) {
        const int number = errno;
        const std::string at = candidates.size() == 1 ? what : what + " (" + to_string(tcp::numeric(bound)) + ")";
        if (!missing) missing = error_of(number, at);
        // A name may have addresses that this machine lacks, such as one of IPv6 where there is none.
        if (number == EADDRNOTAVAIL || number == EAFNOSUPPORT) continue;
        return error_of(number, at);
      }
      bound.size = sizeof(bound.storage);
      if (::getsockname(socket.get(), bound.get(), &bound.size) != 0) return error_of(errno, what);
      if (sockets.empty()) first = tcp::numeric(bound);
      sockets.push_back(std::move(socket));
    }
    if (sockets.empty()) return *missing;
    return std::unique_ptr<Listener>(std::make_unique<TcpListener>(std::move(sockets), std::move(first), options_));
  }
  static void set_port(SocketAddress& address, std::uint16_t port) {
    if (address.storage.ss_family == AF_INET6)
      reinterpret_cast<sockaddr_in6*>(&address.storage)->sin6_port = htons(port);
    else
      reinterpret_cast<sockaddr_in*>(&address.storage)->sin_port = htons(port);
  }

  const TcpOptions options_;
};

}  // namespace

std::vector<int> tcp::descriptors_of(const Listener& listener) {
  std::vector<int> descriptors;
  for (const Descriptor& socket : dynamic_cast<const TcpListener&>(listener).sockets()) descriptors.push_back(socket.get());
  return descriptors;
}

std::unique_ptr<Transport> make_tcp_transport(const TcpOptions& options) { return std::make_unique<TcpTransport>(options); }

}  // namespace tideline
