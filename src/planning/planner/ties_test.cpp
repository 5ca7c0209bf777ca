// Goal: plans that differ by less than the hosts do are ties, and others are not. Method: a site whose values are worked out by
// hand; profiles whose runs differ by known shares.
#include "planning/planner/ties.h"

#include <gtest/gtest.h>

namespace tideline {
namespace {

// Everything on a server in 200 ms and 35 ms of links, or on a camera in 233 ms.
class Ties : public testing::Test {
 protected:
  Ties() {
    for (Profile* profile : {&camera_, &server_}) {
      *profile = {.model_name = "toy", .chain_sha256 = sha256("c"), .host = "h", .whole = Millis(100)};
      profile->blocks.push_back({.name = "b", .time = Millis(100)});
      profile->cuts = std::vector<CutProfile>(2, {.bytes = 0});
    }
    cluster_.nodes = {{.name = "camera", .slowdown = 2.33}, {.name = "server", .slowdown = 2}};
    cluster_.links = {{.from = NodeId{0}, .to = NodeId{1}, .bytes_per_s = 1e6, .back_bytes_per_s = 1e6, .rtt = Millis(35)}};
  }

  // Whether everything on the server ties with the answer, everything on the camera.
  bool is_tie(Objective objective = Objective::kLatency) {
    const PlanRequest request{.cost = {.cluster = &cluster_, .profiles = {&camera_, &server_}},
                              .question = {.objective = objective}};
    const auto chosen = run_planner(request, "auto");
    EXPECT_TRUE(chosen) << chosen.error().message;
    auto list = candidates(request);
    EXPECT_TRUE(list) << list.error().message;
    if (!chosen || !list) return false;
    EXPECT_EQ(chosen->plan.segments[0].node, "camera");
    const Status marked = mark_ties(request, *chosen, *list);
    EXPECT_TRUE(marked) << marked.error().message;
    EXPECT_TRUE((*list)[0].is_tie);
    return (*list)[1].is_tie;
  }

  Cluster cluster_;
  Profile camera_;
  Profile server_;
};

TEST_F(Ties, WithinTheMeasuredError) {
  // 233 and 235 ms. The error of the difference is sqrt((233 r)^2 + (200 r)^2) = 307 r: 2 ms at r = 0.65 %.
  EXPECT_FALSE(is_tie());
  camera_.whole_spread = server_.whole_spread = Millis(0.6);
  EXPECT_FALSE(is_tie());
  camera_.whole_spread = server_.whole_spread = Millis(0.7);
  EXPECT_TRUE(is_tie());
  // 20 ms more are more than any of that.
  cluster_.links[0].rtt = Millis(55);
  EXPECT_FALSE(is_tie());
  // Times that nobody measured are off by what was to be expected of them.
  server_.prediction = Prediction{.by = "kernels", .expected_error = 0.15};
  EXPECT_TRUE(is_tie());
}

TEST_F(Ties, WhatBothDoOnTheSameNodeIsNoDifference) {
  // Two blocks of 20 and 200 ms on the server, which alone can hold the second: 251 ms with the first on the camera, 255 without.
  // Runs differ by 2.5 %: 5 ms of the second block, but both plans have that.
  for (Profile* profile : {&camera_, &server_}) {
    profile->blocks[0].time = Millis(10);
    profile->blocks.push_back({.name = "large", .time = Millis(100), .parameter_bytes = 1'000'000});
    profile->cuts.push_back({.bytes = 0});
    profile->whole = Millis(110);
    profile->whole_spread = Millis(2.75);
  }
  cluster_.nodes[0].memory_bytes = 1000;
  cluster_.nodes[0].slowdown = 1.6;
  const PlanRequest request{.cost = {.cluster = &cluster_, .profiles = {&camera_, &server_}}};
  const auto chosen = run_planner(request, "auto");
  ASSERT_TRUE(chosen) << chosen.error().message;
  ASSERT_EQ(chosen->plan.segments.size(), 2u);
  auto list = candidates(request);
  ASSERT_TRUE(list);
  ASSERT_TRUE(mark_ties(request, *chosen, *list));
  EXPECT_FALSE((*list)[0].is_tie);  // does not fit
  EXPECT_FALSE((*list)[1].is_tie);
}

}  // namespace
}  // namespace tideline
