#include <fcntl.h>
#include <linux/sockios.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <poll.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>

#include "core/base/error_reason.h"
#include "core/platform/open_files.h"
#include "core/platform/tcp_traffic.h"
#include "net/transport/tcp/socket.h"

namespace tideline::tcp {
namespace {

// The socket blocks, but never longer than this: the fast path is then one blocking call, as in the plainest program, and
// deadlines are kept by looking at the clock in between. Nearer to a deadline, poll() waits instead.
constexpr std::chrono::milliseconds kTick{20};
// How long a reader looks for bytes, giving way to others each time, before it sleeps.
constexpr std::chrono::microseconds kSpin{50};
// A reader that has last waited longer than this sleeps at once.
constexpr std::chrono::microseconds kSpinAfterWaitMax{200};
// NAT gateways commonly forget an idle connection after four minutes or more.
constexpr int kNatRefreshSeconds = 200;
// About 13 s at the kernel's least timeout.
constexpr int kSupervisedRetransmits = 6;
// More pieces than this go in several calls; the kernel's own limit is 1024.
constexpr std::size_t kVectorMax = 128;
// Of the kernel's own tries, at most (TCP_RTO_MAX).
constexpr std::chrono::seconds kProbesApartMax{120};

using Clock = std::chrono::steady_clock;

// The rest of a list of pieces that the kernel takes bit by bit.
template <class Byte>
class Remaining {
 public:
  explicit Remaining(std::span<const std::span<Byte>> pieces) : pieces_(pieces) {
    for (const auto& piece : pieces) bytes_ += piece.size();
  }
  std::size_t bytes() const { return bytes_; }
  msghdr next() {
    std::size_t count = 0;
    std::size_t skip = done_of_first_;
    for (std::size_t i = first_; i < pieces_.size() && count < kVectorMax; ++i, skip = 0) {
      if (pieces_[i].size() == skip) continue;
      vector_[count].iov_base = const_cast<std::byte*>(pieces_[i].data()) + skip;
      vector_[count].iov_len = pieces_[i].size() - skip;
      ++count;
    }
    msghdr message{};
    message.msg_iov = vector_.data();
    message.msg_iovlen = count;
    return message;
  }
  void advance(std::size_t count) {
    bytes_ -= count;
    while (count > 0 && count >= pieces_[first_].size() - done_of_first_) {
      count -= pieces_[first_].size() - done_of_first_;
      ++first_;
      done_of_first_ = 0;
    }
    done_of_first_ += count;
  }

 private:
  std::span<const std::span<Byte>> pieces_;
  std::size_t first_ = 0;
  std::size_t done_of_first_ = 0;
  std::size_t bytes_ = 0;
  std::array<iovec, kVectorMax> vector_;
};

class TcpConnection final : public Connection {
 public:
  TcpConnection(Descriptor socket, std::string peer, std::chrono::milliseconds peer_timeout, OpenCount count)
      : socket_(std::move(socket)), peer_(std::move(peer)), peer_timeout_(peer_timeout), count_(std::move(count)) {}
  ~TcpConnection() override { note_closing_socket(socket_.get()); }
  TcpConnection(const TcpConnection&) = delete;
  TcpConnection& operator=(const TcpConnection&) = delete;

  Status send(ConstPieces pieces, SteadyTime deadline) override {
    Remaining<const std::byte> rest(pieces);
    while (rest.bytes() > 0) {
      auto sent = transfer(POLLOUT, deadline, [&](int flags) {
        send_calls_.fetch_add(1, std::memory_order_relaxed);
        const msghdr message = rest.next();
        return ::sendmsg(socket_.get(), &message, flags | MSG_NOSIGNAL);
      });
      if (!sent) {
        // A part may have left; without it the peer cannot find the next message.
        shutdown();
        return std::move(sent).error();
      }
      sent_bytes_.fetch_add(*sent, std::memory_order_relaxed);
      rest.advance(*sent);
    }
    return {};
  }

  Status receive(Pieces pieces, SteadyTime deadline) override {
    Remaining<std::byte> rest(pieces);
    bool begun = false;
    while (rest.bytes() > 0) {
      auto got = read(rest, MSG_WAITALL, deadline);
      if (!got) {
        if (begun) shutdown();
        return std::move(got).error();
      }
      begun = true;
      rest.advance(*got);
    }
    return {};
  }

  Result<std::size_t> receive_some(std::span<std::byte> into, SteadyTime deadline) override {
    Remaining<std::byte> rest(Pieces(&into, 1));
    return read(rest, 0, deadline);
  }

  void shutdown() override {
    shut_down_.store(true, std::memory_order_release);
    ::shutdown(socket_.get(), SHUT_RDWR);
  }

  void finish(SteadyTime deadline) override {
    ::shutdown(socket_.get(), SHUT_WR);
    std::array<std::byte, 16384> waste;
    while (receive_some(waste, deadline)) {
      if (Clock::now() >= deadline) break;
    }
    shutdown();
  }

  bool ended() const override {
    pollfd state{socket_.get(), POLLRDHUP, 0};
    return ::poll(&state, 1, 0) > 0 && (state.revents & (POLLRDHUP | POLLHUP | POLLERR)) != 0;
  }

