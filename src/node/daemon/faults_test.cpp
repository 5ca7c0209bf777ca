// Goal: what goes wrong around a node costs whoever caused it, and nobody else. Method: nodes in one process over the loopback
// transport, an engine that can be made to fail, block or count, and callers that speak the protocol by hand.
#include <atomic>
#include <cstring>
#include <new>

#include "net/transport/wrapped_fixture.h"
#include "node/daemon/faults_fixture.h"

namespace tideline {
namespace {

using std::literals::chrono_literals::operator""ms;
using std::literals::chrono_literals::operator""s;
using wire::ConnectionKind;
using wire::Role;

TEST_F(FaultsTest, AMomentWithoutMemoryCostsOneRequest) {
  std::atomic<bool> fail{true};
  hooked_->before_run = [&](const RunOptions&) -> Status {
    if (fail.exchange(false)) throw std::bad_alloc();
    return {};
  };
  ClusterClient client(*transport_, cluster_);
  ASSERT_TRUE(deploy(client, all_on("camera")));
  const auto refused = client.run(views(), {});
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, ErrorCode::kOverloaded) << refused.error().message;
  const auto answer = client.run(views(), {.timeout = 5s});
  EXPECT_TRUE(answer) << answer.error().message;
}

TEST_F(FaultsTest, AStageThatLeadsBackIsRefused) {
  const auto session = wire::random_session_id();
  RawCaller camera = raw(0, ConnectionKind::kData, session);
  RawCaller gateway = raw(1, ConnectionKind::kData, session);
  const auto itself = camera.ask<wire::ProgramInstalled>(1, passing(1, 0, "camera", address(0)));
  ASSERT_FALSE(itself);
  EXPECT_EQ(itself.error().code, ErrorCode::kInvalidArgument) << itself.error().message;
  // camera -> gateway -> camera, whichever way round it is installed.
  EXPECT_TRUE(gateway.ask<wire::ProgramInstalled>(1, passing(1, 1, "camera", address(0))));
  const auto ring = camera.ask<wire::ProgramInstalled>(2, passing(1, 0, "gateway", address(1)));
  ASSERT_FALSE(ring);
  EXPECT_EQ(ring.error().code, ErrorCode::kInvalidArgument) << ring.error().message;
  const auto other_session = wire::random_session_id();
  RawCaller first = raw(0, ConnectionKind::kData, other_session);
  RawCaller second = raw(1, ConnectionKind::kData, other_session);
  EXPECT_TRUE(first.ask<wire::ProgramInstalled>(1, passing(1, 0, "gateway", address(1))));
  EXPECT_FALSE(second.ask<wire::ProgramInstalled>(1, passing(1, 1, "camera", address(0))));
}

// System: a ring over three nodes, which no node can see. Expectation: it ends with its caller.
TEST_F(FaultsTest, ARingOfThreeEndsWithItsCaller) {
  {
    const auto session = wire::random_session_id();
    RawCaller callers[] = {raw(0, ConnectionKind::kData, session), raw(1, ConnectionKind::kData, session),
                           raw(2, ConnectionKind::kData, session)};
    const char* next[] = {"gateway", "server", "camera"};
    for (std::uint32_t i = 0; i < 3; ++i)
      ASSERT_TRUE(callers[i].ask<wire::ProgramInstalled>(1, passing(1, i, next[i], address((i + 1) % 3))));
  }
  for (std::size_t i = 0; i < 3; ++i) EXPECT_TRUE(soon([&] { return status(i).connections <= 2; })) << i;
}

TEST_F(FaultsTest, ReplacedNextNodesAreClosedAndBounded) {
  std::vector<std::unique_ptr<NodeServer>> others;
  for (std::uint16_t i = 0; i <= limits::kNodeNextPerCallerMax; ++i) {
    NodeOptions options;
    options.name = "other";
    options.listen = {"127.0.0.1", static_cast<std::uint16_t>(100 + i)};
    options.store_folder = folder_ + "/other";
    others.push_back(std::move(*NodeServer::start(options, *transport_, *transport_, *engine_)));
  }
  const auto connections = [&](std::size_t i) {
    auto caller = RawCaller(*transport_, others[i]->address(), ConnectionKind::kControl, wire::random_session_id());
    return caller.ask<wire::NodeStatus>(1, wire::GetStatus{})->connections - 1;
  };
  RawCaller caller = raw(0, ConnectionKind::kData, wire::random_session_id());
  for (std::size_t i = 0; i < others.size(); ++i)
    ASSERT_TRUE(caller.ask<wire::ProgramInstalled>(1, passing(1, 0, "other", to_string(others[i]->address())))) << i;
  for (std::size_t i = 0; i + 1 < others.size(); ++i) EXPECT_TRUE(soon([&] { return connections(i) == 0; })) << i;
  EXPECT_GT(connections(others.size() - 1), 0u);
  // Also when there is no time to look after them: what is replaced has threads and descriptors until it has been taken apart.
  const auto threads = [] {
    const std::filesystem::directory_iterator tasks("/proc/self/task");
    return static_cast<std::size_t>(std::distance(begin(tasks), end(tasks)));
  };
  const std::size_t before = threads();
  std::size_t most = 0;
  for (std::size_t i = 0; i < 20 * limits::kNodeNextPerCallerMax; ++i) {
    ASSERT_TRUE(caller.ask<wire::ProgramInstalled>(1, passing(1, 0, "other", to_string(others[i % 2]->address())))) << i;
    most = std::max(most, threads());
  }
  // Each has two, and as many at its other end.
  EXPECT_LT(most, before + 6 * limits::kNodeNextPerCallerMax);
  // Kept by stages of several plans, they are as many as there may be.
  Status refused;
  for (std::size_t i = 0; i < others.size() && refused; ++i) {
    const auto installed = caller.ask<wire::ProgramInstalled>(1, passing(10 + i, 0, "other", to_string(others[i]->address())));
    if (!installed) refused = installed.error();
  }
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, ErrorCode::kOverloaded);
}

