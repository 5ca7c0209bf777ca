// Goal: a download stays within the month's allowance, and resumes as soon as it may. Method: made-up times and meter readings.
#include "control/multisite/download_pace.h"

#include <gtest/gtest.h>

namespace tideline::multisite {
namespace {

using namespace std::chrono_literals;

struct FastDownload : testing::Test {
  // One attempt at 200 MB, during which the meter stands still. Returns its megabytes.
  int attempt() {
    int pieces = 0;
    for (; pieces < 200 && allowance.permits(month, now); ++pieces) allowance.note_piece(1'000'000, now += 1ms);
    return pieces;
  }

  fleet::MonthlyUse month{.budget_bytes = 500'000'000, .used_bytes = 5'000'000, .allowed_bytes = 25'000'000};
  DownloadAllowance allowance;
  SteadyTime now{1000s};
};

TEST_F(FastDownload, StopsAtTheAllowanceBeforeTheMeterShowsIt) {
  EXPECT_EQ(attempt(), 20);
  now += 1s;
  EXPECT_EQ(attempt(), 0) << "a retry does not get the same bytes again";
  now += 1min;
  month.used_bytes = 26'000'000;
  month.allowed_bytes = 30'000'000;
  EXPECT_EQ(attempt(), 4);
  now += 1min;
  month.used_bytes = 0;
  EXPECT_EQ(attempt(), 30) << "a new month";
}

TEST_F(FastDownload, WaitsForAHeldLinkAndNotWithoutABudget) {
  month.is_held = true;
  EXPECT_EQ(attempt(), 0);
  month = {};
  EXPECT_EQ(attempt(), 200);
  EXPECT_TRUE(allowance.permits(std::nullopt, now));
}

TEST(FollowRetry, AContactEndsTheLongestWait) {
  const SteadyTime now{1000s};
  FollowRetry retry;
  EXPECT_TRUE(retry.is_due(now));
  for (int failures = 0; failures < 10; ++failures) retry.note_attempt(true, now);
  EXPECT_FALSE(retry.is_due(now + 40s));
  EXPECT_TRUE(retry.is_due(now + 60s));
  retry.note_contact();
  EXPECT_TRUE(retry.is_due(now));
  retry.note_attempt(true, now);
  EXPECT_FALSE(retry.is_due(now + 40s)) << "one attempt for each contact";
}

}  // namespace
}  // namespace tideline::multisite
