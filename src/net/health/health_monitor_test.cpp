#include "net/health/health_monitor.h"

#include <future>

#include <gtest/gtest.h>

namespace tideline {
namespace {

constexpr HealthSchedule kOnlyWhenAsked{.first_retry = std::chrono::hours(1), .longest_retry = std::chrono::hours(1)};

Error node_is_down() { return {ErrorCode::kDisconnected, "down"}; }

TEST(HealthMonitor, RetriesAfterAFailureUntilACheckSucceeds) {
  int checks = 0;
  std::promise<void> is_back;
  HealthMonitor health(
      [&](const CancelToken&) -> Status {
        if (++checks < 3) return node_is_down();
        is_back.set_value();
        return {};
      },
      {.first_retry = std::chrono::milliseconds(1)});
  EXPECT_FALSE(health.failure());
  EXPECT_TRUE(health.report_failure(node_is_down()));
  is_back.get_future().wait();
  ASSERT_TRUE(health.await(SteadyTime::max(), {}));
  EXPECT_FALSE(health.failure());
  EXPECT_EQ(checks, 3);
}

TEST(HealthMonitor, AFailureDuringACheckNeedsAnotherCheck) {
  int checks = 0;
  HealthMonitor health(
      [&](const CancelToken&) {
        if (++checks == 1) health.report_failure(node_is_down());
        return Status();
      },
      kOnlyWhenAsked);
  for (const bool is_down : {true, false}) {
    ASSERT_TRUE(health.check_now());
    ASSERT_TRUE(health.await(SteadyTime::max(), {}));
    EXPECT_EQ(health.failure().has_value(), is_down);
  }
}

TEST(HealthMonitor, ACheckThatHangsHoldsUpNeitherAwaitNorTheEnd) {
  HealthMonitor health([](const CancelToken& stop) { return stop.wait_for(std::chrono::hours(1)) ? node_is_down() : Status(); },
                       kOnlyWhenAsked);
  ASSERT_TRUE(health.check_now());
  EXPECT_FALSE(health.await(std::chrono::steady_clock::now(), {}));
}

}  // namespace
}  // namespace tideline