// System: a caller that beats, and then neither beats nor closes. Expectation: its connections and its request end.
TEST_F(FaultsTest, AFrozenCallerIsNoticed) {
  const auto session = wire::random_session_id();
  RawCaller control = raw(0, ConnectionKind::kControl, session);
  RawCaller data = raw(0, ConnectionKind::kData, session);
  ASSERT_TRUE(data.ask<wire::ProgramInstalled>(1, whole(0)));
  gate_.close();
  ASSERT_TRUE(send_run(data, 2));
  ASSERT_TRUE(soon([&] { return gate_.inside() == 1; }));
  ASSERT_TRUE(control.ask<wire::Pong>(1, wire::Ping{}));
  EXPECT_TRUE(control.ends());
  EXPECT_TRUE(data.ends());
  EXPECT_TRUE(soon([&] { return gate_.inside() == 0; }));
}

TEST_F(FaultsTest, TheEndOfADataConnectionCancelsItsRequest) {
  const auto session = wire::random_session_id();
  gate_.close();
  {
    RawCaller data = raw(0, ConnectionKind::kData, session);
    ASSERT_TRUE(data.ask<wire::ProgramInstalled>(1, whole(0)));
    ASSERT_TRUE(send_run(data, 2));
    ASSERT_TRUE(soon([&] { return gate_.inside() == 1; }));
  }
  EXPECT_TRUE(soon([&] { return gate_.inside() == 0; }));
}

TEST_F(FaultsTest, TheEndOfControlEndsItsCallersDataAndNobodyElses) {
  const auto session = wire::random_session_id();
  RawCaller other = raw(0, ConnectionKind::kData, session, "other");
  RawCaller data = raw(0, ConnectionKind::kData, session);
  {
    RawCaller control = raw(0, ConnectionKind::kControl, session);
    ASSERT_TRUE(control.ask<wire::Pong>(1, wire::Ping{}));
  }
  EXPECT_TRUE(data.ends());
  EXPECT_TRUE(other.ask<wire::NodeStatus>(1, wire::GetStatus{}));
}

