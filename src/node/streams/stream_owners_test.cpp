// Goal: a stream and its results belong to the identity that started it, also after a restart, and count towards its quotas.
// Method: real nodes over TLS on loopback with a synthetic camera, and a store on a real file.
#include <fstream>

#include "core/image/encode.h"
#include "node/daemon/authorisation.h"
#include "node/daemon/tls_nodes_fixture.h"
#include "node/streams/streams.h"

namespace tideline::streams {
namespace {

class StillCamera final : public camera::FrameReader {
 public:
  explicit StillCamera(std::string picture) : picture_(std::move(picture)) {}
  std::optional<camera::Frame> wait(SteadyTime deadline, const CancelToken& cancel) override {
    const SteadyTime now = std::chrono::steady_clock::now();
    if (cancel.wait_for(std::min(deadline, next_) - now) || next_ > deadline) return std::nullopt;
    next_ = now + std::chrono::milliseconds(20);
    return camera::Frame{picture_, 5};
  }
  camera::CameraState state() const override { return {.frames = 1, .is_up = true, .trouble = ""}; }

 private:
  const std::string picture_;
  SteadyTime next_ = std::chrono::steady_clock::now();
};

std::string grey_jpeg() {
  Image image{.width = 64, .height = 48, .channels = 3, .pixels = Buffer(std::size_t{64} * 48 * 3)};
  std::ranges::fill(image.pixels.span(), std::byte{128});
  const auto jpeg = encode_jpeg(image.view(), 90);
  return {reinterpret_cast<const char*>(jpeg->data()), jpeg->size()};
}

class StreamOwners : public TlsNodesTest {
 protected:
  void SetUp() override {
    TlsNodesTest::SetUp();
    options_[0].owners = {"alice", "bob"};
    std::ofstream(folder_ + "/photo.jpg") << picture_;
    std::ofstream(folder_ + "/model.yaml") << "input: {size: [32, 32], channels: grey}\n";
    auto loaded = load_model_bytes(*zoo_model("lenet5", 1), "lenet5",
                                   {.config = folder_ + "/model.yaml", .input = folder_ + "/photo.jpg"}, {});
    ASSERT_TRUE(loaded) << loaded.error().message;
    chain_ = std::move(loaded->chain);
    model_ = std::make_unique<Model>(std::move(loaded->model));
    restart_camera();
  }
  void TearDown() override {
    if (streams_) streams_->stop();
    TlsNodesTest::TearDown();
  }
  void restart_camera() {
    if (streams_) streams_->stop();
    nodes_[0].reset();
    streams_.reset();
    const auto open = [this](const camera::CameraSettings&) -> Result<std::unique_ptr<camera::FrameReader>> {
      return std::unique_ptr<camera::FrameReader>(std::make_unique<StillCamera>(picture_));
    };
    streams_ = Streams::open({.node = "camera",
                              .cameras = {{"door", {.address = "still"}}},
                              .folder = folder_ + "/streams",
                              .open = open,
                              .may_resume = [this](const std::string& owner) { return owns_sources(options_[0], owner); }},
                             transport_of(0))
                   .value();
    options_[0].streams = streams_.get();
    start(0);
    streams_->serve(options_[0].listen);
  }

