// Goal: what a gate costs and saves, by numbers worked out by hand.
#include "planning/profile/gates.h"

#include <gtest/gtest.h>

namespace tideline {
namespace {

// Four blocks of 1, 2, 4 and 8 ms. `early` has a head of 16 ms behind block 1; `own` is what block 2 makes. To end a segment
// takes 0.5 ms, to begin one 0.25 ms.
Profile profile_with_exits() {
  Profile profile{.segment_overhead = Millis{0.25}};
  for (const double ms : {1.0, 2.0, 4.0, 8.0}) profile.blocks.push_back({.time = Millis{ms}, .parameter_bytes = 10});
  for (const Bytes bytes : {100, 90, 80, 70, 5}) profile.cuts.push_back({.bytes = bytes, .end = Millis{0.5}});
  profile.exits.push_back({.output = "own", .after = 3, .cuts = {{.bytes = 7}}});
  profile.exits.push_back({.output = "early",
                           .after = 2,
                           .blocks = {{.time = Millis{16}, .parameter_bytes = 3}},
                           .cuts = {{.bytes = 80}, {.bytes = 6}}});
  return profile;
}

TEST(Gates, AddHeadsToTheRequestsThatGoOn) {
  Profile profile = profile_with_exits();
  const Millis without = segment_time(profile, 0, 3);
  EXPECT_EQ(without, Millis{15.75});
  ASSERT_TRUE(add_gate(profile, {.exit = "own", .share = 0.25}));
  ASSERT_TRUE(add_gate(profile, {.exit = "early", .share = 0.5}));
  // What block 2 makes is made once more ahead of it, so both are asked behind block 1.
  ASSERT_EQ(profile.gates.size(), 2u);
  EXPECT_EQ(profile.gates[0].after, 2u);
  EXPECT_EQ(profile.gates[1].after, 2u);
  EXPECT_EQ(profile.gates[0].head, Millis{4.25});
  EXPECT_EQ(profile.gates[1].head, Millis{16.25});
  EXPECT_EQ(profile.gates[1].answer_bytes, 6u);
  EXPECT_EQ(segment_time(profile, 0, 3), without + Millis{4.25 + 16.25 + 0.5 + 0.25});
  EXPECT_EQ(segment_time(profile, 0, 1), Millis{3.75 + 4.25 + 16.25});
  EXPECT_EQ(segment_time(profile, 2, 3), Millis{12.75});
  EXPECT_EQ(time_to_leave(profile, 0, 0), Millis{3.75 + 4.25});
  EXPECT_EQ(time_to_leave(profile, 1, 1), Millis{2.75 + 4.25 + 16.25});
  EXPECT_EQ(segment_memory_bytes(profile, 0, 1), 20u + 10u + 3u);
}

TEST(Gates, CountWhoIsLeft) {
  Profile profile = profile_with_exits();
  ASSERT_TRUE(add_gate(profile, {.exit = "early", .share = 0.5}));
  ASSERT_TRUE(add_gate(profile, {.exit = "own", .share = 0.25}));
  const std::vector<Underway> underway = underway_of(profile);
  ASSERT_EQ(underway.size(), 5u);
  EXPECT_EQ(underway[1].share, 1);
  EXPECT_EQ(underway[1].leavers, 0.75);
  EXPECT_EQ(underway[1].leaver_bytes, 0.5 * 6 + 0.25 * 7);
  EXPECT_EQ(underway[2].share, 0.25);
  EXPECT_EQ(underway[2].leavers, 0);
  EXPECT_EQ(share_running(profile, 1), 1);
  EXPECT_EQ(share_running(profile, 2), 0.25);
  EXPECT_EQ(share_asking(profile, 1), 0.5);
}

TEST(Gates, AreThoseBeforeAnExit) {
  Profile profile = profile_with_exits();
  ASSERT_TRUE(add_gate(profile, {.exit = "own", .share = 0.25}));
  ASSERT_TRUE(add_gate(profile, {.exit = "early", .share = 0.5}));
  const auto there = at_exit(profile, "own");
  ASSERT_TRUE(there);
  ASSERT_EQ(there->gates.size(), 1u);
  EXPECT_EQ(there->gates[0].exit, "early");
  EXPECT_FALSE(add_gate(profile, {.exit = "late", .share = 0.5}));
}

}  // namespace
}  // namespace tideline