TEST_F(FaultsTest, RequestIdsBelongToTheirCaller) {
  const auto session = wire::random_session_id();
  RawCaller first = raw(0, ConnectionKind::kData, session, "first");
  RawCaller second = raw(0, ConnectionKind::kData, session, "second");
  RawCaller control = raw(0, ConnectionKind::kControl, session, "second");
  ASSERT_TRUE(first.ask<wire::ProgramInstalled>(1, whole(0)));
  gate_.close();
  ASSERT_TRUE(send_run(first, 9));
  ASSERT_TRUE(send_run(second, 9));
  ASSERT_TRUE(soon([&] { return status(0).requests_running == 2; }));
  ASSERT_TRUE(control.cancel(9));
  const auto cancelled = second.receive<wire::RunResult>();
  ASSERT_FALSE(cancelled);
  EXPECT_EQ(cancelled.error().code, ErrorCode::kCancelled);
  gate_.open();
  EXPECT_TRUE(first.receive<wire::RunResult>());
}

TEST_F(FaultsTest, ACancelThatOvertakesItsRequestIsKept) {
  const auto session = wire::random_session_id();
  RawCaller data = raw(0, ConnectionKind::kData, session);
  RawCaller control = raw(0, ConnectionKind::kControl, session);
  ASSERT_TRUE(data.ask<wire::ProgramInstalled>(1, whole(0)));
  ASSERT_TRUE(control.cancel(5));
  ASSERT_TRUE(control.ask<wire::Pong>(1, wire::Ping{}));  // the CANCEL has been read
  ASSERT_TRUE(send_run(data, 5));
  const auto cancelled = data.receive<wire::RunResult>();
  ASSERT_FALSE(cancelled);
  EXPECT_EQ(cancelled.error().code, ErrorCode::kCancelled) << cancelled.error().message;
  ASSERT_TRUE(send_run(data, 6));
  EXPECT_TRUE(data.receive<wire::RunResult>());

  ClusterClient client(*transport_, cluster_);
  ASSERT_TRUE(deploy(client, all_on("camera")));
  gate_.close();
  CancelToken before;
  before.cancel();
  const auto answer = client.run(views(), {.timeout = 60s, .cancel = before});
  ASSERT_FALSE(answer);
  EXPECT_EQ(answer.error().code, ErrorCode::kCancelled);
  EXPECT_EQ(gate_.inside(), 0);
}

TEST_F(FaultsTest, ANextNodeMustBeWhoItIsSaidToBeAndFailuresLookAlike) {
  RawCaller caller = raw(0, ConnectionKind::kData, wire::random_session_id());
  // Nobody there, somebody else there, somebody there who speaks nothing.
  const auto silent = *transport_->listen({"127.0.0.1", 900});
  std::vector<Error> errors;
  for (const std::string& where : {std::string("127.0.0.1:899"), address(1), std::string("127.0.0.1:900")}) {
    const auto refused = caller.ask<wire::ProgramInstalled>(1, passing(1, 0, "elsewhere", where));
    ASSERT_FALSE(refused);
    errors.push_back(refused.error());
  }
  for (const Error& error : errors) {
    EXPECT_EQ(error.code, ErrorCode::kDisconnected);
    EXPECT_EQ(error.message, errors[0].message);
    EXPECT_EQ(error.message.find("127.0.0.1"), std::string::npos) << error.message;
  }
}

