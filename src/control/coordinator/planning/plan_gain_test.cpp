#include "control/coordinator/planning/plan_gain.h"

#include <vector>

#include <gtest/gtest.h>

namespace tideline::fleet {
namespace {

bool plan_gains(const std::vector<RateChange>& changes) { return gives_more_results(changes); }

TEST(PlanGain, APlanMustGuaranteeMoreThanTheQueueAchieves) {
  EXPECT_FALSE(plan_gains({{0, 0.55, 0.4}, {0, 0.5, 0.4}}));
  EXPECT_FALSE(plan_gains({{0, 0.5, 0.52}, {0, 0.5, 0.52}}));
  EXPECT_TRUE(plan_gains({{0, 0.02, 0.4}, {0, 0, 0.4}}));
  EXPECT_TRUE(plan_gains({{0, 0.99, 1}}));
}

TEST(PlanGain, OnlyAHigherPriorityMayGainAtAnotherTasksCost) {
  EXPECT_FALSE(plan_gains({{0, 0.5, 1}, {0, 0.5, 1}, {0, 0.5, 0}}));
  EXPECT_TRUE(plan_gains({{1, 0.5, 1}, {0, 0.5, 0}, {0, 0.5, 0}}));
  EXPECT_FALSE(plan_gains({{1, 1, 0.8}, {0, 0.1, 1}}));
}

TEST(PlanGain, ASmallGainOfAHigherPriorityDoesNotJustifyALargerLoss) {
  EXPECT_FALSE(plan_gains({{1, 0.9, 1}, {0, 0.7, 0.4}, {0, 0.7, 0.4}}));
  EXPECT_TRUE(plan_gains({{1, 0.8, 1}, {0, 0.7, 0.7}}));
}

TEST(PlanGain, SitesGrowOnlyInProportionToTheirReservations) {
  EXPECT_TRUE(is_fair_share(1, 0.6, 0.6));
  EXPECT_TRUE(is_fair_share(0.5, 0.3, 0.6));
  EXPECT_FALSE(is_fair_share(0.6, 0.3, 0.6));
}

}  // namespace
}  // namespace tideline::fleet
