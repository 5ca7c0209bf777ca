// Who is at the other end of a socket: its account and its network.
#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <gtest/gtest.h>

#include "core/platform/descriptor.h"
#include "core/platform/networks.h"
#include "core/platform/peer_account.h"

namespace tideline {
namespace {

constexpr uid_t kAlice = 61001, kBob = 61002;

// A socket belongs to the account that creates it. REQUIRES: this process is root's, unless `account` is its own.
Descriptor socket_of(uid_t account) {
  const uid_t before = ::geteuid();
  EXPECT_EQ(::seteuid(account), 0);
  Descriptor socket(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  EXPECT_EQ(::seteuid(before), 0);
  return socket;
}

struct LoopbackPair {
  Descriptor listener, client, accepted;

  LoopbackPair(uid_t listening, uid_t connecting) : listener(socket_of(listening)), client(socket_of(connecting)) {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    auto* const name = reinterpret_cast<sockaddr*>(&address);
    socklen_t size = sizeof address;
    EXPECT_TRUE(::bind(listener.get(), name, size) == 0 && ::listen(listener.get(), 1) == 0 &&
                ::getsockname(listener.get(), name, &size) == 0 && ::connect(client.get(), name, size) == 0);
    accepted.reset(::accept4(listener.get(), nullptr, nullptr, SOCK_CLOEXEC));
  }
};

bool holds_as(uid_t account, bool (*check)(int), const Descriptor& socket) {
  EXPECT_EQ(::seteuid(account), 0);
  const bool holds = check(socket.get());
  EXPECT_EQ(::seteuid(0), 0);
  return holds;
}

TEST(PeerAccount, TheSameAccountIsTheOwnerUntilItCloses) {
  LoopbackPair pair(::geteuid(), ::geteuid());
  EXPECT_TRUE(is_from_owner(pair.accepted.get()));
  EXPECT_TRUE(is_owner_of_listener(pair.client.get()));
  pair.client.reset();
  EXPECT_FALSE(is_from_owner(pair.accepted.get()));
}

TEST(PeerAccount, BothEndsAgreeOnOtherAccounts) {
  if (::geteuid() != 0) GTEST_SKIP() << "needs root";
  for (const uid_t listening : {uid_t{0}, kAlice, kBob}) {
    for (const uid_t connecting : {uid_t{0}, kAlice, kBob}) {
      const LoopbackPair pair(listening, connecting);
      const bool is_owner = connecting == listening || connecting == 0;
      EXPECT_EQ(holds_as(listening, is_from_owner, pair.accepted), is_owner) << listening << " " << connecting;
      EXPECT_EQ(holds_as(connecting, is_owner_of_listener, pair.client), is_owner) << listening << " " << connecting;
    }
  }
}

TEST(Networks, CoverTheirAddressesOnly) {
  const LoopbackPair pair(::geteuid(), ::geteuid());
  const auto covers = [&](const char* text) {
    const std::vector networks{*parse_network(text)};
    return has_peer_in(pair.accepted.get(), networks);
  };
  for (const char* text : {"127.0.0.1", "127.0.0.0/31", "127.0.0.0/8", "64.0.0.0/2", "::ffff:127.0.0.1"})
    EXPECT_TRUE(covers(text)) << text;
  for (const char* text : {"127.0.0.0", "127.0.0.2/31", "192.0.2.0/24", "::1", "::/8"}) EXPECT_FALSE(covers(text)) << text;
}

TEST(Networks, AreWrittenAsTheyAreRead) {
  for (const char* text : {"192.0.2.0/24", "192.0.2.7/32", "10.128.0.0/9", "2001:db8::/32", "::1/128"})
    EXPECT_EQ(to_string(*parse_network(text)), text);
}

TEST(Networks, RefuseEverybodyAndWhatIsUnclear) {
  for (const char* text : {"", "0.0.0.0/0", "::/0", "::ffff:0:0/96", "frigate", "192.0.2.0/", "192.0.2.0/33", "192.0.2.0/-1",
                           "192.0.2.0/24x", "192.0.2/24"})
    EXPECT_FALSE(parse_network(text)) << text;
  EXPECT_EQ(parse_network("192.0.2.7/24").error().message,
            "'192.0.2.7/24' is ambiguous: write 192.0.2.7 for that host, or 192.0.2.0/24 for its network");
}

}  // namespace
}  // namespace tideline
