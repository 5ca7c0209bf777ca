// Goal: a task whose requests are not answered is said to fail, one that has only stumbled is not, and what is recent is
// forgotten in time. Method: moments that the test names.
#include "control/coordinator/task_tally.h"

#include <gtest/gtest.h>

namespace tideline::fleet {
namespace {

using namespace std::chrono_literals;

constexpr Millis kDeadline{1'000};

TEST(TaskTally, ItFailsWhenNothingIsAnsweredForSomeDeadlines) {
  TaskTally tally(TaskCounters{});
  const SteadyTime now = std::chrono::steady_clock::now();
  EXPECT_FALSE(tally.failing(kDeadline, now + 1h)) << "no request is no failure";
  tally.failed(Error{ErrorCode::kDisconnected, "nobody there"});
  EXPECT_FALSE(tally.failing(kDeadline, now + 1s));
  EXPECT_EQ(tally.failing(kDeadline, now + 10s), "nobody there");
  tally.answered(Millis(5'000), kDeadline);
  EXPECT_FALSE(tally.failing(kDeadline, now + 10s)) << "late answers are answers";
  tally.failed(Error{ErrorCode::kDisconnected, "nobody there"});
  tally.begins();
  EXPECT_FALSE(tally.failing(kDeadline, now + 10s)) << "it runs elsewhere now";
}

TEST(TaskTally, KeepsTheFirstFailureAndCountsWrongResults) {
  TaskTally tally(TaskCounters{});
  EXPECT_FALSE(tally.first_failure());
  tally.answered(Millis(1), kDeadline);
  tally.answered(Millis(1), kDeadline, false);
  tally.failed(Error{ErrorCode::kDisconnected, "first"});
  tally.failed(Error{ErrorCode::kOverloaded, "second"});
  EXPECT_EQ(tally.wrong(), 1U);
  EXPECT_EQ(tally.first_failure().value_or(Error{}).message, "first");
  EXPECT_EQ(tally.last_failure(), "second");
  EXPECT_EQ(tally.counters().requests, 4U);
  EXPECT_EQ(tally.counters().late, 2U) << "a failed request is late";
}

TEST(TaskTally, WhatIsRecentIsForgottenInTime) {
  TaskTally tally(TaskCounters{.requests = 1000, .late = 1000, .dropped = 0, .failed = 0, .latencies = {}});
  for (int n = 0; n < 200; ++n) tally.answered(Millis(1), kDeadline);
  tally.answered(Millis(2'000), kDeadline);
  tally.dropped(1);
  const SteadyTime now = std::chrono::steady_clock::now();
  EXPECT_EQ(tally.recent(now).requests, 202u);
  EXPECT_EQ(tally.recent(now).late, 1u);
  EXPECT_EQ(tally.recent(now).dropped, 1u);
  EXPECT_TRUE(tally.recent(now).on_time());
  EXPECT_EQ(tally.counters().requests, 1202u);
  EXPECT_EQ(tally.recent(now + TaskTally::kRecent + 1min).requests, 0u);
  EXPECT_FALSE(tally.recent(now + TaskTally::kRecent + 1min).on_time());
}

}  // namespace
}  // namespace tideline::fleet
