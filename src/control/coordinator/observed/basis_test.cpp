// When a fleet is planned again, and on which basis.
#include "control/coordinator/observed/basis.h"

#include <gmock/gmock.h>

namespace tideline::fleet {
namespace {

class BasisTest : public testing::Test {
 protected:
  static constexpr SiteResource kGateway{0, 0}, kUplink{0, 1}, kServer{1, 1};

  // Returns the reasons of the changes. Each of them moves a task.
  std::vector<std::string> run_for(double seconds) {
    std::vector<std::string> changes;
    for (const Millis end = report_.now + Millis(1e3 * seconds); report_.now < end;) {
      report_.now += Millis(500);
      step_ = next_basis(cluster_, step_.state, report_);
      proposals_ += step_.proposal ? 1 : 0;
      if (step_.proposal && accepts_) {
        step_.why = set_basis(cluster_, step_.state, *step_.proposal);
        step_.has_changed = true;
      }
      report_.has_switched = step_.has_changed;
      if (step_.has_changed) changes.push_back(step_.why);
    }
    return changes;
  }
  LaneReport& measure(const SiteResource& lane, double slowdown, Shortfall shortfall = Shortfall::kNone) {
    return report_.lanes[lane] = {
               .slowdowns = {slowdown}, .is_measured_by_traffic = true, .shortfall = shortfall, .is_blamed = true};
  }
  const Outage& basis() const { return step_.state.basis; }

