// Goal: sentences of docs/internals/protocol.md about one connection, held against a node. Method: a caller that speaks by hand.
#include <atomic>

#include "node/daemon/faults_fixture.h"

namespace tideline {
namespace {

using std::literals::chrono_literals::operator""ms;
using std::literals::chrono_literals::operator""s;
using wire::ConnectionKind;

class ProtocolTest : public FaultsTest {};

TEST_F(ProtocolTest, WhatCannotRunIsAnsweredAtOnce) {
  RawCaller data = raw(0, ConnectionKind::kData, wire::random_session_id());
  ASSERT_TRUE(data.ask<wire::Installed>(1, whole(0)));
  std::atomic<int> runs{0};
  hooked_->before_run = [&](const RunOptions&) {
    ++runs;
    return Status();
  };
  ASSERT_TRUE(send_run(data, 2, 7));
  const auto unknown = data.receive<wire::RunResult>();
  ASSERT_FALSE(unknown);
  EXPECT_EQ(unknown.error().code, ErrorCode::kNotFound) << unknown.error().message;
  ASSERT_TRUE(send_run(data, 3, 1, 0));
  const auto late = data.receive<wire::RunResult>();
  ASSERT_FALSE(late);
  EXPECT_EQ(late.error().code, ErrorCode::kDeadlineExceeded) << late.error().message;
  EXPECT_EQ(runs, 0);
  ASSERT_TRUE(send_run(data, 4));
  EXPECT_TRUE(data.receive<wire::RunResult>());
  EXPECT_EQ(runs, 1);
}

// System: a caller of before there were credits, with more requests at once than credit is given. Expectation: no CREDIT comes,
// and every request is answered in its turn, as the node reads no further than it has room.
TEST_F(ProtocolTest, WhoKnowsNoCreditsIsReadAsFarAsThereIsRoom) {
  const auto first_word = [&](std::uint64_t capabilities) {
    RawCaller caller(*transport_, options_[0].listen, ConnectionKind::kData, wire::random_session_id(), "raw",
                     wire::Role::kCaller, capabilities);
    EXPECT_TRUE(caller.send(1, wire::GetStatus{}));
    const auto frame = caller.channel().receive(deadline_in(20s));
    return frame ? frame->header.type : wire::FrameType::kError;
  };
  EXPECT_EQ(first_word(wire::Hello().capabilities), wire::FrameType::kCredit);
  EXPECT_EQ(first_word(wire::kCapPayloadChecksum), wire::FrameType::kNodeStatus);

  RawCaller caller(*transport_, options_[0].listen, ConnectionKind::kData, wire::random_session_id(), "raw", wire::Role::kCaller,
                   wire::kCapPayloadChecksum);
  ASSERT_TRUE(caller.ask<wire::Installed>(1, whole(0)));
  gate_.close();
  constexpr std::uint64_t kSent = 2 * wire::kCreditRequests;
  std::thread sending([&] {
    for (std::uint64_t id = 0; id < kSent; ++id) EXPECT_TRUE(send_run(caller, 100 + id));
  });
  EXPECT_TRUE(soon([&] { return gate_.inside() == 1; }));
  std::this_thread::sleep_for(50ms);  // it could go wrong meanwhile
  EXPECT_LE(status(0).requests_running, wire::kCreditRequests + 2);
  gate_.open();
  for (std::uint64_t id = 0; id < kSent; ++id) {
    const auto answer = caller.receive<wire::RunResult>();
    EXPECT_TRUE(answer) << answer.error().message;
    EXPECT_EQ(caller.last_id(), 100 + id);
  }
  sending.join();
}

// System: two control connections that never beat, one of them of a caller with a data connection too. Expectation: the lonely
// one ends, the other one stays.
TEST_F(ProtocolTest, AControlConnectionThatNeverBeatsEndsUnlessItsCallerHasOthers) {
  RawCaller lonely = raw(0, ConnectionKind::kControl, wire::random_session_id());
  const auto session = wire::random_session_id();
  RawCaller kept = raw(0, ConnectionKind::kControl, session);
  RawCaller data = raw(0, ConnectionKind::kData, session);
  EXPECT_TRUE(lonely.ends());
  std::this_thread::sleep_for(100ms);  // it would end at the same time
  EXPECT_TRUE(kept.ask<wire::Pong>(1, wire::Ping{}));
}

// System: a caller that has not said that it knows the load in NODE_STATUS asks a node behind another. Expectation: it is told
// what it can read, whoever says it.
TEST_F(ProtocolTest, WhatIsPassedOnIsWhatTheCallerKnows) {
  ClusterClient client(*transport_, cluster_);
  ASSERT_TRUE(deploy(client, all_on("gateway")));
  ASSERT_TRUE(client.run(views(), {}));
  const wire::Forward question{.path = {{"gateway", address(1)}}, .inner = wire::FrameType::kGetStatus, .meta = {}};
  const auto load_for = [&](std::uint64_t capabilities) {
    RawCaller caller(*transport_, options_[0].listen, wire::ConnectionKind::kData, wire::random_session_id(), "raw",
                     wire::Role::kCaller, capabilities);
    const auto status = caller.ask<wire::NodeStatus>(1, question);
    EXPECT_TRUE(status) << status.error().message;
    EXPECT_EQ(status->name, "gateway");
    return status->load_ppm;
  };
  EXPECT_GT(load_for(wire::Hello().capabilities), 0u);
  EXPECT_EQ(load_for(wire::Hello().capabilities & ~std::uint64_t{wire::kCapAnswers}), 0u);
}

// System: the next node ends and comes back. Expectation: a request meanwhile is told who is gone, and the next one reaches it
// again, which has forgotten its stage.
TEST_F(ProtocolTest, ANextNodeThatComesBackIsCalledAgain) {
  const auto session = wire::random_session_id();
  RawCaller gateway = raw(1, ConnectionKind::kData, session);
  ASSERT_TRUE(gateway.ask<wire::Installed>(1, passing(1, 1, 2)));
  RawCaller camera = raw(0, ConnectionKind::kData, session);
  ASSERT_TRUE(camera.ask<wire::Installed>(1, passing(1, 0, 2, "gateway", address(1))));
  ASSERT_TRUE(send_run(camera, 2));
  EXPECT_TRUE(camera.receive<wire::RunResult>());
  nodes_[1].reset();
  ASSERT_TRUE(send_run(camera, 3));
  const auto gone = camera.receive<wire::RunResult>();
  ASSERT_FALSE(gone);
  EXPECT_EQ(gone.error().code, ErrorCode::kDisconnected);
  EXPECT_NE(gone.error().message.find("'gateway'"), std::string::npos) << gone.error().message;
  start(1);
  ASSERT_TRUE(send_run(camera, 4));
  const auto forgotten = camera.receive<wire::RunResult>();
  ASSERT_FALSE(forgotten);
  EXPECT_EQ(forgotten.error().code, ErrorCode::kNotFound) << forgotten.error().message;
}

}  // namespace
}  // namespace tideline
