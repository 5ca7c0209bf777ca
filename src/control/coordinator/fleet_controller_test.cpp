// Goal: when a fleet is planned again, and on which basis.
#include "control/coordinator/fleet_controller.h"

#include <gmock/gmock.h>

namespace tideline::fleet {
namespace {

class FleetControl : public testing::Test {
 protected:
  static constexpr SiteResource kGateway{0, 0}, kUplink{0, 1};

  FleetControl() { run_for(Millis(1000)); }

  // Returns the decisions that plan again.
  std::vector<FleetDecision> run_for(Millis time) {
    std::vector<FleetDecision> decisions;
    for (const Millis end = seen_.now + time; seen_.now < end; seen_.now += Millis(100)) {
      const FleetDecision decision = controller_.update(seen_);
      seen_.trial_took.reset();
      if (decision.wants_trial) {
        ++trials_;
        seen_.trial_took = Millis(10);
      }
      if (decision.replans) decisions.push_back(decision);
    }
    return decisions;
  }

  void measure(adapt::Sample::Kind kind, double value) { seen_.samples = {{kind, 0, value}}; }

  FleetController controller_{
      {.nodes = {{.name = "gateway"}, {.name = "server"}},
       .links = {{.from = NodeId{0}, .to = NodeId{1}, .bytes_per_s = 1.25e6, .back_bytes_per_s = 1.25e6}}},
      Millis(5000)};
  FleetObservation seen_;
  int trials_ = 0;
};

TEST_F(FleetControl, ASlowNodeCountsOnlyWhileTasksAreLate) {
  measure(adapt::Sample::Kind::kSlowdown, 4);
  EXPECT_TRUE(run_for(Millis(30'000)).empty());
  seen_.late = {kGateway};
  const auto decisions = run_for(Millis(1000));
  ASSERT_EQ(decisions.size(), 1U);
  EXPECT_EQ(decisions[0].why, "node 'gateway' is 4.3 times slower than its profile");
  // It stays in the basis when its tasks are in time again, and noise changes nothing.
  seen_.late = {};
  for (const double slowdown : {3.5, 4.6, 3.7, 4.2}) {
    measure(adapt::Sample::Kind::kSlowdown, slowdown);
    EXPECT_TRUE(run_for(Millis(10'000)).empty()) << slowdown;
  }
  EXPECT_EQ(trials_, 0);
}

TEST_F(FleetControl, AnIdleSlowNodeIsTriedUntilItHasRecovered) {
  measure(adapt::Sample::Kind::kSlowdown, 10);
  seen_.late = {kGateway};
  run_for(Millis(1000));
  seen_ = {.now = seen_.now};
  EXPECT_TRUE(run_for(Millis(20'000)).empty());
  EXPECT_GE(trials_, 5);
  measure(adapt::Sample::Kind::kSlowdown, 1);
  EXPECT_EQ(run_for(Millis(1000)).size(), 1U);
  EXPECT_EQ(controller_.basis(), Outage());
}

TEST_F(FleetControl, ANodeBehindADeadOneIsNotReportedAsUp) {
  seen_.seen = {.nodes = {1}, .links = {kUplink}};
  ASSERT_FALSE(run_for(Millis(10'000)).empty());
  seen_.seen = {.nodes = {0}, .sources = {0}, .links = {kUplink}};
  const auto decisions = run_for(Millis(60'000));
  ASSERT_FALSE(decisions.empty());
  for (const FleetDecision& decision : decisions) EXPECT_THAT(decision.why, testing::Not(testing::HasSubstr("is up")));
}

TEST_F(FleetControl, ASlowLinkEntersTheBasis) {
  measure(adapt::Sample::Kind::kBandwidth, 0.1);
  seen_.late = {kGateway, kUplink};
  EXPECT_EQ(run_for(Millis(10'000)).size(), 1U);
  EXPECT_NEAR(controller_.basis().slow.at(kUplink).factor, 11, 1);
  EXPECT_EQ(controller_.basis().slow.size(), 1U);
}

TEST_F(FleetControl, EchoesBehindRequestsDoNotMakeALinkSlow) {
  using enum adapt::Sample::Kind;
  seen_.late = {kUplink};
  seen_.samples = {{kBandwidth, 0, 0.95, true}, {kRoundTrip, 0, 0, true}, {kBandwidth, 0, 0.06}, {kRoundTrip, 0, 120}};
  EXPECT_TRUE(run_for(Millis(20'000)).empty());
  // The requests become slow too.
  seen_.samples[0].value = 0.25;
  EXPECT_EQ(run_for(Millis(2000)).size(), 1U);
  EXPECT_NEAR(controller_.basis().slow.at(kUplink).factor, 4.3, 0.1);
}

TEST_F(FleetControl, ABoundCanOnlyMakeALinkFaster) {
  using enum adapt::Sample::Kind;
  seen_.late = {kUplink};
  seen_.samples = {{kBandwidth, 0, 0.1, true}};
  EXPECT_TRUE(run_for(Millis(10'000)).empty());
  measure(kBandwidth, 0.1);
  EXPECT_EQ(run_for(Millis(10'000)).size(), 1U);
  seen_.samples = {{kBandwidth, 0, 1, true}};
  run_for(Millis(2000));
  EXPECT_EQ(controller_.basis(), Outage());
}

TEST_F(FleetControl, EchoesBesideAnUploadCountOnlyIfRequestsAgree) {
  seen_.late = {kUplink};
  seen_.uploading = {1};
  measure(adapt::Sample::Kind::kBandwidth, 0.2);
  EXPECT_TRUE(run_for(Millis(20'000)).empty());
  seen_.samples.push_back({adapt::Sample::Kind::kBandwidth, 0, 0.2, true});
  EXPECT_EQ(run_for(Millis(2000)).size(), 1U);
}

TEST_F(FleetControl, TheSlownessOfANodeEndsWithItsOutage) {
  seen_.samples = {{adapt::Sample::Kind::kSlowdown, 1, 150}};
  seen_.late = {SiteResource::engine(1)};
  ASSERT_EQ(run_for(Millis(1000)).size(), 1U);
  seen_ = {.now = seen_.now, .seen = {.nodes = {1}}};
  run_for(Millis(10'000));
  seen_.seen = {};
  EXPECT_EQ(run_for(Millis(1000)).size(), 1U);
  EXPECT_EQ(controller_.basis(), Outage());
}

TEST_F(FleetControl, ADeadNodeCountsAtOnceAndAFlappingOneStaysOut) {
  seen_.seen.nodes = {1};
  const auto decisions = run_for(Millis(100));
  ASSERT_EQ(decisions.size(), 1U);
  EXPECT_TRUE(decisions[0].is_fail_over);
  EXPECT_EQ(decisions[0].why, "node 'server' is down");
  std::size_t switches = 0;
  for (int flap = 0; flap < 60; ++flap) {
    seen_.seen.nodes = flap % 2 == 0 ? std::set<std::size_t>() : std::set<std::size_t>{1};
    switches += run_for(Millis(2000)).size();
  }
  EXPECT_EQ(switches, 0U);
  // Tasks that have no other route do not wait for it to prove itself.
  seen_.seen.nodes = {};
  seen_.has_stopped_tasks = true;
  EXPECT_EQ(run_for(Millis(1000)).size(), 1U);
  EXPECT_EQ(controller_.basis(), Outage());
}

}  // namespace
}  // namespace tideline::fleet
