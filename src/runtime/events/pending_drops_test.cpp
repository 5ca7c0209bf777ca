#include "runtime/events/pending_drops.h"

#include <gtest/gtest.h>

#include "runtime/events/hosted_budget.h"

namespace tideline {
namespace {

std::vector<std::byte> with_drops(std::uint64_t frames, std::vector<std::byte> counts = {}) {
  append_pending_drops(frames, counts);
  return counts;
}

TEST(PendingDrops, EachFrameCountsOnce) {
  PendingDrops drops;
  EXPECT_EQ(drops.take_counts(with_drops(3)), 3U);
  EXPECT_EQ(drops.take_counts(with_drops(3)), 0U);
  EXPECT_EQ(drops.take_counts(with_drops(7)), 4U);
  // The node is storing the result that has them.
  EXPECT_EQ(drops.take_counts(with_drops(1)), 0U);
  EXPECT_EQ(drops.take_result(9), 2U);
  EXPECT_EQ(drops.take_counts(with_drops(1)), 1U);
  // The node has restarted.
  EXPECT_EQ(drops.take_result(0), 0U);
  EXPECT_EQ(drops.take_result(5), 5U);
}

TEST(PendingDrops, TheOtherCountsStayReadable) {
  EXPECT_TRUE(with_drops(0).empty());
  const std::vector<std::byte> both = with_drops(2, write_check_report({.fit = 8}));
  EXPECT_EQ(read_check_report(both).value_or(CheckReport()).fit, 8);
  EXPECT_EQ(PendingDrops().take_counts(both), 2U);
}

}  // namespace
}  // namespace tideline
