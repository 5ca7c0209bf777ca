#include "planning/profile/network_blocks.h"

#include <gtest/gtest.h>

namespace tideline {
namespace {

TEST(NetworkBlocks, LeaveOutMeansAndTheAnchorsOfADetector) {
  Profile profile;
  for (const Bytes bytes : {12, 1'800, 3'000'000, 0, 600'000, 64, 16'800, 16'800, 8'400, 0})
    profile.blocks.push_back({.name = "block", .parameter_bytes = bytes});
  EXPECT_EQ(network_blocks(profile).first, 1U);
  EXPECT_EQ(network_blocks(profile).last, 4U);

  // For a large input the anchors are large too, but still take little time.
  profile.blocks[7].parameter_bytes = 300'000;
  profile.blocks[7].time = Millis(1);
  profile.blocks[2].time = profile.blocks[4].time = Millis(50);
  EXPECT_EQ(network_blocks(profile).last, 4U);
}

TEST(NetworkBlocks, EndBeforeAHeadThatIsTooSmallToOffload) {
  Profile profile;
  for (const Bytes bytes : {1'800, 3'000'000, 600'000, 20'000})
    profile.blocks.push_back({.name = "block", .parameter_bytes = bytes});
  for (BlockProfile& block : profile.blocks) block.time = Millis(10);
  profile.blocks[3].time = Millis(0.01);
  EXPECT_EQ(network_blocks(profile).last, 2U);

  profile.blocks[3] = profile.blocks[2];
  EXPECT_EQ(network_blocks(profile).last, 3U);
}

}  // namespace
}  // namespace tideline
