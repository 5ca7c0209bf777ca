#include "net/transport/tls/listener.h"

#include <poll.h>
#include <sys/resource.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <condition_variable>
#include <deque>
#include <map>
#include <optional>
#include <thread>
#include <utility>

#include "core/base/guard.h"
#include "core/base/limits.h"
#include "core/base/log.h"
#include "net/transport/tcp/socket.h"
#include "net/transport/tls/connection.h"
#include "net/transport/wait.h"

namespace tideline::tls {
namespace {

constexpr std::size_t kHandshakesMax = 512;
// Between two rounds over the handshakes, so that a flood of connections cannot push out one whose reply has arrived.
constexpr int kAcceptsPerRound = 16;
// For a rejected peer to read the reason.
constexpr std::chrono::seconds kLinger{1};

class TlsListener final : public Listener {
 public:
  TlsListener(std::unique_ptr<Listener> tcp, std::shared_ptr<LinkTrust> link_trust, bool anonymous_clients)
      : tcp_(std::move(tcp)), trust_(std::move(link_trust)), anonymous_clients_(anonymous_clients), thread_([this] { run(); }) {}
  ~TlsListener() override {
    TlsListener::shutdown();
    thread_.join();
  }

  Result<std::unique_ptr<Connection>> accept(SteadyTime deadline) override {
    std::unique_lock lock(mutex_);
    if (!wait_for(changed_, lock, deadline, [&] { return is_shut_down_ || !established_.empty() || error_; }))
      return Error{ErrorCode::kDeadlineExceeded, "no client connected before the deadline"};
    if (is_shut_down_) return Error{ErrorCode::kDisconnected, "the listener was shut down"};
    if (established_.empty()) return *std::exchange(error_, std::nullopt);
    std::unique_ptr<Connection> connection = std::move(established_.front());
    established_.pop_front();
    return connection;
  }

  Address address() const override { return tcp_->address(); }

  void shutdown() override {
    {
      const std::lock_guard lock(mutex_);
      is_shut_down_ = true;
      established_.clear();
    }
    changed_.notify_all();
    // This also wakes the thread's poll().
    tcp_->shutdown();
  }

 private:
  struct Handshake {
    std::unique_ptr<Connection> connection;  // null once it is over
    TlsConnection* tls = nullptr;            // the same, from the first byte on
    std::string host;
    SteadyTime deadline;
    bool is_rejected = false;
  };

  void run() {
    for (bool is_open = true; is_open;) {
      try {
        advance_all();
        is_open = accept_new();
      } catch (const std::exception&) {
        report_exception("accepting TLS connections");
        handshakes_.clear();
      }
    }
    handshakes_.clear();
  }

  // Waits until a handshake can go on or is overdue, or a client connects.
  void advance_all() {
    std::vector<pollfd> waits;
    SteadyTime next = kNoDeadline;
    for (const Handshake& handshake : handshakes_) {
      waits.push_back({handshake.connection->descriptor(), POLLIN, 0});
      next = std::min(next, handshake.deadline);
    }
    for (const int socket : tcp::descriptors_of(*tcp_)) waits.push_back({socket, POLLIN, 0});
    ::poll(waits.data(), waits.size(), tcp::poll_timeout(next));
    const SteadyTime now = std::chrono::steady_clock::now();
    for (std::size_t i = 0; i < handshakes_.size(); ++i) {
      if (waits[i].revents != 0) advance(handshakes_[i], now);
      if (now >= handshakes_[i].deadline) handshakes_[i].connection.reset();
    }
    std::erase_if(handshakes_, [](const Handshake& handshake) { return !handshake.connection; });
  }

  void establish(Handshake& handshake) {
    const std::lock_guard lock(mutex_);
    established_.push_back(std::move(handshake.connection));
    changed_.notify_all();
  }

