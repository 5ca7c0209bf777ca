// Goal: an identity can do what its role allows and nothing more, over any number of hops; it reaches nothing of another
// identity, and stays within its quotas. Method: three real nodes over TLS on loopback, and the stores on real folders.
#include "node/daemon/authorisation.h"

#include <filesystem>

#include "net/wire/piece_messages.h"
#include "node/daemon/answers.h"
#include "node/daemon/fleet_terms.h"
#include "node/daemon/segment_store.h"
#include "node/daemon/tls_nodes_fixture.h"

namespace tideline {
namespace {

using trust::Role;
constexpr ErrorCode kDenied = ErrorCode::kPermissionDenied;

template <class Message>
wire::Forward forward_of(const std::vector<wire::Forward::Hop>& path, const Message& message) {
  wire::Forward forward{.path = path, .inner = Message::kType, .meta = {}};
  EXPECT_TRUE(wire::encode(message, forward.meta));
  return forward;
}

// Uploads the first `bytes` of it.
Result<wire::SegmentProgress> upload(RawCaller& caller, const std::string& segment, std::size_t bytes = std::string::npos) {
  const std::span<const std::byte> piece[] = {std::as_bytes(std::span(segment).first(std::min(bytes, segment.size())))};
  return caller.ask<wire::SegmentProgress>(1, wire::PutSegment{sha256(segment), segment.size(), 0}, piece);
}

class Authorisation : public TlsNodesTest {
 protected:
  Result<std::unique_ptr<Peer>> forwarder(Transport& transport, const std::string& name, const std::string& on_behalf_of) {
    return Peer::connect({.transport = &transport,
                          .address = options_[1].listen,
                          .session = wire::random_session_id(),
                          .own_name = name,
                          .peer_name = "gateway",
                          .role = wire::Role::kNode,
                          .on_behalf_of = on_behalf_of},
                         uncancellable(later()));
  }
};

TEST_F(Authorisation, ACallerRunsAPlanOverThreeNodes) {
  ClusterClient client(as("alice"), cluster_);
  const auto deployed = deploy(client, plan());
  ASSERT_TRUE(deployed) << deployed.error().message;
  const auto result = client.run(views(), {.timeout = std::chrono::seconds(60)});
  ASSERT_TRUE(result) << result.error().message;
  EXPECT_EQ(result->stages.size(), 3U);
}

TEST_F(Authorisation, AnObserverReadsStatusOnly) {
  Transport& observer = as("watcher", Role::kObserver);
  ClusterClient client(observer, cluster_);
  const auto far = client.status(2, uncancellable(later()));
  ASSERT_TRUE(far) << far.error().message;
  EXPECT_EQ(far->name, "server");

  RawCaller raw = connect(observer, 0);
  const auto is_refused = [&](const auto& message) {
    return fails_with(raw.ask<wire::NodeStatus>(1, message), kDenied, "needs role caller or node; 'watcher' has role observer");
  };
  EXPECT_TRUE(is_refused(wire::Ping{1}));
  EXPECT_TRUE(is_refused(wire::HasSegments{}));
  EXPECT_TRUE(is_refused(wire::FetchModel{"owner/name", std::string(40, 'a'), {}, 1}));
  EXPECT_TRUE(is_refused(wire::Uninstall{1}));
  EXPECT_TRUE(is_refused(wire::GetAnswer{1, 0}));
  EXPECT_TRUE(is_refused(wire::HireWorkers{0, 1, "npy:data"}));
  EXPECT_TRUE(is_refused(wire::EndStream{}));
  EXPECT_TRUE(is_refused(wire::ReadStreams{}));
  EXPECT_TRUE(is_refused(forward_of({hop(1)}, wire::HasSegments{})));
  EXPECT_TRUE(is_refused(forward_of({hop(1), hop(2)}, wire::Ping{1})));
  EXPECT_TRUE(fails_with(upload(raw, "segment"), kDenied, "PUT_SEGMENT needs role caller"));
  EXPECT_TRUE(fails_with((*client.peer(0))->ping(100, 0, uncancellable(later())), kDenied, "PING with data"));
  EXPECT_TRUE(raw.ask<wire::Pong>(2, wire::Ping{}));
}

TEST_F(Authorisation, ASiteReachesNothingThroughItsServer) {
  Transport& north = as("north", Role::kSite);
  ClusterClient client(north, cluster_);
  EXPECT_TRUE(fails_with(deploy(client, plan()), kDenied, ""));
  RawCaller raw = connect(north, 0);
  const auto is_refused = [&](const auto& message) {
    return fails_with(raw.ask<wire::NodeStatus>(1, message), kDenied, "role site");
  };
  EXPECT_TRUE(is_refused(forward_of({hop(1)}, wire::GetStatus{})));
  EXPECT_TRUE(is_refused(wire::HireWorkers{0, 1, "npy:data"}));
  EXPECT_TRUE(is_refused(wire::EndStream{}));
  wire::ProgramStage onward;
  onward.inputs = onward.outputs = {"x"};
  onward.calls = true;
  onward.next = 1;
  onward.next_node = hop(1).node;
  onward.next_address = hop(1).address;
  EXPECT_TRUE(fails_with(raw.ask<wire::ProgramInstalled>(2, wire::InstallProgram{1, {onward}}), kDenied, "no other node"));
}

TEST_F(Authorisation, ASiteActsOnlyAsItselfAndSeesNoCounters) {
  const trust::Identity north{.name = "north", .role = Role::kSite};
  wire::Hello hello;
  hello.role = wire::Role::kNode;
  hello.name = "gateway";
  for (const char* claim : {"site south", "caller coordinator", ""}) {
    hello.message = claim;
    EXPECT_EQ(principal_of(&north, hello).value().on_behalf_of(), "site north");
  }
  EXPECT_FALSE(may_use_sources({.owners = {"north"}}, &north, {}, {"north", Role::kSite}));
  RawCaller south = connect(as("south", Role::kSite), 0), alice = connect(as("alice"), 0);
  ASSERT_TRUE(upload(south, "segment"));
  EXPECT_EQ(alice.ask<wire::NodeStatus>(1, wire::GetStatus{}).value().segments_stored, 1U);
  const wire::NodeStatus seen = connect(as("north", Role::kSite), 0).ask<wire::NodeStatus>(1, wire::GetStatus{}).value();
  EXPECT_EQ(seen.segments_stored + seen.connections, 0U);
}

TEST(Permissions, EveryOtherMessageNeedsRoleCaller) {
  using wire::FrameType;
  for (std::uint16_t number = 0; number < 256; ++number) {
    const Frame frame{.header = {.type = static_cast<FrameType>(number)}, .meta = {}};
    const bool is_open = frame.header.type == FrameType::kSession || frame.header.type == FrameType::kWatchStatus ||
                         frame.header.type == FrameType::kGetStatus || frame.header.type == FrameType::kGoodbye;
    EXPECT_EQ(authorise({"watcher", Role::kObserver}, frame).has_value(), is_open) << number;
    EXPECT_FALSE(authorise({"authority", Role::kIssuer}, frame)) << number;
    EXPECT_TRUE(authorise({"alice", Role::kCaller}, frame)) << number;
  }
}

TEST_F(Authorisation, AHelloMustMatchItsCertificate) {
  const auto greeting = [&](Transport& transport, const char* name, wire::Role role) {
    return RawCaller(transport, options_[0].listen, wire::ConnectionKind::kData, wire::random_session_id(), name, role).greeted();
  };
  EXPECT_TRUE(greeting(as("alice"), "alice", wire::Role::kCaller));
  EXPECT_TRUE(fails_with(greeting(as("alice"), "bob", wire::Role::kCaller), kDenied, "claims the name 'bob'"));
  EXPECT_TRUE(fails_with(greeting(as("alice"), "alice", wire::Role::kNode), kDenied, "needs role node"));
  EXPECT_TRUE(fails_with(greeting(as("server", Role::kNode), "gateway", wire::Role::kNode), kDenied, "claims the name"));
  EXPECT_TRUE(fails_with(greeting(as("authority", Role::kIssuer), "caller", wire::Role::kCaller), kDenied, "has role issuer"));
  for (const char* originator : {"issuer authority", "caller", "caller a b", "alice"})
    EXPECT_TRUE(fails_with(forwarder(as("camera", Role::kNode), "camera", originator), kDenied, "ROLE NAME")) << originator;
  const trust::Identity alice{.name = "alice", .role = Role::kCaller};
  wire::Hello hello;
  hello.name = "alice";
  hello.message = "caller bob";
  EXPECT_TRUE(fails_with(principal_of(&alice, hello), kDenied, "needs role node"));
}

TEST_F(Authorisation, OnlyANodeCertificateCanBeShared) {
  const auto greeting = [&](Transport& transport, wire::Role role) {
    return RawCaller(transport, options_[0].listen, wire::ConnectionKind::kData, wire::random_session_id(), "other", role)
        .greeted();
  };
  EXPECT_TRUE(greeting(as("_any-node", Role::kNode), wire::Role::kNode));
  EXPECT_TRUE(fails_with(greeting(as("_any-node"), wire::Role::kCaller), kDenied, "claims the name 'other'"));
  EXPECT_TRUE(fails_with(greeting(as("_any-nodes", Role::kNode), wire::Role::kNode), kDenied, "claims the name 'other'"));
}

TEST_F(Authorisation, ForwardingKeepsTheRoleOfTheOriginator) {
  const auto peer = forwarder(as("camera", Role::kNode), "camera", "observer watcher");
  ASSERT_TRUE(peer) << peer.error().message;
  EXPECT_TRUE((*peer)->status(uncancellable(later()), {hop(2)}));
  EXPECT_TRUE(fails_with((*peer)->missing_segments({}, uncancellable(later())), kDenied, "'watcher' has role observer"));
}

TEST_F(Authorisation, ASecondHopMustProveThePlannedName) {
  RawCaller alice = connect(as("alice"), 0);
  const auto wrong = forward_of({hop(1), {"cloud", hop(2).address}}, wire::GetStatus{});
  EXPECT_TRUE(fails_with(alice.ask<wire::NodeStatus>(1, wrong), ErrorCode::kUnauthenticated, "'cloud'"));

  nodes_[2].reset();
  trust::TestAuthority other;
  transports_[{"server", Role::kNode}] = make_tls_transport(other.credentials("server", Role::kNode), {});
  start(2);
  ClusterClient client(as("alice"), cluster_);
  EXPECT_TRUE(fails_with(deploy(client, plan()), ErrorCode::kUnauthenticated, "'server'"));
}

TEST_F(Authorisation, AStolenSessionIdGivesNothing) {
  const wire::SessionId session = wire::random_session_id();
  RawCaller alice = connect(as("alice"), 1, session);
  const wire::ProgramStage stores{.id = 0, .inputs = {"x"}, .outputs = {"x"}, .keeps_answer = true};
  const auto installed = alice.ask<wire::ProgramInstalled>(1, wire::InstallProgram{.epoch = 1, .stages = {stores}});
  ASSERT_TRUE(installed) << installed.error().message;
  const std::array<std::byte, 4> value{};
  const std::span<const std::byte> payload[] = {value};
  const wire::Run run{.epoch = 1,
                      .stage = 0,
                      .deadline_us = 60'000'000,
                      .tensors = {*wire::wire_tensor(0, DType::kFloat32, std::array<std::int64_t, 1>{1})}};
  ASSERT_TRUE(alice.ask<wire::RunResult>(2, run, payload));
  const std::string segment(100, 'a');
  ASSERT_TRUE(upload(alice, segment, 40));
  const wire::HasSegments has{{sha256(segment)}};

  RawCaller bob = connect(as("bob"), 1, session);
  EXPECT_TRUE(fails_with(bob.ask<wire::RunResult>(1, run, payload), ErrorCode::kNotFound, "not installed"));
  EXPECT_TRUE(fails_with(bob.ask<wire::AnswerPiece>(2, wire::GetAnswer{1, 0}), ErrorCode::kNotFound, "stored result"));
  EXPECT_EQ(bob.ask<wire::Uninstalled>(3, wire::Uninstall{1})->stages, 0U);
  EXPECT_EQ(bob.ask<wire::SegmentsMissing>(4, has)->missing.at(0).have_bytes, 0U);
  RawCaller bob_behind_camera = connect(as("bob"), 0, session);
  EXPECT_TRUE(fails_with(bob_behind_camera.ask<wire::AnswerPiece>(1, forward_of({hop(1)}, wire::GetAnswer{1, 0})),
                         ErrorCode::kNotFound, "stored result"));
  {
    RawCaller control(as("bob"), options_[1].listen, wire::ConnectionKind::kControl, session, "caller");
    ASSERT_TRUE(control.cancel(7));
    ASSERT_TRUE(control.ask<wire::NodeStatus>(8, wire::GetStatus{}));
  }

  EXPECT_TRUE(alice.ask<wire::RunResult>(7, run, payload));
  EXPECT_EQ(alice.ask<wire::SegmentsMissing>(8, has)->missing.at(0).have_bytes, 40U);
  RawCaller alice_behind_camera = connect(as("alice"), 0, session);
  EXPECT_TRUE(alice_behind_camera.ask<wire::AnswerPiece>(1, forward_of({hop(1)}, wire::GetAnswer{1, 0})));
}

TEST_F(Authorisation, AMeasurementBelongsToItsCaller) {
  options_[0].profile_program = "/bin/false";
  restart(0);
  RawCaller alice = connect(as("alice"), 0);
  RawCaller bob = connect(as("bob"), 0);
  ASSERT_TRUE(upload(alice, "model"));
  const wire::MeasureModel question{.files = {{wire::MeasureModel::Kind::kModel, "net.onnx", sha256("model")}}, .time_ms = 100};
  const auto begun = alice.ask<wire::ProfilePiece>(1, question);
  ASSERT_TRUE(begun) << begun.error().message;
  EXPECT_NE(bob.ask<wire::ProfilePiece>(1, question)->number, begun->number);
  EXPECT_TRUE(fails_with(bob.ask<wire::ProfilePiece>(2, wire::GetProfile{begun->number, 0}), ErrorCode::kNotFound, "expired"));
}

TEST_F(Authorisation, ConnectionsCountForTheOriginator) {
  options_[1].quotas.connections = 3;
  restart(1);
  const auto status_through_camera = [&](RawCaller& caller) {
    return caller.ask<wire::NodeStatus>(1, forward_of({hop(1)}, wire::GetStatus{}));
  };
  RawCaller bob = connect(as("bob"), 0);
  {
    // Forwarding takes two.
    RawCaller first = connect(as("alice"), 0);
    ASSERT_TRUE(status_through_camera(first));
    RawCaller direct = connect(as("alice"), 1);
    ASSERT_TRUE(direct.greeted());
    EXPECT_TRUE(fails_with(connect(as("alice"), 1).greeted(), ErrorCode::kOverloaded, "--identity-connections"));
    RawCaller second = connect(as("alice"), 0);
    EXPECT_TRUE(fails_with(status_through_camera(second), ErrorCode::kOverloaded, "--identity-connections"));
    EXPECT_TRUE(status_through_camera(bob));
  }
  EXPECT_TRUE(soon([&] { return connect(as("alice"), 1).greeted().has_value(); }));
}

TEST_F(Authorisation, SegmentsCountForTheirOwnerAlsoAfterARestart) {
  options_[0].quotas.store_bytes = 1000;
  restart(0);
  const std::string first(600, 'a'), second(600, 'b'), third(600, 'c');
  {
    RawCaller alice = connect(as("alice"), 0);
    RawCaller bob = connect(as("bob"), 0);
    ASSERT_TRUE(upload(alice, first));
    ASSERT_TRUE(upload(bob, second));
    ASSERT_TRUE(upload(bob, std::string(300, 'd'), 1));
    EXPECT_TRUE(fails_with(upload(bob, std::string(300, 'e')), ErrorCode::kOverloaded, "--identity-store-bytes"));
  }
  restart(0);
  RawCaller alice = connect(as("alice"), 0);
  EXPECT_TRUE(fails_with(upload(alice, third), ErrorCode::kOverloaded, "--identity-store-bytes"));

  // Both are unused now, and the other identity's is the older one.
  const auto path = [&](const std::string& segment) {
    return options_[0].store_folder + "/" + sha256(segment).hex() + ".segment";
  };
  const auto now = std::filesystem::file_time_type::clock::now();
  std::filesystem::last_write_time(path(first), now - std::chrono::hours(1));
  std::filesystem::last_write_time(path(second), now - std::chrono::hours(2));
  EXPECT_TRUE(upload(alice, third));
  EXPECT_FALSE(std::filesystem::exists(path(first)));
  EXPECT_TRUE(std::filesystem::exists(path(second)));
}

class OwnedStores : public testing::Test {
 protected:
  const TempFolder scratch_ = TempFolder::make("tideline-owners").value();
  const wire::SessionId alice_ = wire::random_session_id(), bob_ = wire::random_session_id();
};

TEST_F(OwnedStores, AnActiveUploadIsNotEndedForAnotherIdentity) {
  const auto store = SegmentStore::open(scratch_.path(), 1000).value();
  const std::array<std::byte, 10> piece{};
  EXPECT_TRUE(fails_with(store->put(alice_, sha256("a"), 876, 0, piece, "alice"), ErrorCode::kOverloaded, "--identity-store"));
  ASSERT_TRUE(store->put(alice_, sha256("a"), 875, 0, piece, "alice"));
  EXPECT_TRUE(fails_with(store->put(bob_, sha256("b"), 200, 0, piece, "bob"), ErrorCode::kOverloaded, "--store-bytes"));
  EXPECT_TRUE(store->put(bob_, sha256("b"), 100, 0, piece, "bob"));
  store->leave(alice_);
  EXPECT_EQ(store->resume_at(bob_, sha256("a"), "bob"), 0U);
  EXPECT_EQ(store->resume_at(wire::random_session_id(), sha256("a"), "alice"), piece.size());
}

TEST_F(OwnedStores, AResultDisplacesOnlyItsOwners) {
  const std::vector<std::byte> zeros(20'000);
  const auto result_of = [&](std::size_t bytes) {
    TensorSet result;
    result.add({"y", DType::kUint8, {static_cast<std::int64_t>(bytes)}}, std::span(zeros).first(bytes), nullptr);
    return result;
  };
  const auto results = KeptAnswers::open(scratch_.path(), 100'000, "node", 10'000).value();
  EXPECT_TRUE(
      fails_with(results->keep(bob_, result_of(20'000), true, "bob"), ErrorCode::kOverloaded, "--identity-results-bytes"));
  ASSERT_TRUE(results->keep(alice_, result_of(6000), true, "alice"));
  for (int i = 0; i < 30; ++i) ASSERT_TRUE(results->keep(bob_, result_of(6000), true, "bob"));
  EXPECT_TRUE(results->find(alice_, 1));
  EXPECT_FALSE(results->find(bob_, 30));
  EXPECT_TRUE(results->find(bob_, 31));
  std::vector<std::string> names;
  for (const auto& entry : std::filesystem::directory_iterator(scratch_.path()))
    if (entry.is_directory()) names.push_back(entry.path().filename());
  EXPECT_THAT(names, testing::UnorderedElementsAre("00000000000000000001", "00000000000000000031"));
}

TEST_F(OwnedStores, TermsOfAnotherIdentityNeitherFenceNorDisplace) {
  const SteadyTime now = std::chrono::steady_clock::now();
  const Sha256 fleet = sha256("fleet");
  {
    FleetTerms terms(scratch_.path(), "node");
    EXPECT_FALSE(terms.claim({.fleet = fleet, .term = 5, .holder = 1}, now, "alice"));
    EXPECT_FALSE(terms.claim({.fleet = fleet, .term = 99, .holder = 2}, now, "bob"));
    EXPECT_FALSE(terms.claim({.fleet = fleet, .term = 5, .holder = 1}, now, "alice"));
    // Term 0 is not saved, which spares the test as many writes to the disk.
    for (std::size_t i = 0; i < FleetTerms::kFleetsMax; ++i)
      (void)terms.claim({.fleet = sha256(std::to_string(i)), .term = 0, .holder = 0}, now, "bob");
    EXPECT_TRUE(terms.claim({.fleet = fleet, .term = 4, .holder = 3}, now, "alice"));
  }
  FleetTerms restarted(scratch_.path(), "node");
  EXPECT_TRUE(restarted.claim({.fleet = fleet, .term = 5, .holder = 3}, now, "alice"));
  EXPECT_FALSE(restarted.claim({.fleet = fleet, .term = 6, .holder = 3}, now, "alice"));
}

}  // namespace
}  // namespace tideline
