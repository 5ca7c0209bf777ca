// Goal: a node behind a deep queue is waited for while its link shows signs of life, and no longer.
// Method: a transport whose connections take longer to open than the connect timeout, or never open.
#include "net/transport/wrapped_fixture.h"
#include "node/daemon/faults_fixture.h"

namespace tideline {
namespace {

class SlowToConnect final : public Transport {
 public:
  explicit SlowToConnect(Transport& inner) : inner_(inner) {}
  Result<std::unique_ptr<Connection>> connect(const Address& address, SteadyTime deadline, const CancelToken* cancel) override {
    const SteadyTime opens = deadline_in(delay.load());
    (cancel != nullptr ? *cancel : CancelToken()).wait_for(std::min(opens, deadline) - std::chrono::steady_clock::now());
    if (std::chrono::steady_clock::now() < opens) return Error{ErrorCode::kDeadlineExceeded, "no connection"};
    return inner_.connect(address, deadline, cancel);
  }
  Result<std::unique_ptr<Listener>> listen(const Address& address) override { return inner_.listen(address); }

  std::atomic<Nanos> delay{Nanos(0)};

 private:
  Transport& inner_;
};

class SlowLink : public NodesTest {
 protected:
  ~SlowLink() override { nodes_.clear(); }
  Transport& transport_of(std::size_t) override { return slow_; }
  SlowToConnect slow_{*transport_};
};

TEST_F(SlowLink, ANewConnectionWaitsWhileTheNodeResponds) {
  ClusterClient first(*transport_, cluster_), second(*transport_, cluster_);
  ASSERT_TRUE(deploy(first, all_on("gateway")));
  slow_.delay = limits::kConnectTimeout + limits::kHeartbeatPeriod;
  const auto status = second.status(1, uncancellable(deadline_in(std::chrono::seconds(60))));
  EXPECT_TRUE(status) << status.error().message;
}

// Nothing that it sends is acknowledged.
class Unacknowledged final : public WrappedConnection {
 public:
  using WrappedConnection::WrappedConnection;
  std::uint64_t arrived_bytes() const override { return 0; }
};

TEST_F(SlowLink, ANewConnectionEndsWhenTheLinkIsSilent) {
  FakeNode far(*transport_, "far", {"127.0.0.1", 700}, {});
  WrappedTransport way(slow_,
                       [](std::unique_ptr<Connection> inner) { return std::make_unique<Unacknowledged>(std::move(inner)); });
  ClusterClient client(way, far.cluster);
  const auto peer = client.peer(0).value();
  slow_.delay = std::chrono::hours(1);
  far.is_mute = true;
  EXPECT_EQ(peer->status(uncancellable(kNoDeadline)).error().code, ErrorCode::kDisconnected);
}

}  // namespace
}  // namespace tideline