TEST_F(FaultsTest, MalformedMessagesAreAnsweredAndTheConnectionGoesOn) {
  const auto session = wire::random_session_id();
  RawCaller data = raw(0, ConnectionKind::kData, session);
  // A whole frame whose meta is cut: written by hand, since the encoder refuses it.
  const auto send_meta = [&](RawCaller& to, wire::FrameType type, std::size_t meta_bytes, std::size_t payload_bytes) {
    std::vector<std::byte> bytes(wire::frame_head_bytes(meta_bytes) + payload_bytes, std::byte{0});
    std::fill_n(bytes.begin() + wire::kFrameHeaderBytes, meta_bytes, std::byte{0xee});
    const wire::FrameHeader header{.type = type,
                                   .request_id = 7,
                                   .payload_bytes = payload_bytes,
                                   .meta_bytes = static_cast<std::uint32_t>(meta_bytes),
                                   .meta_crc32c = wire::crc32c(std::span(bytes).subspan(
                                       wire::kFrameHeaderBytes, wire::frame_head_bytes(meta_bytes) - wire::kFrameHeaderBytes))};
    std::memcpy(bytes.data(), wire::encode_frame_header(header).data(), wire::kFrameHeaderBytes);
    const std::span<const std::byte> piece(bytes);
    return to.channel().connection().send({&piece, 1}, deadline_in(5s));
  };
  for (const auto type : {wire::FrameType::kRun, wire::FrameType::kPutSegment, wire::FrameType::kInstallProgram,
                          wire::FrameType::kPing, wire::FrameType::kHasSegments, wire::FrameType::kUninstall}) {
    ASSERT_TRUE(send_meta(data, type, 5, 100));
    const auto refused = data.receive<wire::RunResult>();
    ASSERT_FALSE(refused);
    EXPECT_EQ(refused.error().code, ErrorCode::kCorrupt) << to_string(type) << ": " << refused.error().message;
    EXPECT_EQ(data.last_id(), 7u);
  }
  RawCaller control = raw(0, ConnectionKind::kControl, session);
  for (const auto type : {wire::FrameType::kPing, wire::FrameType::kSession, wire::FrameType::kGetStatus}) {
    ASSERT_TRUE(send_meta(control, type, 5, 100));
    const auto refused = control.receive<wire::Pong>();
    ASSERT_FALSE(refused);
    EXPECT_EQ(refused.error().code, ErrorCode::kCorrupt) << to_string(type) << ": " << refused.error().message;
  }
  EXPECT_TRUE(control.ask<wire::NodeStatus>(8, wire::GetStatus{}));
  // A message on the wrong kind of connection, and bulk among heartbeats.
  EXPECT_EQ(data.ask<wire::Pong>(9, wire::SessionControl{}).error().code, ErrorCode::kInvalidArgument);
  EXPECT_EQ(data.ask<wire::Pong>(9, wire::ProgramInstalled{}).error().code, ErrorCode::kInvalidArgument);
  EXPECT_EQ(control.ask<wire::Pong>(9, wire::HasSegments{}).error().code, ErrorCode::kInvalidArgument);
  EXPECT_EQ(control.ask<wire::Pong>(9, wire::Ping{1 << 20}).error().code, ErrorCode::kInvalidArgument);
  EXPECT_TRUE(control.ask<wire::Pong>(10, wire::Ping{}));
  EXPECT_TRUE(data.ask<wire::NodeStatus>(11, wire::GetStatus{}));
  // Bytes that are no frame: the reason with id 0, and the end.
  for (RawCaller* caller : {&data, &control}) {
    const std::vector<std::byte> garbage(64, std::byte{0x7f});
    const std::span<const std::byte> piece(garbage);
    ASSERT_TRUE(caller->channel().connection().send({&piece, 1}, deadline_in(5s)));
    const auto reason = caller->receive<wire::Pong>();
    ASSERT_FALSE(reason);
    EXPECT_EQ(reason.error().code, ErrorCode::kCorrupt) << reason.error().message;
    EXPECT_EQ(caller->last_id(), 0u);
    EXPECT_TRUE(caller->ends());
  }
}

