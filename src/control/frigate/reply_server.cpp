#include "control/frigate/reply_server.h"

#include <array>
#include <cerrno>
#include <deque>
#include <filesystem>
#include <mutex>
#include <vector>

#include <fmt/format.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <zmq.h>

#include "core/base/address.h"
#include "core/base/guard.h"
#include "core/base/text.h"
#include "core/platform/descriptor.h"
#include "core/platform/thread_pool.h"

namespace tideline::frigate {
namespace {

// A REQ client has one request at a time. Further ones wait in libzmq and in the kernel.
constexpr std::size_t kRunningMax = 32;
constexpr int kQueuedPerPeer = 2;
// The peer, the empty delimiter, two parts, and one more to show that there were too many.
constexpr std::size_t kFramesKept = 5;
constexpr std::string_view kIpc = "ipc://";
constexpr std::string_view kTcp = "tcp://";

Error zmq_failure(std::string_view what) {
  const int code = zmq_errno();
  return {code == EADDRINUSE || code == EMFILE || code == ENOMEM ? ErrorCode::kOverloaded : ErrorCode::kInvalidArgument,
          fmt::format("cannot {}: {}", what, zmq_strerror(code))};
}

// libzmq deletes whatever is at the path of an ipc endpoint.
Status check_socket_path(const std::string& path) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (path.empty() || path.size() >= sizeof(address.sun_path))
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the path of an ipc endpoint has 1 to {} bytes", sizeof(address.sun_path) - 1)};
  std::error_code ignored;
  const auto status = std::filesystem::symlink_status(path, ignored);
  if (!std::filesystem::exists(status)) return {};
  if (!std::filesystem::is_socket(status))
    return Error{ErrorCode::kInvalidArgument, fmt::format("{} exists and is not a socket", printable(path))};
  path.copy(address.sun_path, path.size());
  const Descriptor probe(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  if (::connect(probe.get(), reinterpret_cast<const sockaddr*>(&address), sizeof(address)) != 0 && errno == ECONNREFUSED)
    return {};
  return Error{ErrorCode::kOverloaded, fmt::format("{} is in use by another process", printable(path))};
}

// libzmq binds to numeric addresses only.
Result<Address> tcp_address(std::string text) {
  if (text.starts_with(kTcp)) text.erase(0, kTcp.size());
  if (text.starts_with("*:")) text.replace(0, 1, "0.0.0.0");
  TIDELINE_TRY(Address address, parse_address(text));
  if (address.host == "localhost") address.host = "127.0.0.1";
  return address;
}

// The networks as libzmq's filters for a listener at `address`. It lets everyone in if there is no filter.
Result<std::vector<std::string>> accept_filters(const Address& address, std::span<const IpNetwork> networks) {
  std::vector<std::string> filters;
  if (is_loopback(address)) return filters;
  const bool listens_on_ipv6 = address.host.find(':') != std::string::npos;
  for (const IpNetwork& network : networks) {
    const std::string text = to_string(network);
    const bool is_ipv6 = text.find(':') != std::string::npos;
    if (is_ipv6 == listens_on_ipv6) filters.push_back(text);
    // Such a listener sees IPv4 peers mapped, and libzmq would count the prefix from the first of 128 bits.
    if (listens_on_ipv6 && !is_ipv6)
      filters.push_back(fmt::format("::ffff:{}/{}", text.substr(0, text.find('/')), network.prefix_bits));
  }
  if (!filters.empty()) return filters;
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("Frigate's protocol has no authentication or encryption: to listen on {}, name Frigate's {}address or "
                           "network with --open-to",
                           printable(to_string(address)), listens_on_ipv6 ? "" : "IPv4 ")};
}

class ZmqFrame {
 public:
  ZmqFrame() { zmq_msg_init(&message_); }
  ~ZmqFrame() { zmq_msg_close(&message_); }
  ZmqFrame(const ZmqFrame&) = delete;
  ZmqFrame& operator=(const ZmqFrame&) = delete;

  bool receive(void* socket) {
    while (zmq_msg_recv(&message_, socket, ZMQ_DONTWAIT) < 0)
      if (zmq_errno() != EINTR) return false;
    return true;
  }
  bool has_more() const { return zmq_msg_more(&message_) != 0; }
  std::string_view bytes() { return {static_cast<const char*>(zmq_msg_data(&message_)), zmq_msg_size(&message_)}; }

 private:
  zmq_msg_t message_;
};

class ZmqReplyServer final : public ReplyServer {
 public:
  explicit ZmqReplyServer(Bytes frame_bytes_max) : frame_bytes_max_(frame_bytes_max) {}

