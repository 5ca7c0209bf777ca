#include "planning/cost/node_speeds.h"

#include <gtest/gtest.h>

#include "planning/cost/cost.h"
#include "planning/profile/core_speeds.h"

namespace tideline {
namespace {

// 10 ms of decoding and 100 ms of the network, on four hardware threads of two cores.
Profile threaded_profile() {
  Profile profile{.blocks = {{.name = "decode", .time = Millis(10)}, {.name = "conv", .time = Millis(100)}},
                  .cuts = std::vector<CutProfile>(3, {.bytes = 1})};
  profile.speeds = {.cores = 4, .lone = 0.5, .busy = 1.5};
  return profile;
}

Node default_node(int workers) { return {.name = "box", .workers = workers, .omits_threads = true}; }

TEST(NodeSpeeds, ALoneRequestShortensOnlyTheNetworkAndKeepsTheFullNodesPeriod) {
  const Cluster cluster{.nodes = {default_node(4)}};
  const Profile lone = for_lone_request(with_speeds_of(cluster.nodes[0], threaded_profile(), false));
  Plan plan;
  plan.route = {"box"};
  plan.segments = {{.node = "box", .last_block = 1}};
  const auto estimated = estimate({.cluster = &cluster, .profiles = {&lone}}, plan);
  ASSERT_TRUE(estimated) << estimated.error().message;
  EXPECT_DOUBLE_EQ(estimated->latency.count(), 60);
  EXPECT_DOUBLE_EQ(estimated->bill.period_ms(), 160.0 / 4);
}

TEST(NodeSpeeds, AFullNodesProfileStillKnowsTheLoneRequest) {
  const Profile full = under_full_load(threaded_profile());
  EXPECT_DOUBLE_EQ(full.blocks[1].time.count(), 150);
  EXPECT_DOUBLE_EQ(for_lone_request(full).blocks[1].time.count(), 50);
  EXPECT_EQ(under_full_load(full), full);
}

TEST(NodeSpeeds, FixedThreadsAndEmulatedSpeedsHaveNone) {
  for (const Node& node : {default_node(1), Node{.workers = 4}, Node{.slowdown = 2, .workers = 4, .omits_threads = true},
                           Node{.workers = 4, .omits_threads = true, .chooses_threads = false}})
    EXPECT_FALSE(with_speeds_of(node, threaded_profile(), true).speeds);
}

TEST(NodeSpeeds, MoreCoresNeverSlowARequestAndOnlyPlansExtrapolate) {
  double previous = 1;
  for (int workers = 2; workers <= 64; ++workers) {
    const double lone = with_speeds_of(default_node(workers), threaded_profile(), true).speeds->lone;
    EXPECT_LT(lone, std::exchange(previous, lone));
    EXPECT_GT(lone, 1.0 / 3);
    EXPECT_GE(with_speeds_of(default_node(workers), threaded_profile(), false).speeds->lone, 0.5);
  }
}

TEST(NodeSpeeds, APassingLoadLowersNothingForGood) {
  const CoreSpeeds quiet{4, 0.3, 1}, loaded{4, 2, 2, true};
  EXPECT_EQ(updated(quiet, loaded), quiet);
  EXPECT_EQ(updated(loaded, quiet), quiet);
  EXPECT_EQ(updated(loaded, loaded), loaded);
}

}  // namespace
}  // namespace tideline