  wire::StartStream request() {
    ClusterClient client(as("uploader"), cluster_);
    const PlanParts pushed = client.push(*model_, chain_, plan(), CancelToken()).value();
    wire::StartStream stream{.id = id_, .task = "task", .camera = "door", .interval_us = 20'000, .patience_us = 20'000'000};
    stream.parts = pushed.parts;
    stream.roots = pushed.roots;
    stream.outputs = pushed.outputs;
    return stream;
  }
  template <class Message>
  Result<wire::StreamNews> ask(const std::string& name, const Message& message) {
    return connect(as(name), 0).ask<wire::StreamNews>(1, message);
  }
  wire::StreamNews::Stream read(const std::string& name, std::uint64_t run = 0, std::uint64_t done = 0) {
    return ask(name, wire::ReadStreams{.patience_ms = 0, .streams = {{id_, run, done}}})->streams.at(0);
  }
  std::size_t listed(const std::string& name) {
    return ask(name, wire::ReadStreams{.streams = {}, .wants_list = true})->listed.size();
  }
  bool has_results(const std::string& name) {
    return soon([&] { return std::ranges::any_of(read(name).answers, [](const auto& result) { return result.failed == 0; }); });
  }
  // Its owner has read it, and `other` can do nothing with it.
  void expect_owner(const std::string& owner, const std::string& other) {
    ASSERT_TRUE(has_results(owner));
    const wire::StreamNews::Stream before = read(owner);
    EXPECT_FALSE(read(other, before.run, before.answers.back().number).exists);
    EXPECT_EQ(listed(other), 0U);
    EXPECT_TRUE(fails_with(ask(other, wire::EndStream{.id = id_}), ErrorCode::kPermissionDenied, "another identity"));
    EXPECT_TRUE(fails_with(ask(other, request()), ErrorCode::kPermissionDenied, "another identity"));
    EXPECT_EQ(listed(owner), 1U);
    EXPECT_EQ(read(owner).answers.at(0).number, before.answers.at(0).number);
  }

  const std::string picture_ = grey_jpeg();
  const Sha256 id_ = sha256("stream");
  std::unique_ptr<Streams> streams_;
};

TEST_F(StreamOwners, AnotherCallerCannotUseAStreamAlsoAfterARestart) {
  const auto started = ask("alice", request());
  ASSERT_TRUE(started) << started.error().message;
  expect_owner("alice", "bob");
  restart_camera();
  EXPECT_FALSE(read("bob").exists);
  expect_owner("alice", "bob");
  ASSERT_TRUE(ask("alice", wire::EndStream{.id = id_}));
  restart_camera();
  EXPECT_TRUE(ask("bob", request()));
}

TEST_F(StreamOwners, OnlyTheNodesOwnCertificateListsAndEndsEveryStream) {
  ASSERT_TRUE(ask("alice", request()));
  ASSERT_TRUE(has_results("alice"));
  Transport& own = as("camera", trust::Role::kNode);
  const auto expect_no_access = [&](Transport& transport, wire::Role role, const std::string& name,
                                    const std::string& originator) {
    const auto peer = Peer::connect({.transport = &transport,
                                     .address = options_[0].listen,
                                     .session = wire::random_session_id(),
                                     .own_name = name,
                                     .peer_name = "camera",
                                     .role = role,
                                     .on_behalf_of = originator},
                                    uncancellable(later()));
    ASSERT_TRUE(peer) << peer.error().message;
    EXPECT_TRUE(
        (*peer)->read_streams(wire::ReadStreams{.streams = {}, .wants_list = true}, uncancellable(later()))->news.listed.empty())
        << name << originator;
    EXPECT_TRUE(fails_with((*peer)->end_stream({.id = id_}, uncancellable(later())), ErrorCode::kPermissionDenied, ""));
  };
  expect_no_access(as("camera"), wire::Role::kCaller, "caller", "");
  expect_no_access(as("other", trust::Role::kNode), wire::Role::kCaller, "caller", "");
  expect_no_access(as("other", trust::Role::kNode), wire::Role::kNode, "other", "node camera");
  expect_no_access(own, wire::Role::kNode, "camera", "");
  expect_no_access(own, wire::Role::kNode, "camera", "node camera");
  expect_no_access(own, wire::Role::kCaller, "caller", "caller bob");

  const auto ask_as_operator = [&](const auto& message) { return connect(own, 0).template ask<wire::StreamNews>(1, message); };
  EXPECT_FALSE(ask_as_operator(wire::ReadStreams{.patience_ms = 0, .streams = {{id_, 0, 0}}})->streams.at(0).exists);
  EXPECT_FALSE(ask_as_operator(wire::ReadStreams{.streams = {}, .wants_list = true})->listed.at(0).is_paused);
  ASSERT_TRUE(ask_as_operator(wire::EndStream{.id = id_, .keeps_answers = true}));
  EXPECT_TRUE(ask_as_operator(wire::ReadStreams{.streams = {}, .wants_list = true})->listed.at(0).is_paused);
  EXPECT_FALSE(read("bob").exists);
  ASSERT_TRUE(ask_as_operator(wire::EndStream{.id = id_}));
  EXPECT_TRUE(ask("bob", request()));
}

TEST_F(StreamOwners, NeitherAnotherIdentityNorANodeThatClaimsTheOwnerGetsTheCamera) {
  EXPECT_TRUE(fails_with(ask("carol", request()), ErrorCode::kPermissionDenied, "--owner carol"));
  const auto claim = [&](const std::string& node, wire::Role role) {
    const auto peer = Peer::connect({.transport = &as(node, trust::Role::kNode),
                                     .address = options_[0].listen,
                                     .session = wire::random_session_id(),
                                     .own_name = node,
                                     .peer_name = "camera",
                                     .role = role,
                                     .on_behalf_of = "caller alice"},
                                    uncancellable(later()));
    return peer.value()->end_stream({.id = id_}, uncancellable(later()));
  };
  EXPECT_TRUE(fails_with(claim("server", wire::Role::kCaller), ErrorCode::kPermissionDenied, "--owner server"));
  // As when the server has the node forward to itself.
  EXPECT_TRUE(fails_with(claim("camera", wire::Role::kNode), ErrorCode::kPermissionDenied, "direct connection"));
  EXPECT_TRUE(ask("coordinator", request()));
}

TEST_F(StreamOwners, AFormerOwnersStreamPausesAndKeepsItsResults) {
  ASSERT_TRUE(ask("alice", request()));
  ASSERT_TRUE(has_results("alice"));
  options_[0].owners = {};
  restart_camera();
  EXPECT_EQ(streams_->figures().streams, 0U);
  EXPECT_FALSE(read("alice").exists);
  options_[0].owners = {"alice"};
  restart_camera();
  EXPECT_TRUE(has_results("alice"));
}

TEST_F(StreamOwners, TheFirstCallerThatNamesAnOwnerlessStreamAdoptsIt) {
  ASSERT_TRUE(streams_->start(request(), {}, ""));
  restart_camera();
  EXPECT_FALSE(read("carol").exists);
  EXPECT_EQ(listed("bob"), 1U);
  ASSERT_TRUE(has_results("alice"));
  EXPECT_TRUE(ask("alice", request()));
  restart_camera();
  EXPECT_FALSE(read("bob").exists);
  expect_owner("alice", "bob");
}

TEST_F(StreamOwners, AStreamRunsOnBehalfOfItsOwner) {
  constexpr std::size_t kConnections = 6;
  options_[2].quotas.connections = kConnections;
  restart(2);
  std::vector<std::unique_ptr<RawCaller>> held;
  while (held.size() < kConnections)
    held.push_back(std::make_unique<RawCaller>(as("alice"), options_[2].listen, wire::ConnectionKind::kData,
                                               wire::random_session_id(), "caller"));
  EXPECT_TRUE(fails_with(ask("alice", request()), ErrorCode::kOverloaded, "'alice' has all its 6 connections"));
  EXPECT_TRUE(ask("bob", request()));
}

class StreamQuota : public testing::Test {
 protected:
  Sha256 add_stream(const std::string& owner) {
    EXPECT_TRUE(store_->keep(definition(owner), "", owner));
    return sha256(owner);
  }
  static wire::StartStream definition(const std::string& name) {
    wire::StartStream stream{.id = sha256(name), .task = "task", .camera = "door"};
    stream.parts = {{.way = {}, .program = {.stages = {{.id = 0, .inputs = {"x"}, .outputs = {"x"}}}}}};
    stream.outputs = {{"x", DType::kUint8, {1}}};
    return stream;
  }
  // Each counts 1000 bytes.
  void add_results(const Sha256& id, int count) {
    wire::StreamAnswer result;
    result.picture_bytes = 800;
    for (int i = 0; i < count; ++i) store_->add(id, result, std::string(result.picture_bytes, 'x'));
    clock_.advance(std::chrono::seconds(10));
    store_->tick();
  }

