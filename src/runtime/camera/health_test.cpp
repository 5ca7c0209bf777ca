// Goal: when a source counts as away, how long a camera may take, and which time its frames get. Method: made-up clocks.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/endpoints/source_health.h"
#include "core/endpoints/timeouts.h"
#include "core/platform/wall_time.h"
#include "runtime/camera/frame_rules.h"
#include "runtime/camera/login_retry.h"

namespace tideline::camera {
namespace {

using namespace std::chrono_literals;

TEST(SourceHealth, OnlyUsableFramesCount) {
  const SteadyTime start(100h);
  SourceHealth health(10s, "silent", start);
  EXPECT_FALSE(health.outage(start + 10s));
  EXPECT_EQ(health.outage(start + 11s)->why, "silent");
  health.delivered(start + 12s);
  health.rejected("damaged");
  EXPECT_FALSE(health.outage(start + 22s)) << "a bad frame is no outage";
  EXPECT_EQ(health.outage(start + 23s)->why, "damaged");
  health.delivered(start + 24s);
  EXPECT_EQ(health.outage(start + 35s)->why, "silent") << "the old reason is gone";
}

TEST(SourceHealth, AFailureCountsAtOnceAndDatesFromTheLastFrame) {
  const SteadyTime start(100h);
  SourceHealth health(10s, "silent", start);
  health.delivered(start);
  const std::int64_t delivered_by = wall_ms();
  while (wall_ms() == delivered_by) {
  }
  health.failed("refused");
  EXPECT_EQ(health.outage(start)->why, "refused");
  EXPECT_LE(health.outage(start)->since_ms, delivered_by);
  health.delivered(start + 1s);
  EXPECT_FALSE(health.outage(start + 1s));
}

TEST(SourceHealth, ALowRateIsNoOutage) {
  EXPECT_EQ(frame_gap_max(10s, 0), 10s);
  EXPECT_EQ(frame_gap_max(10s, 0.25), 18s);
  EXPECT_GT(frame_gap_max(10s, 1e-300), 24h);
}

TEST(StartTimeout, GrowsWithFailuresAndFollowsTheCamera) {
  StartTimeout timeout(10s);
  for (const auto expected : {10s, 20s, 40s, 60s, 60s}) {
    EXPECT_EQ(timeout.get(), expected);
    timeout.expired();
  }
  timeout.started_after(12s);
  EXPECT_EQ(timeout.get(), 24s);
  timeout.started_after(1s);
  EXPECT_EQ(timeout.get(), 10s);
}

TEST(Timeout, IsADurationWithinLimits) {
  EXPECT_EQ(*parse_timeout("1.5min"), 90s);
  EXPECT_EQ(*parse_timeout("30"), 30s);
  for (const char* text : {"", "0", "0s", "-1s", "99ms", "25h", "soon"}) EXPECT_FALSE(parse_timeout(text)) << text;
}

constexpr std::int64_t kSomeDayMs = 1'798'083'708'000;

TEST(CaptureClock, UsesTheCamerasClockOnlyWhileItIsRight) {
  CaptureClock clock;
  EXPECT_EQ(clock.taken_ms(0, kSomeDayMs), kSomeDayMs) << "no report yet";
  clock.report(1, kSomeDayMs + 700);
  EXPECT_EQ(clock.taken_ms(1, kSomeDayMs + 1000), kSomeDayMs + 700);
  clock.report(2, kSomeDayMs - 3'600'000);
  EXPECT_EQ(clock.taken_ms(2, kSomeDayMs + 2000), kSomeDayMs + 2000) << "set back";
  clock.report(3, kSomeDayMs + 3'600'000);
  EXPECT_EQ(clock.taken_ms(3, kSomeDayMs + 3000), kSomeDayMs + 3000) << "set forward";
  clock.report(4, kSomeDayMs + 3900);
  EXPECT_EQ(clock.taken_ms(4, kSomeDayMs + 4000), kSomeDayMs + 3900) << "right again";
}

TEST(CaptureClock, StaysNearOursAndNeverGoesBack) {
  CaptureClock clock;
  std::int64_t last = 0;
  for (std::int64_t frame = 0; frame < 1000; ++frame) {
    const double seconds = 0.1 * static_cast<double>(frame);
    const std::int64_t now = kSomeDayMs + 100 * frame;
    // It runs slow, and is corrected in part every 30 seconds.
    if (frame % 10 == 0) clock.report(seconds, now - 1000 - 15 * (frame % 300));
    const std::int64_t taken = clock.taken_ms(seconds, now);
    ASSERT_GT(taken, std::max(last, now - 2000)) << frame;
    ASSERT_LE(taken, now);
    last = taken;
  }
}

TEST(LoginRetry, ARefusedLoginIsTriedTwiceAndThenRarelyOrOnRequest) {
  LoginRetry login;
  std::vector<int> attempts;
  for (int second = 0; second < 3600; ++second) {
    const SteadyTime now{std::chrono::seconds(second)};
    if (second == 2500 || second == 2501 || second == 2502) login.request();
    if (second == 3000) login.accepted();
    if (!login.is_due(now)) continue;
    attempts.push_back(second);
    login.refused(now);
  }
  EXPECT_EQ(attempts, (std::vector{0, 10, 2110, 2500, 2510, 3000, 3010, 3070, 3370}));
}

}  // namespace
}  // namespace tideline::camera
