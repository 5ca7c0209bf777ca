// Goal: work that follows other work opens no connection, and no connection outlives its use by long.
// Method: real nodes over the loopback transport. A client is recognised by its session at the first node.
#include "control/coordinator/client_pool.h"

#include "node/daemon/nodes_fixture.h"

namespace tideline::fleet {
namespace {

class ClientPoolTest : public NodesTest {
 protected:
  // Uploads the plan with a lent client, and then ends with `outcome`. The result expires when that client is closed.
  std::weak_ptr<Peer> push(ClientPool& clients, const Cluster& cluster, const Status& outcome = {}) {
    std::weak_ptr<Peer> session;
    const Status lent = clients.lend(cluster, [&](ClusterClient& client) -> Status {
      TIDELINE_CHECK_OK(client.push(*model_, chain_, plan(), CancelToken()));
      TIDELINE_TRY(session, client.peer(0));
      return outcome;
    });
    EXPECT_EQ(lent.has_value(), outcome.has_value());
    return session;
  }

  ClientPool clients_{*transport_, std::chrono::hours(1)};
};

TEST_F(ClientPoolTest, AClientIsLentAgainForTheSameClusterOnly) {
  const auto first = push(clients_, cluster_).lock();
  ASSERT_NE(first, nullptr);
  Cluster slower = cluster_;
  slower.links[0].bytes_per_s /= 2;
  EXPECT_NE(push(clients_, slower).lock(), first);
  EXPECT_EQ(push(clients_, cluster_).lock(), first);
}

TEST_F(ClientPoolTest, ALentClientIsNotLentAgain) {
  const auto first = push(clients_, cluster_).lock();
  EXPECT_TRUE(clients_.lend(cluster_, [&](ClusterClient& /*client*/) {
    EXPECT_NE(push(clients_, cluster_).lock(), first);
    return Status();
  }));
}

TEST_F(ClientPoolTest, AClientWhoseWorkFailsIsClosed) {
  const auto first = push(clients_, cluster_);
  ASSERT_FALSE(first.expired());
  push(clients_, cluster_, Error{ErrorCode::kCancelled, "interrupted"});
  EXPECT_TRUE(first.expired());
}

TEST_F(ClientPoolTest, AnUnusedClientIsClosed) {
  ClientPool brief(*transport_, std::chrono::milliseconds(20));
  const auto session = push(brief, cluster_);
  EXPECT_TRUE(soon([&] { return session.expired(); }));
}

TEST_F(ClientPoolTest, AnIdleClientWorksAfterItsNodesRestart) {
  push(clients_, cluster_);
  for (std::size_t node = nodes_.size(); node-- > 0;) {
    nodes_[node].reset();
    start(node);
    EXPECT_FALSE(push(clients_, cluster_).expired()) << node;
  }
}

}  // namespace
}  // namespace tideline::fleet
