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
}

}  // namespace
}  // namespace tideline