  std::string peer() const override { return peer_; }
  int descriptor() const override { return socket_.get(); }

  void rely_on_heartbeats() override {
    is_supervised_ = true;
    (void)::setsockopt(socket_.get(), IPPROTO_TCP, TCP_KEEPIDLE, &kNatRefreshSeconds, sizeof(kNatRefreshSeconds));
  }

  ConnectionCounters counters() const override {
    return {sent_bytes_.load(std::memory_order_relaxed), received_bytes_.load(std::memory_order_relaxed),
            send_calls_.load(std::memory_order_relaxed), receive_calls_.load(std::memory_order_relaxed)};
  }
  std::uint64_t arrived_bytes() const override {
    int waiting = 0;
    if (::ioctl(socket_.get(), SIOCOUTQ, &waiting) != 0 || waiting < 0) return 0;
    const std::uint64_t sent = sent_bytes_.load(std::memory_order_relaxed);
    return sent - std::min(sent, static_cast<std::uint64_t>(waiting));
  }
  PathState path_state() const override {
    tcp_info state{};
    socklen_t size = sizeof(state);
    if (::getsockopt(socket_.get(), IPPROTO_TCP, TCP_INFO, &state, &size) != 0) return {};
    const bool is_idle = state.tcpi_unacked == 0 && state.tcpi_notsent_bytes == 0;
    const std::uint64_t sent = sent_bytes_.load(std::memory_order_relaxed);
    return {.round_trip = std::chrono::microseconds(state.tcpi_rtt),
            .bytes_per_s = state.tcpi_delivery_rate_app_limited != 0 ? 0 : state.tcpi_delivery_rate,
            .unacknowledged_bytes = is_idle ? 0 : sent - std::min<std::uint64_t>(sent, state.tcpi_bytes_acked),
            .unsent_bytes = state.tcpi_notsent_bytes,
            .is_stalled = state.tcpi_retransmits > 0,
            .packets_in = state.tcpi_segs_in,
            .data_packets_in = state.tcpi_data_segs_in};
  }

 private:
  Result<std::size_t> read(Remaining<std::byte>& rest, int extra_flags, SteadyTime deadline) {
    auto got = transfer(POLLIN, deadline, [&](int flags) {
      receive_calls_.fetch_add(1, std::memory_order_relaxed);
      msghdr message = rest.next();
      return ::recvmsg(socket_.get(), &message, flags | extra_flags);
    });
    if (!got) return got;
    if (*got == 0) {
      if (shut_down_.load(std::memory_order_acquire)) return shut_down_here();
      return Error{ErrorCode::kDisconnected, peer_ + " closed the connection"};
    }
    received_bytes_.fetch_add(*got, std::memory_order_relaxed);
    return got;
  }

  // One successful call of `call(flags)`, waiting until the deadline for the socket to be ready for `events`.
  template <class Call>
  Result<std::size_t> transfer(short events, SteadyTime deadline, Call call) {
    const SteadyTime begin = Clock::now();
    bool may_block = deadline == kNoDeadline || deadline - begin > 2 * kTick;
    const bool awaits_input = events == POLLIN && may_block;
    if (awaits_input && last_wait_.load() > kTick) may_block = false;
    if (awaits_input && last_wait_.load() <= kSpinAfterWaitMax) {
      // An answer from a near peer comes within microseconds, and waking a sleeping processor costs tens of them.
      for (unsigned look = 1;; ++look) {
        const ssize_t count = call(MSG_DONTWAIT);
        if (count >= 0) return static_cast<std::size_t>(count);
        if (errno != EAGAIN && errno != EINTR) break;
        // To give way takes as long as to look: not each time.
        if (look % 4 != 0) continue;
        if (Clock::now() - begin >= kSpin) break;
        ::sched_yield();
      }
    }
    while (true) {
      const ssize_t count = call(may_block ? 0 : MSG_DONTWAIT);
      if (awaits_input) last_wait_ = Clock::now() - begin;
      if (count >= 0) return static_cast<std::size_t>(count);
      if (errno == EINTR) continue;
      if (errno != EAGAIN && errno != EWOULDBLOCK) {
        if (shut_down_.load(std::memory_order_acquire)) return shut_down_here();
        return error_of(errno, "the connection to " + peer_);
      }
      may_block = false;  // a tick without a byte: from now on poll waits for as long as it takes
      const int timeout = poll_timeout(deadline);
      if (timeout == 0) return Error{ErrorCode::kDeadlineExceeded, peer_ + " did not respond before the deadline"};
      pollfd wait{socket_.get(), events, 0};
      const int look_ms = static_cast<int>(std::max<std::int64_t>(1, peer_timeout_.count() / 4));
      if (::poll(&wait, 1, timeout < 0 ? look_ms : std::min(timeout, look_ms)) == 0 && host_is_gone()) {
        shutdown();
        return Error{ErrorCode::kDisconnected, "the host of " + peer_ + " stopped responding"};
      }
    }
  }

