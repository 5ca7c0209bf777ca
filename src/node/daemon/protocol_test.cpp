// Goal: sentences of docs/internals/protocol.md about one connection, held against a node. Method: a caller that speaks by hand.
#include <atomic>
#include <numeric>

#include "core/base/error_kinds.h"
#include "core/base/refusals.h"
#include "node/daemon/faults_fixture.h"

namespace tideline {
namespace {

using std::literals::chrono_literals::operator""ms;
using std::literals::chrono_literals::operator""s;
using wire::ConnectionKind;

class ProtocolTest : public FaultsTest {};

TEST_F(ProtocolTest, WhatCannotRunIsAnsweredAtOnce) {
  RawCaller data = raw(0, ConnectionKind::kData, wire::random_session_id());
  ASSERT_TRUE(data.ask<wire::ProgramInstalled>(1, whole(0)));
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

// System: a peer that replies as release 1.3.0 does, at the address of the server. Expectation: one refusal, the same on every
// way.
TEST_F(ProtocolTest, ANodeOfAnotherVersionIsNamedDirectlyAndBehindOthers) {
  nodes_[2].reset();
  const auto listener = transport_->listen(options_[2].listen).value();
  std::thread server([&] {
    while (auto connection = listener->accept(deadline_in(20s))) {
      Channel channel(std::move(*connection));
      const wire::Hello reply{.version_max = 1, .version_min = 1, .role = wire::Role::kNode, .status = 3, .name = "server"};
      const auto bytes = wire::encode_hello(reply).value();
      const std::span<const std::byte> piece(bytes);
      if (channel.await_hello(deadline_in(20s)) && channel.connection().send({&piece, 1}, deadline_in(20s)))
        channel.connection().finish(deadline_in(20s));
    }
  });
  const Error refusal = with_node(wire::other_version("node 'server'", 1), "server");
  ClusterClient client(*transport_, cluster_);
  EXPECT_EQ(client.peer(2).error(), refusal);
  EXPECT_EQ(client.status(2, uncancellable(deadline_in(20s))).error(), refusal);
  EXPECT_EQ(deploy(client, all_on("server")).error(), refusal);
  EXPECT_TRUE(is_offline(refusal));
  listener->shutdown();
  server.join();
}

TEST_F(ProtocolTest, ALargeTensorPassesTwoNodesUnchanged) {
  const auto session = wire::random_session_id();
  RawCaller gateway = raw(1, ConnectionKind::kData, session), camera = raw(0, ConnectionKind::kData, session);
  ASSERT_TRUE(gateway.ask<wire::ProgramInstalled>(1, passing(1, 1)));
  ASSERT_TRUE(camera.ask<wire::ProgramInstalled>(1, passing(1, 0, "gateway", address(1))));
  std::vector<std::uint32_t> sent(5'000'000), back(sent.size());
  std::iota(sent.begin(), sent.end(), 1U);
  const std::span<const std::byte> payload[] = {std::as_bytes(std::span(sent))};
  const std::int64_t shape[] = {std::ssize(payload[0])};
  const wire::Run run{.epoch = 1, .deadline_us = 60'000'000, .tensors = {wire::wire_tensor(0, DType::kUint8, shape).value()}};
  ASSERT_TRUE(camera.send(2, run, payload));
  Frame frame = camera.channel().receive(deadline_in(60s)).value();
  while (frame.header.type == wire::FrameType::kCredit) frame = camera.channel().receive(deadline_in(60s)).value();
  ASSERT_EQ(decode<wire::RunResult>(frame).value().tensors, run.tensors);
  const std::span<std::byte> into[] = {std::as_writable_bytes(std::span(back))};
  ASSERT_TRUE(camera.channel().receive_payload(frame, into, deadline_in(60s)));
  EXPECT_TRUE(back == sent);
}

// System: the next node ends and comes back. Expectation: a request meanwhile is told who is gone, and the next one reaches it
// again, which has forgotten its stage.
TEST_F(ProtocolTest, ANextNodeThatComesBackIsCalledAgain) {
  const auto session = wire::random_session_id();
  RawCaller gateway = raw(1, ConnectionKind::kData, session);
  ASSERT_TRUE(gateway.ask<wire::ProgramInstalled>(1, passing(1, 1)));
  RawCaller camera = raw(0, ConnectionKind::kData, session);
  ASSERT_TRUE(camera.ask<wire::ProgramInstalled>(1, passing(1, 0, "gateway", address(1))));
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