  const TempFolder scratch_ = TempFolder::make("tideline-streams").value();
  ManualClock clock_;
  const std::unique_ptr<StreamStore> store_ = StreamStore::open(scratch_.path() + "/node.sqlite", 15'000, clock_, 10'500).value();
};

TEST_F(StreamQuota, AnOwnerDropsOnlyItsOwnResults) {
  const Sha256 alice = add_stream("alice"), bob = add_stream("bob");
  add_results(alice, 12);
  EXPECT_EQ(store_->figures(alice).waiting, 10U);
  EXPECT_EQ(store_->figures(alice).lost, 2U);
  add_results(bob, 8);
  EXPECT_EQ(store_->figures(alice).waiting, 10U);
  EXPECT_EQ(store_->figures(bob).waiting, 5U);
}

TEST_F(StreamQuota, DefinitionsCount) {
  const std::string inputs(6000, 'x');
  ASSERT_TRUE(store_->keep(definition("first"), inputs, "alice"));
  EXPECT_TRUE(store_->check_quota({definition("first"), inputs, "alice"}));
  EXPECT_TRUE(store_->check_quota({definition("second"), inputs, "bob"}));
  EXPECT_TRUE(fails_with(store_->check_quota({definition("second"), inputs, "alice"}), ErrorCode::kOverloaded,
                         "--identity-results-bytes"));
}

}  // namespace
}  // namespace tideline::streams