  const Cluster cluster_{.nodes = {{.name = "gateway"}, {.name = "server"}},
                         .links = {{.from = NodeId{0}, .to = NodeId{1}, .bytes_per_s = 1.25e6, .back_bytes_per_s = 1.25e6}}};
  SiteReport report_{.switch_interval = Millis(5000)};
  BasisStep step_;
  bool accepts_ = true;
  int proposals_ = 0;
};

TEST_F(BasisTest, ASlowNodeCountsOnlyWhileGuaranteesAreUnmet) {
  measure(kGateway, 4);
  EXPECT_TRUE(run_for(100).empty());
  measure(kGateway, 4, Shortfall::kBridged);
  EXPECT_TRUE(run_for(59).empty());
  EXPECT_THAT(run_for(2), testing::ElementsAre("node 'gateway' is 4.3 times slower than its profile"));
  for (const double noise : {3.5, 4.6, 3.7, 4.2}) {
    measure(kGateway, noise);
    EXPECT_TRUE(run_for(10).empty()) << noise;
    EXPECT_TRUE(step_.unmeasured.empty());
  }
  report_.lanes.clear();
  run_for(6);
  EXPECT_THAT(step_.unmeasured, testing::ElementsAre(kGateway));
  measure(kGateway, 1);
  run_for(1);
  EXPECT_EQ(basis(), Outage());
}

TEST_F(BasisTest, TheDispatcherBridgesFadesAndAPlanFollowsALastingOne) {
  for (int fade = 0; fade < 10; ++fade) {
    measure(kUplink, 10, Shortfall::kBridged);
    EXPECT_TRUE(run_for(50).empty());
    measure(kUplink, 1);
    EXPECT_TRUE(run_for(11).empty());
  }
  measure(kUplink, 10, Shortfall::kBridged);
  EXPECT_EQ(run_for(62).size(), 1U);
  EXPECT_NEAR(basis().slow.at(kUplink).factor, 11, 1);
}

TEST_F(BasisTest, APlanFollowsEachFadeThatStarvesAStandbyWithinASwitchInterval) {
  for (const SiteResource& lane : {kUplink, kUplink, kServer, kServer}) {
    measure(lane, 1);
    run_for(20);
    measure(lane, 10, Shortfall::kStarved);
    EXPECT_TRUE(run_for(1.5).empty());
    EXPECT_EQ(run_for(3.5).size(), 1U);
    measure(lane, 1);
  }
}

TEST_F(BasisTest, ALinkThatStarvesAStandbyGuaranteesNothingUntilItIsMeasured) {
  report_.lanes[kUplink] = {.is_probe_overdue = true, .shortfall = Shortfall::kBridged, .is_blamed = true};
  EXPECT_TRUE(run_for(100).empty());
  measure(kUplink, 1, Shortfall::kStarved).is_probe_overdue = true;
  EXPECT_TRUE(run_for(100).empty());
  report_.lanes[kUplink] = {.is_probe_overdue = true, .shortfall = Shortfall::kStarved, .is_blamed = true};
  EXPECT_THAT(run_for(3), testing::ElementsAre("the link gateway -> server is too slow to be measured"));
  report_.lanes.clear();
  EXPECT_TRUE(run_for(100).empty());
  EXPECT_THAT(step_.unmeasured, testing::ElementsAre(kUplink));
  measure(kUplink, 1);
  EXPECT_THAT(run_for(1), testing::ElementsAre("the link gateway -> server has its planned speed"));
}

TEST_F(BasisTest, ASlightSlowdownOfALinkIsNotTakenForTheCauseAtOnce) {
  measure(kUplink, 1.4, Shortfall::kStarved);
  EXPECT_TRUE(run_for(19).empty());
  EXPECT_EQ(run_for(2).size(), 1U);
}

TEST_F(BasisTest, ANeighbourThatComesAndGoesGetsNoPlan) {
  for (int visit = 0; visit < 10; ++visit) {
    measure(kServer, 3, Shortfall::kUnbridged);
    run_for(45);
    measure(kServer, 1, Shortfall::kUnbridged);
    run_for(10);
  }
  EXPECT_EQ(proposals_, 0);
}

TEST_F(BasisTest, ARejectedProposalChangesNothingAndReturnsEachMinute) {
  accepts_ = false;
  measure(kServer, 2, Shortfall::kUnbridged);
  EXPECT_TRUE(run_for(190).empty());
  EXPECT_EQ(proposals_, 3);
  EXPECT_EQ(basis(), Outage());
}

TEST_F(BasisTest, AHiccupOfAHostTakesNoGuaranteeAway) {
  for (int hiccup = 0; hiccup < 10; ++hiccup) {
    measure(kServer, 1, Shortfall::kUnbridged);
    EXPECT_TRUE(run_for(15).empty());
    measure(kServer, 8, Shortfall::kUnbridged);
    EXPECT_TRUE(run_for(1.5).empty());
  }
}

TEST_F(BasisTest, ALinkIsNoSlowerThanWhatItCarries) {
  measure(kUplink, 6, Shortfall::kUnbridged).carried = Millis(500);
  EXPECT_TRUE(run_for(100).empty());
}

TEST_F(BasisTest, OnlyAFailingLinkThatNoTrafficMeasuresGetsEchoes) {
  report_.lanes[kUplink] = {.shortfall = Shortfall::kUnbridged};
  run_for(20);
  EXPECT_TRUE(step_.unmeasured.empty());
  report_.lanes[kUplink].is_blamed = true;
  run_for(1);
  EXPECT_THAT(step_.unmeasured, testing::ElementsAre(kUplink));
  measure(kUplink, 1, Shortfall::kUnbridged).round_trips_ms = {900, 300};
  run_for(1);
  EXPECT_TRUE(step_.unmeasured.empty());
  EXPECT_NEAR(basis().slow.at(kUplink).delay.count(), 330, 30);
}

TEST_F(BasisTest, ANodeBehindADeadOneIsNotReportedAsUp) {
  report_.silent = {.nodes = {1}, .links = {kUplink}};
  run_for(10);
  report_.silent = {.nodes = {0}, .sources = {0}, .links = {kUplink}};
  EXPECT_THAT(run_for(60), testing::ElementsAre(testing::Not(testing::HasSubstr("is up"))));
}

TEST_F(BasisTest, TheSlownessOfANodeEndsWithItsOutage) {
  measure(kServer, 150, Shortfall::kBridged);
  ASSERT_EQ(run_for(61).size(), 1U);
  report_.lanes.clear();
  report_.silent.nodes = {1};
  run_for(10);
  report_.silent = {};
  EXPECT_EQ(run_for(1).size(), 1U);
  EXPECT_EQ(basis(), Outage());
}

TEST_F(BasisTest, ADeadNodeCountsAtOnceAndAFlappingOneGetsNoReservations) {
  report_.silent.nodes = {1};
  EXPECT_THAT(run_for(0.5), testing::ElementsAre("node 'server' is down"));
  for (int flap = 0; flap < 60; ++flap) {
    report_.silent.nodes = flap % 2 == 0 ? std::set<std::size_t>() : std::set<std::size_t>{1};
    EXPECT_TRUE(run_for(2).empty());
  }
  report_.silent = {};
  report_.has_stopped_tasks = true;
  EXPECT_THAT(run_for(0.5), testing::ElementsAre("node 'server' is up"));
}

}  // namespace
}  // namespace tideline::fleet