  void choose_protocol(Handshake& handshake) {
    const int socket = handshake.connection->descriptor();
    std::byte first{};
    const ssize_t count = ::recv(socket, &first, 1, MSG_PEEK | MSG_DONTWAIT);
    if (count < 0 && (errno == EAGAIN || errno == EINTR)) return;
    if (count > 0 && first != kHandshakeRecord && trust_->is_plain(socket, trust::Side::kServer)) return establish(handshake);
    // The owner may have given up, and the account of a closed socket is unknown.
    if (count <= 0 || handshake.connection->ended()) return handshake.connection.reset();
    auto credentials = trust_->credentials();
    if (!credentials) {
      rejections_.log(LogLevel::kWarning, handshake.host + " is not accepted: " + credentials.error().message);
      return handshake.connection.reset();
    }
    auto connection = std::make_unique<TlsConnection>(std::move(handshake.connection), std::move(*credentials),
                                                      trust::Side::kServer, anonymous_clients_);
    handshake.tls = connection.get();
    handshake.connection = std::move(connection);
  }

  void advance(Handshake& handshake, SteadyTime now) {
    if (handshake.tls == nullptr) choose_protocol(handshake);
    if (handshake.tls == nullptr) return;
    if (handshake.is_rejected) {
      std::array<std::byte, 4096> waste{};
      const auto got = handshake.tls->socket().receive_some(waste, now);
      if (!got && got.error().code != ErrorCode::kDeadlineExceeded) handshake.connection.reset();
      return;
    }
    const Status done = handshake.tls->handshake(now, *trust_);
    if (done) {
      establish(handshake);
    } else if (done.error().code == ErrorCode::kUnauthenticated) {
      rejections_.log(LogLevel::kWarning, done.error().message);
      handshake.is_rejected = true;
      handshake.deadline = now + kLinger;
    } else if (done.error().code != ErrorCode::kDeadlineExceeded) {
      handshake.connection.reset();
    }
  }

  // False once the listener has been shut down.
  bool accept_new() {
    for (int i = 0; i < kAcceptsPerRound; ++i) {
      auto accepted = tcp_->accept(std::chrono::steady_clock::now());
      if (!accepted) {
        if (accepted.error().code == ErrorCode::kDisconnected) return false;
        if (accepted.error().code == ErrorCode::kDeadlineExceeded) break;
        const std::lock_guard lock(mutex_);
        error_ = std::move(accepted).error();
        changed_.notify_all();
        break;
      }
      if (handshakes_.size() >= limit_) drop_one();
      const std::string peer = (*accepted)->peer();
      Handshake handshake{.connection = std::move(*accepted),
                          .host = peer.substr(0, peer.rfind(':')),
                          .deadline = deadline_in(limits::kHandshakeTimeout)};
      // Most clients have spoken already.
      advance(handshake, std::chrono::steady_clock::now());
      if (handshake.connection) handshakes_.push_back(std::move(handshake));
    }
    return true;
  }

  void drop_one() {
    std::map<std::string_view, std::size_t> counts;
    std::size_t most = 0;
    for (const Handshake& handshake : handshakes_) most = std::max(most, ++counts[handshake.host]);
    const auto oldest = std::ranges::find_if(handshakes_, [&](const Handshake& each) { return counts[each.host] == most; });
    drops_.log(LogLevel::kWarning, "too many handshakes at once; dropped the oldest from " + oldest->host);
    handshakes_.erase(oldest);
  }

  const std::unique_ptr<Listener> tcp_;
  const std::shared_ptr<LinkTrust> trust_;
  const bool anonymous_clients_;
  const std::size_t limit_ = handshakes_max();
  LogLimit rejections_;
  LogLimit drops_;
  std::vector<Handshake> handshakes_;  // of the thread; oldest first

  std::mutex mutex_;
  std::condition_variable changed_;
  // Guarded by mutex_. The TCP listener's limit of open connections bounds the queue.
  std::deque<std::unique_ptr<Connection>> established_;
  std::optional<Error> error_;
  bool is_shut_down_ = false;

  std::thread thread_;
};

}  // namespace

std::size_t handshakes_max() {
  rlimit files{};
  if (::getrlimit(RLIMIT_NOFILE, &files) != 0) return kHandshakesMax;
  return std::clamp<std::size_t>(files.rlim_cur / 4, 1, kHandshakesMax);
}

std::unique_ptr<Listener> make_listener(std::unique_ptr<Listener> tcp, std::shared_ptr<LinkTrust> link_trust,
                                        bool anonymous_clients) {
  return std::make_unique<TlsListener>(std::move(tcp), std::move(link_trust), anonymous_clients);
}

}  // namespace tideline::tls