TEST_F(FaultsTest, GoodbyeEndsADataConnectionAndADrainSaysIt) {
  const auto session = wire::random_session_id();
  RawCaller control = raw(0, ConnectionKind::kControl, session);
  ASSERT_TRUE(control.ask<wire::Pong>(1, wire::Ping{}));
  RawCaller leaving = raw(0, ConnectionKind::kData, session, "leaving");
  ASSERT_TRUE(leaving.send(0, wire::Goodbye{"enough"}));
  EXPECT_TRUE(leaving.ends());
  RawCaller data = raw(0, ConnectionKind::kData, session);
  ASSERT_TRUE(data.ask<wire::ProgramInstalled>(1, whole(0)));
  gate_.close();
  ASSERT_TRUE(send_run(data, 2));
  ASSERT_TRUE(soon([&] { return gate_.inside() == 1; }));
  std::thread drain([&] { nodes_[0]->drain(20s); });
  EXPECT_TRUE(control.receive<wire::Goodbye>());
  const RawCaller late = raw(0, ConnectionKind::kData, session, "late");
  ASSERT_FALSE(late.greeted());
  EXPECT_EQ(late.greeted().error().code, ErrorCode::kOverloaded) << late.greeted().error().message;
  ASSERT_TRUE(control.ask<wire::Pong>(3, wire::Ping{}));
  gate_.open();
  EXPECT_TRUE(data.receive<wire::RunResult>());
  drain.join();
}

TEST_F(FaultsTest, AnEchoComesInPieces) {
  RawCaller data = raw(0, ConnectionKind::kData, wire::random_session_id());
  ASSERT_TRUE(data.send(1, wire::Ping{limits::kPingPayloadBytesMax}));
  auto frame = data.channel().receive(deadline_in(20s));
  if (frame && frame->header.type == wire::FrameType::kCredit) frame = data.channel().receive(deadline_in(20s));
  ASSERT_TRUE(frame);
  EXPECT_EQ(frame->header.payload_bytes, limits::kPingPayloadBytesMax);
  EXPECT_TRUE(data.channel().skip_payload(*frame, deadline_in(20s)));
}

// System: a node that answers with what the plan does not end with, or for another plan, and says a word to nobody before each
// answer. Expectation: the caller hears of the lies and uses nothing of them; the word is forgotten.
TEST_F(FaultsTest, AResultOfAnotherShapeIsRefused) {
  const std::vector<TensorSpec> results = {{"", DType::kFloat32, {10, 1}}, {"", DType::kInt32, {1, 10}},
                                           {"", DType::kFloat32, {1, 11}}, {"", DType::kFloat32, {1, 10}},
                                           {"", DType::kFloat32, {1, 10}}, {"", DType::kFloat32, {1, 10}}};
  std::size_t asked = 0;
  FakeNode liar(*transport_, "liar", {"127.0.0.1", 700}, [&](Channel& channel, std::uint64_t id, const wire::Run& run) {
    const TensorSpec& spec = results[asked++];
    wire::RunResult result{.epoch = run.epoch, .tensors = {*wire::wire_tensor(0, spec.dtype, spec.shape)}};
    // The right shape once more, but encoded where the plan says raw.
    if (asked + 1 == results.size()) result.tensors = {*wire::coded_tensor(0, spec.dtype, spec.shape, 40)};
    if (asked + 2 == results.size()) ++result.epoch;
    result.stages.push_back({.node = "liar", .compute_ns = ~std::uint64_t{0}, .output_bytes = ~std::uint64_t{0}});
    const std::vector<std::byte> bytes(result.tensors[0].bytes);
    const std::span<const std::byte> piece(bytes);
    (void)channel.send(id + 1000, result, {&piece, 1}, deadline_in(20s));
    (void)channel.send(id, result, {&piece, 1}, deadline_in(20s));
  });
  ClusterClient client(*transport_, liar.cluster);
  ASSERT_TRUE(deploy(client, all_on("liar")));
  for (std::size_t i = 0; i + 1 < results.size(); ++i) {
    const auto answer = client.run(views(), {.timeout = 20s});
    ASSERT_FALSE(answer) << i;
    EXPECT_EQ(answer.error().code, ErrorCode::kCorrupt) << answer.error().message;
  }
  const auto right = client.run(views(), {.timeout = 20s});
  ASSERT_TRUE(right) << "and the connection goes on";
  EXPECT_LE(right->stages[0].compute, right->latency);
  EXPECT_LE(right->stages[0].bytes, limits::kFramePayloadBytesMax);
}

