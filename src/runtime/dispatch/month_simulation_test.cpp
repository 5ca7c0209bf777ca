// Goal: under the real dispatcher, a site keeps a monthly budget and loses no frame by it, across restarts and clock steps.
#include <algorithm>
#include <chrono>
#include <cmath>
#include <random>
#include <utility>

#include <gtest/gtest.h>

#include "runtime/dispatch/dispatcher.h"
#include "runtime/dispatch/monthly_pace.h"

namespace tideline::dispatch {
namespace {

constexpr std::int64_t kHourMs = 3'600'000, kDayMs = 24 * kHourMs;
constexpr Bytes kFiveGigabytes = 5'000'000'000;
constexpr RouteId kOverUplink = 1, kOnGateway = 2;

constexpr std::int64_t midnight(int year, unsigned month, unsigned day) {
  const std::chrono::sys_days date = std::chrono::year(year) / std::chrono::month(month) / std::chrono::day(day);
  return date.time_since_epoch().count() * kDayMs;
}

TaskId add_camera(Dispatcher& dispatcher, bool has_standby = true) {
  std::vector<RouteOffer> routes{{kOverUplink, {.latency = Millis(100), .link = "up", .link_time = Millis(20)}}};
  if (has_standby)
    routes.push_back({kOnGateway, {.latency = Millis(200), .engine = "gateway", .engine_time = Millis(200), .share = 0}});
  const TaskId task = dispatcher.add_task();
  dispatcher.offer(task, {.guaranteed_hz = 1, .deadline = Millis(1000), .may_drop = true}, routes);
  return task;
}

struct MonthOutcome {
  std::vector<double> carried_by_day = std::vector<double>(31);  // as the carrier counts
  double carried = 0, forecast_at_half = 0;
  int offered = 0, remote = 0, local = 0;
};

// One simulated frame stands for those of a minute. Days differ in their activity, and nights are quiet. Health checks and
// alerts are sent whatever the budget says. A crash every few days loses the last five minutes of the count, and is followed by
// an upload.
MonthOutcome simulate_month(std::uint64_t seed, double demand_in_budgets) {
  constexpr std::int64_t kStepMs = 60'000, kSteps = 31 * kDayMs / kStepMs, kStart = midnight(2027, 1, 1);
  constexpr double kChecksPerStep = 12'000, kAlertBytes = 60'000, kUploadBytes = 36e6;
  std::mt19937_64 random(seed);
  const auto unit = [&] { return std::ldexp(static_cast<double>(random() >> 11U), -53); };
  Dispatcher dispatcher;
  const std::vector<TaskId> cameras{add_camera(dispatcher), add_camera(dispatcher), add_camera(dispatcher)};
  MonthlyPace pace(kFiveGigabytes, 1, {.since_ms = kStart});
  MonthCount stored = pace.count();
  MonthOutcome outcome;
  double activity = 1;
  for (std::int64_t step = 0; step < kSteps; ++step) {
    const std::int64_t elapsed = step * kStepMs;
    if (elapsed % kDayMs == 0) activity = 0.5 + unit();
    const bool has_crashed = unit() < 8.0 / kSteps;
    if (has_crashed) pace = MonthlyPace(kFiveGigabytes, 1, stored);
    double bytes = kChecksPerStep + (unit() < 0.06 ? kAlertBytes : 0) + (has_crashed ? kUploadBytes : 0);
    const double frame_bytes =
        demand_in_budgets * kFiveGigabytes / kSteps / 3 * activity * (elapsed % kDayMs < 12 * kHourMs ? 0.2 : 1.8);
    Millis now(static_cast<double>(elapsed));
    for (const TaskId camera : cameras) {
      ++outcome.offered;
      dispatcher.submit(now, camera, {.arrived = now});
      for (const Action& action : dispatcher.step(now)) {
        const bool is_remote = action.route == kOverUplink;
        ++(is_remote ? outcome.remote : outcome.local);
        bytes += is_remote ? 2 * unit() * frame_bytes : 0;
        now += Millis(is_remote ? 100 : 200);
        dispatcher.end(now, action.attempt, {});
      }
    }
    outcome.carried += bytes;
    outcome.carried_by_day[static_cast<std::size_t>(elapsed / kDayMs)] += bytes;
    pace.add(kStart + elapsed, static_cast<Bytes>(bytes), has_crashed);
    dispatcher.hold("up", pace.holds());
    if (step % 5 == 0) stored = pace.count();
    if (step == kSteps / 2) outcome.forecast_at_half = static_cast<double>(pace.forecast());
  }
  return outcome;
}

TEST(MonthSimulation, ABusySiteEndsWithinFivePercentBelowItsBudget) {
  for (std::uint64_t seed = 0; seed < 8; ++seed) {
    SCOPED_TRACE(seed);
    const MonthOutcome month = simulate_month(seed, std::exp2(static_cast<double>(1 + seed)));
    EXPECT_LE(month.carried, kFiveGigabytes);
    EXPECT_GE(month.carried, 0.95 * kFiveGigabytes);
    EXPECT_NEAR(month.forecast_at_half, month.carried, 0.02 * kFiveGigabytes);
    EXPECT_EQ(month.remote + month.local, month.offered);
    // The server is used until the last day.
    EXPECT_GE(std::ranges::min(month.carried_by_day), 0.5 * kFiveGigabytes / 31);
  }
}

TEST(MonthSimulation, AQuietSiteIsNeverHeld) {
  const MonthOutcome month = simulate_month(1, 0.4);
  EXPECT_EQ(month.remote, month.offered);
  EXPECT_NEAR(month.forecast_at_half, month.carried, 0.15 * month.carried);
}

TEST(HeldLink, WaitingFramesTakeTheStandbyAsTheirOwnRouteAndOthersWaitForTheRelease) {
  Dispatcher dispatcher;
  const TaskId with_standby = add_camera(dispatcher), without = add_camera(dispatcher, false);
  const Millis now(0);
  dispatcher.submit(now, with_standby, {});
  dispatcher.submit(now, without, {});
  dispatcher.hold("up", true);
  const std::vector<Action> held = dispatcher.step(now);
  ASSERT_EQ(held.size(), 1U);
  EXPECT_EQ(held[0].route, kOnGateway);
  EXPECT_FALSE(held[0].is_standby);
  dispatcher.end(now, held[0].attempt, {});
  dispatcher.hold("up", false);
  const std::vector<Action> released = dispatcher.step(now);
  ASSERT_EQ(released.size(), 1U);
  EXPECT_EQ(std::pair(released[0].task, released[0].route), std::pair(without, kOverUplink));
  // Its bytes are in flight anyway.
  dispatcher.hold("up", true);
  EXPECT_TRUE(dispatcher.step(now).empty());
}

TEST(MonthlyPace, AMonthBeginsOnTheBillingDay) {
  MonthlyPace pace(kFiveGigabytes, 15, {.since_ms = midnight(2027, 12, 15), .bytes = kFiveGigabytes});
  pace.add(midnight(2028, 1, 15) - 1, 7);
  EXPECT_TRUE(pace.holds());
  pace.add(midnight(2028, 1, 15), 7);
  EXPECT_FALSE(pace.holds());
  EXPECT_EQ(pace.count(), (MonthCount{.since_ms = midnight(2028, 1, 15), .bytes = 7}));
  EXPECT_EQ(pace.ends_ms(), midnight(2028, 2, 15));
  EXPECT_EQ(MonthlyPace(kFiveGigabytes, 15, {.since_ms = midnight(2028, 2, 14)}).ends_ms(), midnight(2028, 2, 15));
}

TEST(MonthlyPace, AWrongClockNeitherForgetsTheCountNorKeepsItForever) {
  const MonthCount count{.since_ms = midnight(2027, 3, 1), .bytes = kFiveGigabytes / 2};
  MonthlyPace unset(kFiveGigabytes, 1, count);
  unset.add(0, 0);
  EXPECT_EQ(unset.count(), count);
  EXPECT_TRUE(unset.holds());
  unset.add(midnight(2027, 3, 20), 0);
  EXPECT_FALSE(unset.holds());
  MonthlyPace early(kFiveGigabytes, 1, {.since_ms = midnight(2090, 1, 1), .bytes = 5});
  early.add(midnight(2027, 3, 20), 0);
  EXPECT_EQ(early.count().bytes, 5U);
  EXPECT_EQ(early.ends_ms(), midnight(2027, 4, 1));
}

TEST(MonthlyPace, TheForecastShowsSinksThatExceedTheBudget) {
  const std::int64_t start = midnight(2027, 4, 1);
  constexpr Bytes kPerMinute = 2 * kFiveGigabytes / (Bytes{30} * 24 * 60);
  MonthlyPace pace(kFiveGigabytes, 1, {.since_ms = start});
  for (std::int64_t elapsed = 0; elapsed < 3 * kDayMs; elapsed += 60'000) pace.add(start + elapsed, kPerMinute);
  EXPECT_NEAR(static_cast<double>(pace.forecast()), 2.0 * kFiveGigabytes, 0.01 * kFiveGigabytes);
}

}  // namespace
}  // namespace tideline::dispatch
