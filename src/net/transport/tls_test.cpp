// Who the TLS transport accepts and refuses, and what happens when the files of a trust folder change.
#include "net/transport/tls.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/resource.h>

#include <filesystem>
#include <future>
#include <regex>

#include "net/transport/channel.h"
#include "net/transport/test_times.h"
#include "net/trust/authority_fixture.h"
#include "net/trust/certificate.h"

namespace tideline {
namespace {

using testing::HasSubstr;
using trust::Role;
using CredentialsPtr = std::shared_ptr<trust::Credentials>;

constexpr std::chrono::hours kHour{1};
constexpr trust::TestValidity kExpired{.from = -2 * kHour, .until = -kHour};
constexpr trust::TestValidity kFuture{.from = kHour, .until = 2 * kHour};

Status exchange_byte(Connection& from, Connection& to) {
  std::array<std::byte, 1> byte{std::byte{7}};
  const std::span<const std::byte> piece(byte);
  TIDELINE_CHECK_OK(from.send({&piece, 1}, soon()));
  TIDELINE_CHECK_OK(to.receive_some(byte, soon()));
  return {};
}

class Tls : public testing::Test {
 protected:
  struct Pair {
    std::unique_ptr<Connection> client, server;
  };

  void listen(const CredentialsPtr& credentials, const TlsOptions& options = {}) {
    listener_.reset();
    server_ = credentials ? make_tls_transport(credentials, options) : make_tcp_transport({});
    listener_ = server_->listen({"127.0.0.1", 0}).value();
  }
  Result<std::unique_ptr<Connection>> dial(const CredentialsPtr& credentials) {
    return clients_.emplace_back(credentials ? make_tls_transport(credentials, {}) : make_tcp_transport({}))
        ->connect(listener_->address(), soon());
  }
  Pair connect(const CredentialsPtr& credentials) { return {dial(credentials).value(), listener_->accept(soon()).value()}; }

  // Greets as every caller does, and expects that the listener hands nothing to its owner.
  void expect_refused(const CredentialsPtr& credentials, const std::string& reason) {
    auto connection = dial(credentials);
    const Result<wire::Hello> reply =
        connection ? Channel(std::move(*connection)).greet({.name = "caller"}, soon()) : connection.error();
    ASSERT_FALSE(reply);
    EXPECT_EQ(reply.error().code, ErrorCode::kUnauthenticated) << reply.error().message;
    EXPECT_THAT(reply.error().message, HasSubstr(reason));
    EXPECT_FALSE(listener_->accept(std::chrono::steady_clock::now()));
  }