// System: a slow link on which beats wait behind an answer, and then one on which nothing moves. Expectation: only the second is
// taken for the end of the node.
TEST_F(FaultsTest, WhileBytesMoveANodeIsThere) {
  FakeNode far(*transport_, "far", {"127.0.0.1", 700}, [&](Channel& channel, std::uint64_t id, const wire::Run& run) {
    far.is_mute = true;
    wire::RunResult result{.epoch = run.epoch,
                           .tensors = {*wire::wire_tensor(0, DType::kFloat32, std::vector<std::int64_t>{1, 10})}};
    result.stages.push_back({.node = "far"});
    const std::vector<std::byte> bytes(result.tensors[0].bytes);
    const std::span<const std::byte> piece(bytes);
    const Pace slow{.bytes = 4, .before = [](std::size_t) { std::this_thread::sleep_for(150ms); }};
    (void)channel.send(id, result, {&piece, 1}, deadline_in(20s), &slow);
  });
  ClusterClient client(*transport_, far.cluster);
  ASSERT_TRUE(deploy(client, all_on("far")));
  const auto answer = client.run(views(), {.timeout = 20s});
  EXPECT_TRUE(answer) << answer.error().message;
  const auto peer = client.peer(0);
  ASSERT_TRUE(peer);
  EXPECT_TRUE(soon([&] { return !(*peer)->alive(); }));
}

// Over a way that may be full of others' bytes: then nobody knows that anything has arrived.
class OnFullWay final : public WrappedConnection {
 public:
  OnFullWay(std::unique_ptr<Connection> inner, const std::atomic<bool>& is_full)
      : WrappedConnection(std::move(inner)), is_full_(is_full) {}
  std::uint64_t arrived_bytes() const override { return is_full_ ? 0 : WrappedConnection::arrived_bytes(); }

 private:
  const std::atomic<bool>& is_full_;
};

// System: a camera whose link is full of a tensor for its gateway, so that its heartbeats to others wait for seconds; then one
// that stands still. Expectation: the first is waited for, at both ends of a connection, and the second is not.
TEST_F(FaultsTest, AFullLinkIsNotTheEndOfAPeer) {
  std::atomic<bool> is_full{false};
  WrappedTransport way(*transport_,
                       [&](std::unique_ptr<Connection> inner) { return std::make_unique<OnFullWay>(std::move(inner), is_full); });
  FakeNode far(*transport_, "far", {"127.0.0.1", 700}, [&](Channel& channel, std::uint64_t id, const wire::Run& run) {
    is_full = far.is_mute = true;
    std::this_thread::sleep_for(1500ms);
    is_full = far.is_mute = false;
    wire::RunResult result{.epoch = run.epoch,
                           .tensors = {*wire::wire_tensor(0, DType::kFloat32, std::vector<std::int64_t>{1, 10})}};
    result.stages.push_back({.node = "far"});
    const std::vector<std::byte> bytes(result.tensors[0].bytes);
    const std::span<const std::byte> piece(bytes);
    (void)channel.send(id, result, {&piece, 1}, deadline_in(20s));
  });
  ClusterClient client(way, far.cluster);
  ASSERT_TRUE(deploy(client, all_on("far")));
  const auto answer = client.run(views(), {.timeout = 20s});
  EXPECT_TRUE(answer) << answer.error().message;
  const auto peer = client.peer(0);
  ASSERT_TRUE(peer);
  far.is_mute = true;
  // Without an awaited response, the next heartbeat may be as far away as the end of soon().
  const Peer::Waiting waiting = (*peer)->begin_wait();
  EXPECT_TRUE(soon([&] { return !(*peer)->alive(); }));

  nodes_[0].reset();
  const auto node = NodeServer::start(options_[0], way, way, *engine_);
  ASSERT_TRUE(node) << node.error().message;
  const auto session = wire::random_session_id();
  RawCaller control = raw(0, ConnectionKind::kControl, session);
  RawCaller data = raw(0, ConnectionKind::kData, session);
  ASSERT_TRUE(control.ask<wire::Pong>(1, wire::Ping{}));
  is_full = true;
  std::this_thread::sleep_for(1500ms);
  // A session that asks only for the status may stay silent for minutes.
  EXPECT_TRUE(data.ask<wire::Pong>(1, wire::Ping{}));
  is_full = false;
  EXPECT_TRUE(control.ends());
  EXPECT_TRUE(data.ends());
}