  Status bind(const std::string& wanted, std::span<const IpNetwork> open_to) {
    if (!socket_ || !wake_) return zmq_failure("create a socket");
    std::string target = wanted;
    int is_ipv6 = 0;
    std::vector<std::string> filters;
    if (wanted.starts_with(kIpc)) {
      TIDELINE_CHECK_OK(check_socket_path(wanted.substr(kIpc.size())));
    } else {
      TIDELINE_TRY(const Address address, tcp_address(wanted));
      target = std::string(kTcp) + to_string(address);
      TIDELINE_TRY(filters, accept_filters(address, open_to));
      is_ipv6 = address.host.find(':') != std::string::npos ? 1 : 0;
    }
    const auto set = [&](int option, auto value) { return zmq_setsockopt(socket_.get(), option, &value, sizeof(value)) == 0; };
    // Keep-alive frees the connections of hosts that have lost power.
    if (!set(ZMQ_LINGER, 0) || !set(ZMQ_MAXMSGSIZE, static_cast<std::int64_t>(frame_bytes_max_)) ||
        !set(ZMQ_RCVHWM, kQueuedPerPeer) || !set(ZMQ_IPV6, is_ipv6) || !set(ZMQ_TCP_KEEPALIVE, 1))
      return zmq_failure("configure the socket");
    for (const std::string& filter : filters)
      if (zmq_setsockopt(socket_.get(), ZMQ_TCP_ACCEPT_FILTER, filter.data(), filter.size()) != 0)
        return zmq_failure("admit only " + filter);
    if (zmq_bind(socket_.get(), target.c_str()) != 0) return zmq_failure("listen on " + printable(target));
    std::array<char, 512> bound{};
    std::size_t size = bound.size();
    if (zmq_getsockopt(socket_.get(), ZMQ_LAST_ENDPOINT, bound.data(), &size) != 0) return zmq_failure("read the endpoint");
    endpoint_ = bound.data();
    return {};
  }

  std::string endpoint() const override { return endpoint_; }

  Status serve(const Handler& handler, const CancelToken& stop) override {
    const auto watch = stop.watch([this] { wake(); });
    ThreadPool pool(kRunningMax);
    while (!stop.cancelled()) {
      // An upload of the largest size leaves room for detection requests.
      const bool has_room = running_ < kRunningMax && running_bytes_ < 2 * frame_bytes_max_;
      std::array<zmq_pollitem_t, 2> items{{{nullptr, wake_.get(), ZMQ_POLLIN, 0}, {socket_.get(), 0, ZMQ_POLLIN, 0}}};
      if (zmq_poll(items.data(), has_room ? 2 : 1, -1) < 0 && zmq_errno() != EINTR) return zmq_failure("wait for requests");
      if (items[0].revents != 0) send_replies();
      if (items[1].revents != 0) start(receive(), handler, pool);
    }
    return {};
  }

 private:
  struct Job {
    std::deque<ZmqFrame> frames;
    Bytes bytes = 0;
    SteadyTime arrived = std::chrono::steady_clock::now();
    std::optional<std::string> reply;
  };

  void wake() const { ::eventfd_write(wake_.get(), 1); }

  // libzmq delivers all frames of a message or none.
  std::shared_ptr<Job> receive() {
    auto job = std::make_shared<Job>();
    ZmqFrame dropped;
    for (bool has_more = true; has_more;) {
      ZmqFrame& frame = job->frames.size() < kFramesKept ? job->frames.emplace_back() : dropped;
      if (!frame.receive(socket_.get())) return nullptr;
      has_more = frame.has_more();
    }
    for (ZmqFrame& frame : job->frames) job->bytes += frame.bytes().size();
    // Without the envelope of a REQ socket, a reply could not be addressed.
    return job->frames.size() >= 2 && job->frames[1].bytes().empty() ? job : nullptr;
  }

  void start(const std::shared_ptr<Job>& job, const Handler& handler, ThreadPool& pool) {
    if (!job) return;
    const bool has_started = pool.post([this, job, &handler] {
      guarded("handling a detector request", [&] {
        std::vector<std::string_view> parts;
        for (std::size_t i = 2; i < job->frames.size(); ++i) parts.push_back(job->frames[i].bytes());
        job->reply = handler({.peer = job->frames[0].bytes(), .parts = parts, .arrived = job->arrived});
      });
      const std::lock_guard lock(mutex_);
      finished_.push_back(job);
      wake();
    });
    if (!has_started) return;
    ++running_;
    running_bytes_ += job->bytes;
  }

  void send_replies() {
    eventfd_t ignored = 0;
    ::eventfd_read(wake_.get(), &ignored);
    std::unique_lock lock(mutex_);
    const std::vector<std::shared_ptr<Job>> jobs = std::exchange(finished_, {});
    lock.unlock();
    for (const auto& job : jobs) {
      --running_;
      running_bytes_ -= job->bytes;
      if (!job->reply) continue;
      // A ROUTER never blocks: it drops the reply to a peer that has gone.
      const auto send = [&](std::string_view bytes, int flags) {
        while (zmq_send(socket_.get(), bytes.data(), bytes.size(), flags | ZMQ_DONTWAIT) < 0 && zmq_errno() == EINTR) {
        }
      };
      send(job->frames[0].bytes(), ZMQ_SNDMORE);
      send("", ZMQ_SNDMORE);
      send(*job->reply, 0);
    }
  }

  const Bytes frame_bytes_max_;
  const std::unique_ptr<void, int (*)(void*)> context_{zmq_ctx_new(), zmq_ctx_term};
  const std::unique_ptr<void, int (*)(void*)> socket_{zmq_socket(context_.get(), ZMQ_ROUTER), zmq_close};
  const Descriptor wake_{::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
  std::string endpoint_;
  // Of the thread in serve():
  std::size_t running_ = 0;
  Bytes running_bytes_ = 0;
  std::mutex mutex_;
  std::vector<std::shared_ptr<Job>> finished_;  // guarded by mutex_
};

}  // namespace

Result<std::unique_ptr<ReplyServer>> ReplyServer::open(const std::string& endpoint, Bytes frame_bytes_max,
                                                       std::span<const IpNetwork> open_to) {
  auto server = std::make_unique<ZmqReplyServer>(frame_bytes_max);
  TIDELINE_CHECK_OK(server->bind(endpoint, open_to));
  return std::unique_ptr<ReplyServer>(std::move(server));
}

}  // namespace tideline::frigate
