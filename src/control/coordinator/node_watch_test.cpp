// Goal: a node is called dead when it is, and not when somebody else is; one that starts anew is noticed; several dead ones are
// waited for together. Method: the rule on tables of answers; a node over the loopback transport.
#include "control/coordinator/node_watch.h"

#include <atomic>
#include <optional>
#include <thread>

#include <gtest/gtest.h>

#include "core/platform/no_threads.h"
#include "net/transport/transport.h"
#include "node/daemon/nodes_fixture.h"
#include "planning/fleet/test_site.h"

namespace tideline::fleet {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t kCam1 = 0, kCam2 = 1, kGateway = 3;

TEST(NodesSeen, AGatewayBehindADeadCameraIsNotDead) {
  const NodesSeen seen =
      seen_on({{{kCam1, kCam1}, false}, {{kCam1, kGateway}, false}, {{kCam2, kCam2}, true}, {{kCam2, kGateway}, true}});
  EXPECT_EQ(seen.dead, std::set<std::size_t>{kCam1});
  EXPECT_TRUE(seen.broken.contains({kCam1, kGateway}));
  EXPECT_FALSE(seen.broken.contains({kCam2, kGateway}));
}

TEST(NodesSeen, OfAGatewayWhoseOnlyCameraIsDeadNothingIsKnown) {
  EXPECT_EQ(seen_on({{{kCam1, kCam1}, false}, {{kCam1, kGateway}, false}}).dead, std::set<std::size_t>{kCam1});
}

TEST(NodesSeen, AGatewayThatNoLivingSourceReachesIsDead) {
  const NodesSeen seen =
      seen_on({{{kCam1, kCam1}, true}, {{kCam1, kGateway}, false}, {{kCam2, kCam2}, false}, {{kCam2, kGateway}, false}});
  EXPECT_EQ(seen.dead, (std::set<std::size_t>{kCam2, kGateway}));
  // One broken way is none that is dead.
  EXPECT_TRUE(seen_on({{{kCam1, kCam1}, true}, {{kCam1, kGateway}, false}, {{kCam2, kCam2}, true}, {{kCam2, kGateway}, true}})
                  .dead.empty());
}

// Only who has just asked it can say that a cloud is silent: ways whose gateway does not answer say nothing.
TEST(NodesSeen, ACloudIsDeadWhenNoLivingGatewayReachesIt) {
  constexpr std::size_t kCloud = 5, kOther = 4;
  const auto seen = [&](std::optional<bool> by_one, std::optional<bool> by_other) {
    std::map<WatchedWay, bool> answers{{{kCam1, kCam1}, true}, {{kCam1, kGateway}, by_one.has_value()}, {{kCam1, kOther}, true}};
    if (by_one) answers[{kCam1, kCloud, kGateway}] = *by_one;
    if (by_other) answers[{kCam1, kCloud, kOther}] = *by_other;
    return seen_on(answers);
  };
  EXPECT_EQ(seen(false, false).dead, std::set<std::size_t>{kCloud});
  EXPECT_TRUE(seen(false, true).dead.empty());
  EXPECT_TRUE(seen(false, true).broken.contains({kCam1, kCloud, kGateway}));
  EXPECT_EQ(seen(std::nullopt, true).dead, std::set<std::size_t>{kGateway});
  EXPECT_EQ(seen(std::nullopt, std::nullopt).dead, std::set<std::size_t>{kGateway});
}

TEST(StartTime, OnlyALaterStartIsARestart) {
  const SteadyTime t0{1000s};
  StartTime started;
  EXPECT_FALSE(started.has_restarted(t0, t0 + 100ms, Millis(5'000)));
  // The answer took its time, and so did the next one: it may be the same start.
  EXPECT_FALSE(started.has_restarted(t0 + 1s, t0 + 2s, Millis(5'950)));
  EXPECT_FALSE(started.has_restarted(t0 + 3s, t0 + 3s, Millis(8'000)));
  // Up for longer than when it was asked last, and still not since then.
  EXPECT_TRUE(started.has_restarted(t0 + 60s, t0 + 60s, Millis(20'000)));
  EXPECT_FALSE(started.has_restarted(t0 + 61s, t0 + 61s, Millis(21'000)));
}

TEST(NodeWatch, WaysThatNobodyAnswersOnAreWaitedForTogether) {
  // Nobody listens anywhere in it.
  const auto transport = make_loopback_transport();
  NodeWatch watch(*transport, *parse_cluster(kSite, "site.yaml"));
  for (const std::size_t camera : {kCam1, kCam2}) {
    ASSERT_TRUE(watch.add({.source = camera, .node = camera}));
    ASSERT_TRUE(watch.add({.source = camera, .node = kGateway + camera}));
  }
  watch.settle(deadline_in(60s));
  EXPECT_EQ(watch.seen().dead, (std::set<std::size_t>{kCam1, kCam2}));
  EXPECT_EQ(watch.seen().broken.size(), 4u);
}

TEST(NodeWatch, AnExceptionInTheProbeMarksNoNodeDead) {
  class OutOfMemory final : public Transport {
   public:
    Result<std::unique_ptr<Connection>> connect(const Address& /*address*/, SteadyTime /*deadline*/,
                                                const CancelToken* /*cancel*/) override {
      throw std::bad_alloc();
    }
    Result<std::unique_ptr<Listener>> listen(const Address& /*address*/) override { throw std::bad_alloc(); }
  } transport;
  NodeWatch watch(transport, *parse_cluster(kSite, "site.yaml"));
  ASSERT_TRUE(watch.add({.source = kCam1, .node = kCam1}));
  ASSERT_TRUE(watch.add({.source = kCam1, .node = kGateway}));
  watch.settle(deadline_in(60s));
  ASSERT_TRUE(watch.is_settled());
  EXPECT_EQ(watch.seen(), NodesSeen{});
}

TEST(NodeWatch, ADeadServerDoesNotReturnWhenItsGatewayDiesBetweenTwoProbes) {
  constexpr std::size_t kCloud = 5;
  for (const std::size_t source : {kGateway, kCam1}) {
    int gateway_responses = 100;
    const auto probe = [&](std::size_t node) -> Result<wire::NodeStatus> {
      if (node == kCloud || (node == kGateway && gateway_responses-- <= 0)) return Error{ErrorCode::kDisconnected, "dead"};
      return wire::NodeStatus();
    };
    const auto transport = make_loopback_transport();
    NodeWatch watch(*transport, *parse_cluster(kSite, "site.yaml"), nullptr, probe, true);
    ASSERT_TRUE(watch.add({.source = source, .node = kGateway}));
    ASSERT_TRUE(watch.add({.source = source, .node = kCloud, .gateway = kGateway}));
    watch.probe_all();
    EXPECT_EQ(watch.seen().dead, std::set<std::size_t>{kCloud});
    gateway_responses = 1;
    watch.probe_all();
    EXPECT_EQ(watch.seen().dead, std::set<std::size_t>{kCloud});
    watch.probe_all();
    EXPECT_EQ(watch.seen().dead, std::set<std::size_t>{kGateway});
  }
}

// Refuses the first connections, like a node that comes back after a given number of attempts.
class LateTransport final : public Transport {
 public:
  LateTransport(Transport& inner, int refusals) : inner_(inner), refusals_(refusals) {}
  Result<std::unique_ptr<Connection>> connect(const Address& address, SteadyTime deadline, const CancelToken* cancel) override {
    if (refusals_-- > 0) return Error{ErrorCode::kDisconnected, "not back yet"};
    return inner_.connect(address, deadline, cancel);
  }
  Result<std::unique_ptr<Listener>> listen(const Address& address) override { return inner_.listen(address); }

 private:
  Transport& inner_;
  std::atomic<int> refusals_;
};

// As on a busy host or a long link: every connection but the first takes longer to open than a first probe waits.
class SlowHandshakes final : public Transport {
 public:
  explicit SlowHandshakes(Transport& inner) : inner_(inner) {}
  Result<std::unique_ptr<Connection>> connect(const Address& address, SteadyTime deadline, const CancelToken* cancel) override {
    const SteadyTime opens_at = deadline_in(has_connected_.exchange(true) ? 1600ms : 0ms);
    std::this_thread::sleep_until(std::min(opens_at, deadline));
    if (deadline < opens_at) return Error{ErrorCode::kDeadlineExceeded, "the handshake has timed out"};
    return inner_.connect(address, deadline, cancel);
  }
  Result<std::unique_ptr<Listener>> listen(const Address& address) override { return inner_.listen(address); }

 private:
  Transport& inner_;
  std::atomic<bool> has_connected_ = false;
};

using NodeWatchOnNodes = NodesTest;

TEST_F(NodeWatchOnNodes, ANodeWithSlowHandshakesComesUp) {
  SlowHandshakes transport(*transport_);
  NodeWatch watch(transport, cluster_, nullptr, {}, true);
  ASSERT_TRUE(watch.add({.source = 0, .node = 0}));
  watch.probe_all();
  ASSERT_TRUE(watch.seen().dead.contains(0));
  watch.probe_all();
  EXPECT_EQ(watch.seen(), NodesSeen{});
}

TEST_F(NodeWatchOnNodes, ANodeIsBlamedForItsOwnSilenceButNotForASourceThatComesBack) {
  const WatchedWay way{.source = 0, .node = 2, .gateway = 1};
  const auto first_seen = [&](int refusals) {
    LateTransport transport(*transport_, refusals);
    NodeWatch watch(transport, cluster_);
    EXPECT_TRUE(watch.add(way));
    watch.settle(deadline_in(60s));
    EXPECT_TRUE(watch.is_settled());
    return watch.seen();
  };
  // The source comes back at each step of the first probe.
  for (int refusals = 0; refusals <= 6; ++refusals) EXPECT_EQ(first_seen(refusals), NodesSeen{}) << refusals;
  nodes_[2].reset();
  EXPECT_EQ(first_seen(0).dead, std::set<std::size_t>{2});
}

TEST_F(NodeWatchOnNodes, AnIdleSourceConfirmsTheTermOnlyWhenNeededAndReportsATakeover) {
  std::atomic<LeaseState> lease = LeaseState::kHeld;
  const auto term_of = [&](std::uint64_t number) {
    return std::make_shared<FleetTerm>("owner",
                                       Leadership{.term = number, .holder = number, .lease = [&] { return lease.load(); }});
  };
  const auto first = term_of(1);
  NodeWatch watch(*transport_, cluster_, first);
  ASSERT_TRUE(watch.add({}));
  watch.settle(deadline_in(60s));
  const auto is_quiet = [&] { return !watch.status(0, std::chrono::steady_clock::now() - 600ms); };
  ASSERT_TRUE(soon(is_quiet));
  lease = LeaseState::kUnconfirmed;
  EXPECT_TRUE(soon([&] { return !is_quiet() && first->may_publish(); }));
  lease = LeaseState::kHeld;
  ASSERT_TRUE(soon(is_quiet));
  NodeWatch successor(*transport_, cluster_, term_of(2));
  ASSERT_TRUE(successor.add({}));
  EXPECT_TRUE(soon([&] { return first->superseded().has_value(); }));
}

TEST_F(NodeWatchOnNodes, ASilentNodeHasNoRecentStatus) {
  Result<wire::NodeStatus> response = wire::NodeStatus();
  NodeWatch watch(
      *transport_, cluster_, nullptr, [&](std::size_t) { return response; }, true);
  ASSERT_TRUE(watch.add({}));
  const SteadyTime began = std::chrono::steady_clock::now();
  watch.probe_all();
  const SteadyTime silent_since = std::chrono::steady_clock::now() + 1ns;
  response = Error{ErrorCode::kDeadlineExceeded, "no response"};
  watch.probe_all();
  EXPECT_TRUE(watch.status(0, began));
  EXPECT_FALSE(watch.status(0, silent_since));
}

TEST_F(NodeWatchOnNodes, AProbeThatTimesOutDoesNotCountWhileResultsComeTheSameWay) {
  const auto results = std::make_shared<ResultTimes>();
  const auto seen_with = [&](const std::vector<StageReport>& stages, ErrorCode failure) {
    const auto probe = [&](std::size_t node) -> Result<wire::NodeStatus> {
      results->note(stages);
      if (node == 2) return Error{failure, "no response"};
      return wire::NodeStatus();
    };
    NodeWatch watch(*transport_, cluster_, nullptr, probe, true, results);
    EXPECT_TRUE(watch.add({.source = 0, .node = 2, .gateway = 1}));
    watch.probe_all();
    return watch.seen().dead;
  };
  const std::set<std::size_t> server{2};
  EXPECT_EQ(seen_with({{.node = "camera"}, {.node = "server"}}, ErrorCode::kDeadlineExceeded), server);
  const std::vector<StageReport> route{{.node = "camera"}, {.node = "gateway"}, {.node = "server"}};
  EXPECT_TRUE(seen_with(route, ErrorCode::kDeadlineExceeded).empty());
  EXPECT_EQ(seen_with(route, ErrorCode::kDisconnected), server);
}

TEST_F(NodeWatchOnNodes, ALongPollThatLosesItsConnectionCountsDespiteRecentResults) {
  const auto results = std::make_shared<ResultTimes>();
  int probes = 0;
  const auto probe = [&](std::size_t) -> Result<wire::NodeStatus> {
    if (++probes == 1) return wire::NodeStatus();
    if (probes == 2) std::this_thread::sleep_for(std::chrono::milliseconds(1600));
    results->note({{.node = "camera"}, {.node = "gateway"}});
    return Error{ErrorCode::kDisconnected, "no heartbeat"};
  };
  NodeWatch watch(*transport_, cluster_, nullptr, probe, true, results);
  const WatchedWay way{.source = 0, .node = 1};
  ASSERT_TRUE(watch.add(way));
  watch.probe_all();
  EXPECT_FALSE(watch.seen().broken.contains(way));
  watch.probe_all();
  EXPECT_TRUE(watch.seen().broken.contains(way));
}

TEST(NoThreads, NobodyIsWatched) {
  const auto transport = make_loopback_transport();
  NodeWatch watch(*transport, *parse_cluster(kSite, "site.yaml"));
  {
    const NoThreads none;
    const Status added = watch.add({.source = 0, .node = 0});
    ASSERT_FALSE(added);
    EXPECT_EQ(added.error().code, ErrorCode::kOverloaded);
  }
  EXPECT_TRUE(watch.add({.source = 0, .node = 0})) << "once there are threads again";
}

}  // namespace
}  // namespace tideline::fleet