class IdleTest : public FaultsTest {
 protected:
  void change(NodeOptions& options) override { options.idle_timeout = 1s; }
};

TEST_F(IdleTest, IdleIsNotDead) {
  ClusterClient client(*transport_, cluster_);
  ASSERT_TRUE(deploy(client, plan()));
  std::vector<std::thread> several;
  for (int i = 0; i < 3; ++i) several.emplace_back([&] { (void)client.run(views(), {}); });
  for (std::thread& thread : several) thread.join();
  std::this_thread::sleep_for(2s);
  for (int i = 0; i < 6; ++i) {
    const auto answer = client.run(views(), {});
    EXPECT_TRUE(answer) << i << ": " << answer.error().message;
  }
  // Without a beating caller it is.
  RawCaller nobody = raw(0, ConnectionKind::kData, wire::random_session_id());
  EXPECT_TRUE(nobody.ends());
}

class FullTest : public FaultsTest {
 protected:
  void change(NodeOptions& options) override {
    options.connections_max = 8;
    options.connections_per_address_max = per_address_;
    options.silence = silence_;
  }
  std::chrono::milliseconds silence_ = 60'000ms;
  std::size_t per_address_ = 8;
};
class CrowdTest : public FullTest {
 protected:
  CrowdTest() { silence_ = 20ms; }
};

TEST_F(FullTest, AFullNodeSaysSo) {
  std::vector<std::unique_ptr<RawCaller>> held;
  for (int i = 0; i < 8; ++i)
    held.push_back(
        std::make_unique<RawCaller>(*transport_, options_[0].listen, ConnectionKind::kData, wire::random_session_id()));
  const RawCaller late = raw(0, ConnectionKind::kData, wire::random_session_id());
  ASSERT_FALSE(late.greeted());
  EXPECT_EQ(late.greeted().error().code, ErrorCode::kOverloaded) << late.greeted().error().message;
  held.pop_back();
  EXPECT_TRUE(soon([&] { return raw(0, ConnectionKind::kData, wire::random_session_id()).greeted().has_value(); }));
}

TEST_F(CrowdTest, SilentConnectionsGoFirst) {
  ClusterClient client(*transport_, cluster_);
  ASSERT_TRUE(deploy(client, all_on("camera")));
  std::this_thread::sleep_for(100ms);  // its first beat
  std::vector<std::unique_ptr<Connection>> silent;
  for (int i = 0; i < 20; ++i) {
    silent.push_back(*transport_->connect(options_[0].listen, deadline_in(5s)));
    std::this_thread::sleep_for(30ms);
  }
  const auto served = client.run(views(), {});
  EXPECT_TRUE(served) << served.error().message;
  ClusterClient newcomer(*transport_, cluster_);
  EXPECT_TRUE(deploy(newcomer, all_on("camera")));
  EXPECT_TRUE(newcomer.run(views(), {}));
}

class AllowTest : public FaultsTest {
 protected:
  void change(NodeOptions& options) override { options.allow_next = {"127.0.0.1:2"}; }
};

TEST_F(AllowTest, OnlyAllowedNextNodesAreCalled) {
  RawCaller caller = raw(0, ConnectionKind::kData, wire::random_session_id());
  EXPECT_TRUE(caller.ask<wire::ProgramInstalled>(1, passing(1, 0, "gateway", address(1))));
  const auto refused = caller.ask<wire::ProgramInstalled>(2, passing(2, 0, "server", address(2)));
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, ErrorCode::kInvalidArgument);
  EXPECT_NE(refused.error().message.find("--allow-next"), std::string::npos) << refused.error().message;
}

}  // namespace
}  // namespace tideline