  trust::TestAuthority authority_;
  const CredentialsPtr node_ = authority_.credentials("edge", Role::kNode);
  const CredentialsPtr caller_ = authority_.credentials("site", Role::kCaller);
  std::vector<std::unique_ptr<Transport>> clients_;
  std::unique_ptr<Transport> server_;
  std::unique_ptr<Listener> listener_;
};

TEST_F(Tls, BothSidesLearnTheOthersIdentity) {
  listen(node_);
  const Pair pair = connect(caller_);
  EXPECT_EQ(pair.client->identity()->name, "edge");
  EXPECT_EQ(pair.client->identity()->role, Role::kNode);
  EXPECT_EQ(pair.server->identity()->name, "site");
  EXPECT_EQ(pair.server->identity()->role, Role::kCaller);
  EXPECT_EQ(pair.server->identity()->serial, caller_->identity().serial);
}

TEST_F(Tls, AServerRefusesBadClientsWithTheReason) {
  listen(node_);
  expect_refused(nullptr, "requires TLS");
  expect_refused(trust::Credentials::pinned(trust::fingerprint(authority_.root())).value(), "requires a certificate");
  expect_refused(authority_.credentials("site", Role::kCaller, kExpired), "has expired");
  expect_refused(authority_.credentials("site", Role::kCaller, kFuture), "not yet valid");

  // This client accepts the server, so the refusal is the server's.
  trust::TestAuthority other;
  const std::string foreign = other.folder("site", Role::kCaller);
  std::filesystem::copy_file(node_->folder() + "/authority.pem", foreign + "/authority.pem",
                             std::filesystem::copy_options::overwrite_existing);
  expect_refused(trust::Credentials::open(foreign).value(), "our certificate is from another authority");

  authority_.revoke_in(node_->folder(), caller_->identity());
  ASSERT_TRUE(node_->reload());
  expect_refused(caller_, "has been revoked");
  EXPECT_TRUE(connect(authority_.credentials("site", Role::kCaller)).server);
}

TEST_F(Tls, AClientRefusesBadServersWithTheReason) {
  listen(authority_.credentials("edge", Role::kNode, kExpired));
  expect_refused(caller_, "the certificate of 'edge' expired on");
  listen(authority_.credentials("edge", Role::kNode, kFuture));
  expect_refused(caller_, "is not valid before");
  trust::TestAuthority other;
  listen(other.credentials("edge", Role::kNode));
  expect_refused(caller_, "is from another authority");
  listen(node_);
  authority_.revoke_in(caller_->folder(), node_->identity());
  ASSERT_TRUE(caller_->reload());
  expect_refused(caller_, "the certificate of 'edge' has been revoked");
}

TEST_F(Tls, APlainNodeIsRecognised) {
  listen(nullptr);
  // As a node of protocol 1 responds to TLS.
  auto node = std::async(std::launch::async, [&] {
    auto accepted = listener_->accept(soon()).value();
    const std::span<const std::byte> reply = std::as_bytes(std::span("T", 1));
    EXPECT_TRUE(accepted->send({&reply, 1}, soon()));
    return accepted;
  });
  const auto connection = dial(caller_);
  ASSERT_FALSE(connection);
  EXPECT_EQ(connection.error().reason, ErrorReason::kOtherVersion);
  EXPECT_THAT(connection.error().message, HasSubstr("speaks protocol 1"));
  EXPECT_THAT(connection.error().fix, HasSubstr("upgrade.md"));
  node.wait();
}

TEST_F(Tls, APinnedClientAcceptsOnlyItsAuthority) {
  listen(authority_.credentials("issuer", Role::kIssuer), {.anonymous_clients = true});
  const Pair pair = connect(trust::Credentials::pinned(trust::fingerprint(authority_.root())).value());
  EXPECT_EQ(pair.server->identity(), nullptr);
  EXPECT_EQ(pair.client->identity()->role, Role::kIssuer);
  const trust::TestAuthority other;
  expect_refused(trust::Credentials::pinned(trust::fingerprint(other.root())).value(), "another authority than the token");
  expect_refused(authority_.credentials("site", Role::kCaller, kExpired), "has expired");
}

// A clock that was never set is behind our own certificate too, which here is made with dates in the future.
TEST_F(Tls, AHostWithoutAClockAcceptsCurrentCertificatesAndNoOlderOnes) {
  const CredentialsPtr board = authority_.credentials("board", Role::kNode, kFuture);
  EXPECT_TRUE(board->check());
  listen(authority_.credentials("edge", Role::kNode, {.from = 2 * kHour, .until = 3 * kHour}));
  EXPECT_TRUE(dial(board));
  listen(authority_.credentials("edge", Role::kNode, {.from = -kHour, .until = std::chrono::minutes(30)}));
  expect_refused(board, "expired on");
}

TEST_F(Tls, ARenewalKeepsConnectionsAndServesNewOnes) {
  listen(node_);
  const Pair before = connect(caller_);
  const std::string old_serial = node_->identity().serial;
  authority_.issue_into(node_->folder(), "edge", Role::kNode);
  // No call of reload(): new connections notice the files.
  std::string serial = old_serial;
  for (const SteadyTime until = soon(); serial == old_serial && std::chrono::steady_clock::now() < until;) {
    serial = connect(caller_).client->identity()->serial;
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
  }
  EXPECT_NE(serial, old_serial);
  EXPECT_TRUE(exchange_byte(*before.client, *before.server));
  EXPECT_TRUE(exchange_byte(*before.server, *before.client));
}

TEST_F(Tls, ARevocationClosesOnlyThatPeersConnections) {
  listen(node_);
  const Pair revoked = connect(caller_);
  const Pair other = connect(authority_.credentials("other", Role::kCaller));
  authority_.revoke_in(node_->folder(), caller_->identity());
  ASSERT_TRUE(node_->reload());
  const Status delivered = exchange_byte(*revoked.client, *revoked.server);
  ASSERT_FALSE(delivered);
  EXPECT_THAT(delivered.error().message, HasSubstr("has been revoked"));
  EXPECT_FALSE(exchange_byte(*revoked.server, *revoked.client));
  EXPECT_TRUE(exchange_byte(*other.client, *other.server));

  std::filesystem::remove(node_->folder() + "/revoked.pem");
  EXPECT_TRUE(node_->reload());
  expect_refused(caller_, "has been revoked");
}

TEST_F(Tls, RevocationsAddUpAndApplyBesideFilesThatDoNotLoad) {
  listen(node_);
  const CredentialsPtr second = authority_.credentials("second", Role::kCaller);
  authority_.revoke_in(node_->folder(), caller_->identity());
  ASSERT_TRUE(node_->reload());
  authority_.revoke_in(node_->folder(), second->identity());
  std::filesystem::remove(node_->folder() + "/key.pem");
  EXPECT_FALSE(node_->reload());
  expect_refused(caller_, "has been revoked");
  expect_refused(second, "has been revoked");
}

TEST_F(Tls, AnExpiryClosesConnectionsUnlessTheCertificateWasRenewed) {
  listen(node_);
  const trust::TestValidity brief{.until = std::chrono::seconds(4)};
  const CredentialsPtr renewed = authority_.credentials("renewed", Role::kCaller, brief);
  const Pair kept = connect(renewed);
  authority_.issue_into(renewed->folder(), "renewed", Role::kCaller);
  ASSERT_TRUE(renewed->reload());
  const CredentialsPtr lapsing = authority_.credentials("lapsing", Role::kCaller, brief);
  const Pair closed = connect(lapsing);
  while (trust::wall_now() <= lapsing->identity().not_after) std::this_thread::sleep_for(std::chrono::milliseconds(100));
  EXPECT_THAT(exchange_byte(*closed.client, *closed.server).error().message, HasSubstr("our certificate expired"));
  EXPECT_TRUE(exchange_byte(*kept.client, *kept.server));
}

TEST_F(Tls, FilesThatDoNotLoadLeaveThePreviousOnesInForce) {
  listen(node_);
  const std::string serial = node_->identity().serial;
  std::filesystem::copy_file(caller_->folder() + "/key.pem", node_->folder() + "/key.pem",
                             std::filesystem::copy_options::overwrite_existing);
  EXPECT_THAT(node_->reload().error().message, HasSubstr("does not belong to the key"));
  authority_.issue_into(node_->folder(), "cloud", Role::kNode);
  EXPECT_THAT(node_->reload().error().message, HasSubstr("needs a restart"));
  authority_.issue_into(node_->folder(), "edge", Role::kNode, kExpired);
  EXPECT_THAT(node_->reload().error().message, HasSubstr("expired on"));
  ASSERT_TRUE(write_file_atomic(node_->folder() + "/certificate.pem", ""));
  EXPECT_THAT(node_->reload().error().message, HasSubstr("certificate.pem: found no certificate"));
  EXPECT_EQ(connect(caller_).client->identity()->serial, serial);
}

TEST_F(Tls, FilesAsPeopleSaveThemAndKubernetesSecretsOpen) {
  const std::string folder = authority_.folder("edge", Role::kNode);
  for (const auto& [from, to] : {std::pair{"authority.pem", "ca.crt"}, {"certificate.pem", "tls.crt"}, {"key.pem", "tls.key"}}) {
    const std::string text = read_file(folder + "/" + from, trust::kPemBytesMax).value();
    ASSERT_TRUE(write_file_atomic(folder + "/" + to, "\xEF\xBB\xBF" + std::regex_replace(text, std::regex("\n"), " \r\n\r\n  ")));
    std::filesystem::remove(folder + "/" + from);
  }
  listen(trust::Credentials::open(folder).value());
  EXPECT_EQ(connect(caller_).client->identity()->name, "edge");
}

TEST_F(Tls, AThousandStalledHandshakesDoNotBlockAGoodCaller) {
  constexpr rlim_t kDescriptors = 4096;
  rlimit files{};
  ASSERT_EQ(::getrlimit(RLIMIT_NOFILE, &files), 0);
  files.rlim_cur = std::max(files.rlim_cur, std::min(kDescriptors, files.rlim_max));
  ASSERT_EQ(::setrlimit(RLIMIT_NOFILE, &files), 0);
  listen(node_, {.tcp = {.connections_max = 2}});
  const Pair earlier = connect(caller_);
  const auto plain = make_tcp_transport({});
  // The header of a handshake record whose body never comes.
  const std::array header{std::byte{0x16}, std::byte{3}, std::byte{1}, std::byte{1}, std::byte{0}};
  const std::span<const std::byte> piece(header);
  std::vector<std::unique_ptr<Connection>> stalled;
  for (int i = 0; i < 1000; ++i) {
    stalled.push_back(plain->connect(listener_->address(), soon()).value());
    if (i % 2 == 0) (void)stalled.back()->send({&piece, 1}, soon());
  }
  // Two connections is the limit, so the handshakes cannot have counted against it.
  const Pair later = connect(caller_);
  EXPECT_TRUE(exchange_byte(*later.client, *later.server));
  EXPECT_TRUE(exchange_byte(*earlier.client, *earlier.server));
}

TEST_F(Tls, KeysAreUpdatedOnALongConnection) {
  listen(node_);
  const Pair pair = connect(caller_);
  // Each piece is a record, and there are more than one key may protect.
  const std::array<std::byte, 1> byte{std::byte{9}};
  const std::vector<std::span<const std::byte>> pieces(70'000, byte);
  const std::uint64_t before = pair.client->counters().sent_bytes;
  auto sending = std::async(std::launch::async, [&] { return pair.client->send(pieces, soon()); });
  std::vector<std::byte> got(pieces.size());
  const std::span<std::byte> into(got);
  EXPECT_TRUE(pair.server->receive({&into, 1}, soon()));
  EXPECT_TRUE(sending.get());
  EXPECT_EQ(got, std::vector(pieces.size(), byte[0]));
  // A record adds 22 bytes to its content, and a KeyUpdate message has 5.
  EXPECT_EQ(pair.client->counters().sent_bytes - before, pieces.size() * (1 + 22) + (5 + 22));
}

TEST_F(Tls, AHandshakeWithASilentServerCanBeCancelled) {
  listen(nullptr);
  const CancelToken cancel;
  const auto transport = make_tls_transport(caller_, {});
  auto dialling = std::async(std::launch::async, [&] { return transport->connect(listener_->address(), kNoDeadline, &cancel); });
  const auto silent = listener_->accept(soon());
  cancel.cancel();
  EXPECT_EQ(dialling.get().error().code, ErrorCode::kCancelled);
}

}  // namespace
}  // namespace tideline
