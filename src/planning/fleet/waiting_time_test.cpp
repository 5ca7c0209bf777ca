// Tests: the waiting time at one resource against closed formulas and cases worked by hand.
#include "planning/fleet/waiting_time.h"

#include <cmath>

#include <gtest/gtest.h>

namespace tideline::fleet {
namespace {

double late_part(const Queue& queue, const Flow& own, double slack_s) { return 1 - wait_cdf(queue, own, slack_s).back(); }

TEST(WaitingTime, PoissonArrivalsFollowErlangsFormulaForMD1) {
  const Flow flow{.service_s = 0.01, .rate_hz = 5, .deadline_s = 1};
  for (const auto& [sources, services] : {std::pair(6, 2.5), std::pair(10, 3.2), std::pair(14, 6.5)}) {
    Queue queue{.periodic = false};
    queue.add(flow, sources);
    double within = 0;
    for (int k = 0; k <= services; ++k)
      within += std::pow(queue.load * (k - services), k) / std::tgamma(k + 1) * std::exp(queue.load * (services - k));
    const double exact = 1 - (1 - queue.load) * within;
    EXPECT_NEAR(late_part(queue, flow, services * flow.service_s) / exact, 1, 0.1) << sources;
  }
}

// Roberts and Virtamo's formula for N periodic sources with random phases, with times in service times.
TEST(WaitingTime, PeriodicArrivalsFollowTheFormulaForNDD1) {
  constexpr double kPeriod = 50, kSlack = 2.9;
  const Flow flow{.service_s = 0.01, .rate_hz = 2, .deadline_s = 1};
  for (const int others : {15, 25, 40}) {
    Queue queue;
    queue.add(flow, others + 1);
    double exact = 0;
    for (int n = 3; n <= others; ++n) {
      const double part = (n - kSlack) / kPeriod;
      exact += std::tgamma(others + 1) / std::tgamma(n + 1) / std::tgamma(others - n + 1) * std::pow(part, n) *
               std::pow(1 - part, others - n) * (kPeriod - others + kSlack) / (kPeriod - n + kSlack);
    }
    EXPECT_NEAR(late_part(queue, flow, kSlack * flow.service_s) / exact, 1, 0.1) << others;
  }
}

TEST(WaitingTime, AnUrgentRequestWaitsOnlyForTheRunThatHasBegun) {
  const Flow urgent{.service_s = 0.02, .rate_hz = 0.5, .deadline_s = 0.05};
  Queue queue;
  queue.add(urgent, 1);
  queue.add({.service_s = 0.02, .rate_hz = 0.5, .deadline_s = 5}, 90);
  EXPECT_NEAR(late_part(queue, urgent, 0.015), 0.9 / 4, 0.01);
  EXPECT_LT(late_part(queue, urgent, 0.025), 1e-3);
}

TEST(WaitingTime, NobodyWaitsWhileThereIsAWorkerForEachSource) {
  const Flow flow{.service_s = 0.1, .rate_hz = 5, .deadline_s = 1};
  Queue queue{.workers = 4};
  queue.add(flow, 4);
  EXPECT_EQ(wait_bound_s(queue, flow), 0);
  queue.add(flow, 1);
  EXPECT_GT(late_part(queue, flow, 0.005), 0.03) << "the four others are all busy one time in sixteen";
}

TEST(WaitingTime, ALongTransferTakesNoMoreFromAShortOneThanThatNeedsItself) {
  const Flow small{.service_s = 0.001, .rate_hz = 1};
  Queue link{.is_link = true};
  link.add(small, 1);
  link.add({.service_s = 0.3, .rate_hz = 1}, 1);
  EXPECT_NEAR(wait_bound_s(link, small), 0.001, 1e-12);
  EXPECT_NEAR(late_part(link, small, 0.0005), 0.3, 0.01);
}

}  // namespace
}  // namespace tideline::fleet
