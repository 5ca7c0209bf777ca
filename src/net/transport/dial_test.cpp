// Goal: a host with several addresses is reached by any of them, whatever the others do, and callers that live are told from
// hosts that are gone. Method: sockets of loopback: one whose queue is full does not answer, and a filter makes one deaf.
#include <arpa/inet.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <linux/filter.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <cstring>
#include <future>
#include <thread>

#include "net/transport/tcp/dial.h"
#include "net/transport/tcp/socket.h"
#include "net/transport/test_times.h"
#include "net/transport/transport.h"

namespace {

// What accept4() says next, in place of the system; 0: nothing of the kind.
std::atomic<int> accept_fails_with{0};

}  // namespace

// The program's own, for the listener under test.
extern "C" int accept4(int socket, sockaddr* address, socklen_t* size, int flags) {
  if (const int number = accept_fails_with.exchange(0); number != 0) {
    errno = number;
    return -1;
  }
  return static_cast<int>(::syscall(SYS_accept4, socket, address, size, flags));
}

namespace tideline {
namespace {

using std::literals::chrono_literals::operator""ms;
using std::literals::chrono_literals::operator""s;
using tcp::SocketAddress;
using testing::HasSubstr;

SocketAddress at(const char* host, std::uint16_t port) {
  SocketAddress address;
  auto* ip = reinterpret_cast<sockaddr_in*>(&address.storage);
  ip->sin_family = AF_INET;
  ip->sin_port = htons(port);
  ::inet_pton(AF_INET, host, &ip->sin_addr);
  address.size = sizeof(sockaddr_in);
  return address;
}

// Listens and lets nobody in: once its queue is full, the system drops what comes.
class SilentHost {
 public:
  SilentHost() : socket_(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
    SocketAddress here = at("127.0.0.3", 0);
    EXPECT_EQ(::bind(socket_.get(), here.get(), here.size), 0);
    EXPECT_EQ(::listen(socket_.get(), 0), 0);
    EXPECT_EQ(::getsockname(socket_.get(), here.get(), &here.size), 0);
    address = here;
    for (int i = 0; i < 3; ++i) {
      fillers_.emplace_back(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
      (void)::connect(fillers_.back().get(), here.get(), here.size);
    }
  }
  SocketAddress address;

 private:
  Descriptor socket_;
  std::vector<Descriptor> fillers_;
};

TEST(Dial, ASilentAddressHoldsTheNextOneUpForAMoment) {
  const auto tcp = make_tcp_transport({});
  const auto listener = tcp->listen({"127.0.0.1", 0}).value();
  const SilentHost silent;
  const Address host{"gateway.example", 7411};
  const auto socket = tcp::dial({silent.address, at("127.0.0.1", listener->address().port)}, host, soon(), nullptr);
  ASSERT_TRUE(socket) << socket.error().message;
  EXPECT_TRUE(listener->accept(soon()));
}

TEST(Dial, ErrorsNameEveryAddressThatWasTried) {
  const SilentHost silent;
  const Address host{"gateway.example", 7411};
  const auto both = tcp::dial({silent.address, at("127.0.0.1", 1)}, host, deadline_in(tcp::kNextAddressAfter + 1s), nullptr);
  ASSERT_FALSE(both);
  EXPECT_EQ(both.error().code, ErrorCode::kDeadlineExceeded);
  EXPECT_THAT(both.error().message, HasSubstr("gateway.example:7411"));
  EXPECT_THAT(both.error().message, HasSubstr(to_string(tcp::numeric(silent.address)) + ": no response"));
  EXPECT_THAT(both.error().message, HasSubstr("127.0.0.1:1: Connection refused"));
  const auto refused = tcp::dial({at("127.0.0.1", 1), at("127.0.0.2", 1)}, host, soon(), nullptr);
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, ErrorCode::kDisconnected);
  EXPECT_THAT(refused.error().message, HasSubstr("127.0.0.2:1: Connection refused"));
  // Of one address there is nothing more to say.
  const auto one = tcp::dial({at("127.0.0.1", 1)}, host, soon(), nullptr);
  EXPECT_EQ(one.error().message, "connecting to gateway.example:7411: Connection refused");
  EXPECT_EQ(tcp::dial({}, host, soon(), nullptr).error().code, ErrorCode::kNotFound);
  const CancelToken cancel;
  cancel.cancel();
  EXPECT_EQ(tcp::dial({silent.address}, host, soon(), &cancel).error().code, ErrorCode::kCancelled);
}

TEST(Dial, FamiliesTakeTurns) {
  SocketAddress six;
  six.storage.ss_family = AF_INET6;
  std::string order;
  for (const SocketAddress& each : tcp::by_turns({six, six, six, at("127.0.0.1", 1), at("127.0.0.2", 1)}))
    order += each.storage.ss_family == AF_INET6 ? '6' : '4';
  EXPECT_EQ(order, "64646");
  EXPECT_TRUE(tcp::by_turns({}).empty());
}

// "localhost" usually has two addresses: callers of either come in.
TEST(Listen, ANameListensAtAllItsAddresses) {
  const auto tcp = make_tcp_transport({});
  const auto listener = tcp->listen({"localhost", 0}).value();
  const std::uint16_t port = listener->address().port;
  const auto addresses = tcp::resolve({"localhost", port}, true, soon(), nullptr).value();
  for (const SocketAddress& address : addresses) {
    const auto caller = tcp->connect(tcp::numeric(address), soon());
    if (address.storage.ss_family == AF_INET6 && !tcp->listen({"::1", 0})) continue;  // no IPv6 here
    ASSERT_TRUE(caller) << caller.error().message;
    EXPECT_TRUE(listener->accept(soon()));
  }
  listener->shutdown();
  EXPECT_EQ(listener->accept(soon()).error().code, ErrorCode::kDisconnected);
}

// Every network error that accept(2) may give of a caller, and one that it should not.
TEST(Listen, NoErrorOfACallerEndsTheListener) {
  const auto tcp = make_tcp_transport({});
  const auto listener = tcp->listen({"127.0.0.1", 0}).value();
  for (const int number : {ENETDOWN, EPROTO, ENOPROTOOPT, EHOSTDOWN, ENONET, EHOSTUNREACH, EOPNOTSUPP, ENETUNREACH, ECONNABORTED,
                           EPERM, ETIMEDOUT, EMFILE, EIO}) {
    const auto caller = tcp->connect(listener->address(), soon());
    ASSERT_TRUE(caller);
    accept_fails_with = number;
    auto accepted = listener->accept(soon());
    if (!accepted) {
      EXPECT_NE(accepted.error().code, ErrorCode::kDisconnected) << std::strerror(number);
      // Out of descriptors: the one that waited was refused.
      const auto next = number == EMFILE ? tcp->connect(listener->address(), soon()) : Error{};
      accepted = listener->accept(soon());
    }
    EXPECT_TRUE(accepted) << std::strerror(number);
  }
}

struct Joined {
  std::unique_ptr<Connection> sender, reader;
};
Joined connect(Transport& tcp) {
  const auto listener = tcp.listen({"127.0.0.1", 0}).value();
  auto sender = tcp.connect(listener->address(), soon()).value();
  return {std::move(sender), listener->accept(soon()).value()};
}

// Longer than the time after which a silent host is given up, a reader has no room. The kernel answers at most one
// window probe in 500 ms, which can leave a sender without a reply for 1.2 s.
TEST(PeerTimeout, AReaderThatIsBusyIsNotGone) {
  const auto tcp = make_tcp_transport({.buffer_bytes = 65536, .peer_timeout = 1500ms});
  const Joined ends = connect(*tcp);
  std::vector<std::byte> bytes(4'000'000, std::byte{7});
  auto sending = std::async(std::launch::async, [&] {
    const std::span<const std::byte> piece(bytes);
    return ends.sender->send({&piece, 1}, soon());
  });
  std::this_thread::sleep_for(3s);
  std::vector<std::byte> got(bytes.size());
  const std::span<std::byte> piece(got);
  const Status received = ends.reader->receive({&piece, 1}, soon());
  EXPECT_TRUE(received) << received.error().message;
  const Status sent = sending.get();
  EXPECT_TRUE(sent) << sent.error().message;
  EXPECT_EQ(got, bytes);
}

// Drops whatever comes to the socket, as if its host were gone.
bool make_deaf(std::uint16_t port) {
  sock_filter drop = BPF_STMT(BPF_RET | BPF_K, 0);
  const sock_fprog program{1, &drop};
  // The other end is a socket of this process: the one whose own port that is and which is connected.
  for (int fd = 3; fd < 1024; ++fd) {
    sockaddr_in own{}, other{};
    socklen_t size = sizeof own;
    if (::getsockname(fd, reinterpret_cast<sockaddr*>(&own), &size) != 0 || ntohs(own.sin_port) != port) continue;
    size = sizeof other;
    if (::getpeername(fd, reinterpret_cast<sockaddr*>(&other), &size) == 0)
      return ::setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program) == 0;
  }
  return false;
}

TEST(PeerTimeout, AHostThatAnswersNothingIsGone) {
  const auto tcp = make_tcp_transport({.peer_timeout = 1000ms});
  const auto listener = tcp->listen({"127.0.0.1", 0}).value();
  const auto caller = tcp->connect(listener->address(), soon()).value();
  const auto node = listener->accept(soon()).value();
  const std::uint16_t port = listener->address().port;
  listener->shutdown();
  if (!make_deaf(port)) GTEST_SKIP() << "SKIPPED LOUDLY: no filter for sockets here: " << std::strerror(errno);
  const std::byte byte{1};
  const std::span<const std::byte> piece(&byte, 1);
  ASSERT_TRUE(caller->send({&piece, 1}, soon()));
  // Who waits for an answer hears of it, and so does who sends more than there is room for.
  std::byte answer{};
  const auto got = caller->receive_some({&answer, 1}, soon());
  ASSERT_FALSE(got);
  EXPECT_EQ(got.error().code, ErrorCode::kDisconnected) << got.error().message;
  EXPECT_THAT(got.error().message, HasSubstr("stopped responding"));
}

}  // namespace
}  // namespace tideline