  // Whether the peer's host has left bytes or probes of ours unanswered for too long. TCP_USER_TIMEOUT does not do: it also ends
  // connections whose peer answers every probe and has no room yet, because it computes.
  bool host_is_gone() const {
    tcp_info state{};
    socklen_t size = sizeof(state);
    if (::getsockopt(socket_.get(), IPPROTO_TCP, TCP_INFO, &state, &size) != 0) return false;
    if (state.tcpi_retransmits == 0 && state.tcpi_probes == 0) return false;
    // Its probes are rare, so a long silence means nothing by itself.
    if (is_supervised_ && state.tcpi_retransmits < kSupervisedRetransmits) return false;
    // The kernel tries again ever more rarely. Only when more than the whole time between two tries has passed was one of them
    // left without an answer.
    using std::chrono::milliseconds;
    const milliseconds pause(std::max<std::int64_t>(state.tcpi_rto / 1000, 200));
    const milliseconds between =
        state.tcpi_retransmits > 0
            ? pause
            : std::min<milliseconds>(pause * (1 << std::min<int>(state.tcpi_backoff, 10)), kProbesApartMax);
    const milliseconds silent(state.tcpi_last_ack_recv);
    return silent >= peer_timeout_ && silent > between * 3 / 2;
  }

  Error shut_down_here() const { return {ErrorCode::kDisconnected, "the connection to " + peer_ + " was shut down"}; }

  Descriptor socket_;
  const std::string peer_;
  const std::chrono::milliseconds peer_timeout_;
  const OpenCount count_;
  std::atomic<bool> shut_down_{false};
  std::atomic<bool> is_supervised_{false};
  std::atomic<Nanos> last_wait_{Nanos(0)};  // for input
  std::atomic<std::uint64_t> sent_bytes_{0}, received_bytes_{0}, send_calls_{0}, receive_calls_{0};
};

template <class Value>
bool set_option(int socket, int level, int name, const Value& value) {
  return ::setsockopt(socket, level, name, &value, sizeof(value)) == 0;
}

}  // namespace

Error error_of(int number, const std::string& what) {
  const auto error = [&](ErrorCode code, ErrorReason reason = {}) {
    return with_context({code, number == EMFILE ? open_file_limit_text() : std::strerror(number), reason}, what);
  };
  switch (number) {
    case ECONNREFUSED:
    case ECONNRESET:
    case ECONNABORTED:
    case EPIPE:
    case ENOTCONN:
    case ETIMEDOUT:
    case EHOSTUNREACH:
    case ENETUNREACH:
    case EHOSTDOWN:
    case ENETDOWN: return error(ErrorCode::kDisconnected);
    case EADDRINUSE:
    case EADDRNOTAVAIL:
    case EACCES: return error(ErrorCode::kInvalidArgument);
    case EMFILE: return error(ErrorCode::kOverloaded, ErrorReason::kOpenFileLimit);
    case ENFILE:
    case ENOBUFS:
    case ENOMEM: return error(ErrorCode::kOverloaded);
    default: return error(ErrorCode::kInternal);
  }
}

int poll_timeout(SteadyTime deadline) {
  if (deadline == kNoDeadline) return -1;
  const auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline - Clock::now()).count();
  return static_cast<int>(std::clamp<std::int64_t>(left, 0, 3'600'000));
}

Result<std::unique_ptr<Connection>> make_connection(Descriptor socket, std::string peer, const TcpOptions& options,
                                                    OpenCount count) {
  const int fd = socket.get();
  const int flags = ::fcntl(fd, F_GETFL);
  const timeval tick{0, std::chrono::microseconds(kTick).count()};
  const int probe_s = std::max(1, static_cast<int>(options.peer_timeout.count() / 4000));
  // Nagle's algorithm costs 40 ms per request when only one end has it off; keep-alive finds peers that vanished without a word.
  const bool set = flags >= 0 && ::fcntl(fd, F_SETFL, flags & ~O_NONBLOCK) == 0 && set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1) &&
                   set_option(fd, SOL_SOCKET, SO_RCVTIMEO, tick) && set_option(fd, SOL_SOCKET, SO_SNDTIMEO, tick) &&
                   set_option(fd, SOL_SOCKET, SO_KEEPALIVE, 1) && set_option(fd, IPPROTO_TCP, TCP_KEEPIDLE, probe_s) &&
                   set_option(fd, IPPROTO_TCP, TCP_KEEPINTVL, probe_s) && set_option(fd, IPPROTO_TCP, TCP_KEEPCNT, 3);
  if (!set) return error_of(errno, "cannot set up the connection to " + peer);
  if (options.buffer_bytes > 0 && (!set_option(fd, SOL_SOCKET, SO_SNDBUF, options.buffer_bytes) ||
                                   !set_option(fd, SOL_SOCKET, SO_RCVBUF, options.buffer_bytes))) {
    return error_of(errno, "cannot set the buffers of the connection to " + peer);
  }
  return std::unique_ptr<Connection>(
      std::make_unique<TcpConnection>(std::move(socket), std::move(peer), options.peer_timeout, std::move(count)));
}

}  // namespace tideline::tcp
