// Goal: the dispatcher's rules hold on seeded mobile uplinks, and it stays close to a bound that knows the link's future.
#include <cmath>
#include <random>

#include <gtest/gtest.h>

#include "runtime/dispatch/site_fixture.h"

namespace tideline::dispatch {
namespace {

using Camera = SimulatedOutcome::Camera;

// Levels that last 0.5 to 6 s. A tenth of them are outages.
std::function<double(Millis)> mobile_uplink(std::uint64_t seed, double mean) {
  std::mt19937_64 random(seed);
  const auto unit = [&] { return std::ldexp(static_cast<double>(random() >> 11U), -53); };
  std::map<Millis, double> levels;
  for (Millis at{0}; at < Millis(70'000); at += Millis(500 + 5500 * unit() * unit()))
    levels[at] = unit() < 0.1 ? 0 : 2.2 * mean * unit();
  levels[Millis(70'000)] = mean;
  return [levels](Millis now) { return std::prev(levels.upper_bound(now))->second; };
}

std::function<double(Millis)> constant(double frames_per_s) {
  return [frames_per_s](Millis) { return frames_per_s; };
}

double spread(const SimulatedOutcome& outcome) {
  const auto [worst, best] = std::ranges::minmax(outcome.cameras, {}, &Camera::share);
  return best.share() - worst.share();
}

TEST(SiteSimulation, MobileUplinksStayNearTheOfflineBound) {
  double on_time = 0, bound = 0;
  for (std::uint64_t seed = 0; seed < 20; ++seed) {
    SCOPED_TRACE(seed);
    SimulatedSite site{.capacity = mobile_uplink(seed, 20)};
    // The cluster file may be wrong in either direction.
    site.planned_frames_per_s *= std::exp2(static_cast<double>(seed % 3) - 1);
    const SimulatedOutcome outcome = simulate(site);
    const double most = offline_bound(site);
    EXPECT_LE(outcome.sum(&Camera::on_time), most);
    EXPECT_GE(outcome.sum(&Camera::on_time), 0.9 * most);
    EXPECT_LE(spread(outcome), 0.05);
    EXPECT_LE(outcome.link_queue_max, 20U);
    for (const Camera& camera : outcome.cameras) {
      EXPECT_EQ(camera.on_time + camera.late + camera.dropped, camera.offered);
      EXPECT_LE(camera.silence, Millis(2000));
      EXPECT_LE(camera.late, camera.offered / 50);
    }
    on_time += outcome.sum(&Camera::on_time);
    bound += most;
  }
  EXPECT_GE(on_time, 0.95 * bound);
}

const VideoLevels kTwoLevels{.lower = {{34, 0.01}, {38, 0.04}}, .income = 0.01};

SimulatedSite with_levels(SimulatedSite site) {
  site.lowered_sizes = {{34, 0.8}, {38, 0.55}};
  for (SimulatedCamera& camera : site.cameras) camera.contract.video[kSimulatedVideo] = kTwoLevels;
  return site;
}

TEST(SiteSimulation, LoweredVideoSavesFramesAndStaysWithinItsAccount) {
  int plain = 0, lowered = 0;
  for (std::uint64_t seed = 0; seed < 20; ++seed) {
    SCOPED_TRACE(seed);
    const SimulatedSite site{.planned_frames_per_s = 8, .capacity = mobile_uplink(seed, 8)};
    plain += 900 - simulate(site).sum(&Camera::on_time);
    SimulatedOutcome outcome = simulate(with_levels(site));
    lowered += 900 - outcome.sum(&Camera::on_time);
    EXPECT_LE(spread(outcome), 0.07);
    for (Camera& camera : outcome.cameras) {
      double spent = 0;
      for (const VideoLevels::Level& level : kTwoLevels.lower) spent += level.extra_loss * camera.lowered[level.quantiser];
      const int sent = camera.on_time + camera.late - camera.local;
      EXPECT_LE(spent, kTwoLevels.income * (sent + 0.5 * std::min(sent, camera.local)));
    }
  }
  EXPECT_LT(lowered, 0.95 * plain);
}

TEST(SiteSimulation, VideoIsNotLoweredWhileItsLinkHasRoom) {
  for (const Camera& camera : simulate(with_levels({})).cameras) {
    EXPECT_TRUE(camera.lowered.empty());
    EXPECT_EQ(camera.congested, 0);
  }
}

TEST(SiteSimulation, AHealthyLinkCarriesEveryFrameOnce) {
  const SimulatedOutcome outcome = simulate({});
  EXPECT_EQ(outcome.sum(&Camera::on_time), 900);
  EXPECT_EQ(outcome.sum(&Camera::local), 0);
  EXPECT_EQ(outcome.sum(&Camera::hedges), 0);
}

TEST(SiteSimulation, MoreBandwidthNeverLosesFrames) {
  int before = 0;
  for (const double capacity : {0.5, 1.0, 2.0, 4.0, 6.0, 8.0, 16.0}) {
    const int on_time = simulate({.capacity = constant(capacity)}).sum(&Camera::on_time);
    EXPECT_GE(on_time, before - 5) << capacity;
    EXPECT_GE(on_time, std::min(900.0, 60 * (7.9 + (capacity >= 4 ? 0.85 * capacity : 0)))) << capacity;
    before = on_time;
  }
}

TEST(SiteSimulation, ALongRoundTripKeepsItsThroughput) {
  SimulatedSite site{.beyond_link = Millis(700), .planned_frames_per_s = 200, .capacity = constant(200)};
  for (SimulatedCamera& camera : site.cameras) camera.rate_hz = camera.contract.guaranteed_hz = 30;
  const SimulatedOutcome outcome = simulate(site);
  EXPECT_GE(outcome.sum(&Camera::on_time), 0.99 * outcome.sum(&Camera::offered));
}

TEST(SiteSimulation, GuaranteesGoFirstThenPriorityThenEqualShares) {
  // Eight frames a second for 20.
  SimulatedSite site{.cameras = std::vector<SimulatedCamera>(4, {.local_share = 1, .remote_share = -1})};
  for (SimulatedCamera& camera : site.cameras) camera.contract.guaranteed_hz = 0;
  site.cameras[0].contract.guaranteed_hz = 1;
  site.cameras[0].contract.priority = -1;
  site.cameras[1].contract.priority = 1;
  const SimulatedOutcome outcome = simulate(site);
  EXPECT_NEAR(outcome.cameras[0].on_time, 60, 6);
  EXPECT_NEAR(outcome.cameras[1].on_time, 300, 3);
  EXPECT_NEAR(outcome.cameras[2].on_time, 60, 8);
  EXPECT_NEAR(outcome.cameras[3].on_time, 60, 8);
}

TEST(SiteSimulation, AFadeCostsTheLeastImportantCameraFirst) {
  SimulatedSite site{.capacity = constant(3)};
  site.cameras[2].contract.priority = 1;
  const SimulatedOutcome outcome = simulate(site);
  EXPECT_GE(outcome.cameras[2].share(), 0.98);
  EXPECT_NEAR(outcome.cameras[0].share(), outcome.cameras[1].share(), 0.05);
  EXPECT_LT(outcome.cameras[0].share(), 0.7);
}

// Three tasks send JPEGs and two send tensors, in kB. The uplink fades from 20 Mbit/s after 5 s.
SimulatedSite jpegs_and_tensors(double mbit_per_s) {
  SimulatedSite site{.cameras = {},
                     .duration = Millis(30'000),
                     .local_time = Millis(750),
                     .beyond_link = Millis(60),
                     .server_time = Millis(50),
                     .planned_frames_per_s = 2500,
                     .is_link_fair = true,
                     .capacity = [mbit_per_s](Millis now) { return 125 * (now < Millis(5000) ? 20 : mbit_per_s); }};
  for (const double size : {3, 10, 10, 246, 246})
    site.cameras.push_back({.rate_hz = 1,
                            .contract = {.guaranteed_hz = 1, .deadline = Millis(2000), .may_drop = true},
                            .size = size,
                            .head_time = Millis(size > 100 ? 10 : 0)});
  return site;
}

TEST(SiteSimulation, SmallFramesKeepALinkThatIsTooSlowForLargeOnes) {
  for (const double mbit_per_s : {3.0, 1.5, 0.5}) {
    SCOPED_TRACE(mbit_per_s);
    const SimulatedOutcome outcome = simulate(jpegs_and_tensors(mbit_per_s));
    for (std::size_t i = 0; i < 3; ++i) EXPECT_EQ(outcome.cameras[i].on_time, 30);
    // They leave the gateway to the large ones, of which it can run 33 during the fade.
    EXPECT_GE(outcome.cameras[3].on_time + outcome.cameras[4].on_time, 10 + 27);
  }
}

TEST(SiteSimulation, SmallFramesWaitForLargeOnesThatGoFirst) {
  // The uplink has room for the large frames, and for 6 of the 15 small ones.
  SimulatedSite site{.cameras = std::vector<SimulatedCamera>(4),
                     .local_time = Millis(3000),
                     .planned_frames_per_s = 60,
                     .is_link_fair = true,
                     .capacity = [](Millis now) { return now < Millis(2000) ? 60 : 14; }};
  site.cameras[0] = {.rate_hz = 2, .contract = {.guaranteed_hz = 2, .deadline = Millis(1000), .may_drop = true}, .size = 4};
  site.cameras[0].contract.priority = 1;
  EXPECT_GE(simulate(site).cameras[0].share(), 0.75);
  site.cameras[0].contract.priority = 0;
  for (std::size_t i = 1; i < 4; ++i) site.cameras[i].contract.guaranteed_hz = 0;
  EXPECT_GE(simulate(site).cameras[0].share(), 0.75);
}

TEST(SiteSimulation, ALoweredGuaranteeIsNoCeiling) {
  SimulatedSite site;
  for (SimulatedCamera& camera : site.cameras) camera.contract.guaranteed_hz = 0.3;
  EXPECT_EQ(simulate(site).sum(&Camera::on_time), 900);
}

TEST(SiteSimulation, AReservationOnTheGatewayYieldsOnlyToEqualCameras) {
  SimulatedSite site{.capacity = constant(0.2)};
  site.cameras[0].local_share = 1;
  site.cameras[0].remote_share = -1;
  EXPECT_GE(simulate(site).cameras[0].share(), 0.99);
  for (SimulatedCamera& camera : site.cameras) camera.contract.group = "equal";
  EXPECT_LE(spread(simulate(site)), 0.1);
}

TEST(SiteSimulation, PlannedSharesDivideTheFramesWhileBothRoutesHaveRoom) {
  const SimulatedOutcome outcome = simulate({.cameras = {{.local_share = 1, .remote_share = 3}}});
  EXPECT_NEAR(outcome.cameras[0].local, 75, 2);
}

TEST(SiteSimulation, APowerBudgetLimitsARoute) {
  const SimulatedOutcome outcome = simulate({.cameras = {{.local_share = 1, .remote_share = -1, .local_rate_max_hz = 2}}});
  EXPECT_NEAR(outcome.cameras[0].local, 120, 4);
  EXPECT_LE(outcome.cameras[0].late, 1);
}

TEST(SiteSimulation, ACameraThatCannotMeetItsDeadlineGetsLateResults) {
  SimulatedSite site{.local_time = Millis(1500), .capacity = constant(0.5)};
  for (const Camera& camera : simulate(site).cameras) {
    EXPECT_EQ(camera.on_time, 0);
    EXPECT_GE(camera.late, 10);
  }
}

TEST(SiteSimulation, FramesThatAllCountAreNeverDroppedAndNoiseIsNeverRepeated) {
  SimulatedSite site{.capacity = mobile_uplink(3, 10)};
  site.cameras[0].contract.may_drop = false;
  site.cameras[1].contract.may_duplicate = false;
  const SimulatedOutcome outcome = simulate(site);
  EXPECT_EQ(outcome.cameras[0].dropped, 0);
  EXPECT_EQ(outcome.cameras[1].hedges, 0);
  EXPECT_GT(outcome.cameras[2].dropped, 0);
  EXPECT_GT(outcome.cameras[2].hedges, 0);
}

TEST(DividedCameras, LocalRunsDoNotKeepTheGatewayFromFeedingItsLink) {
  const SimulatedCamera camera{
      .contract = {.guaranteed_hz = 2, .deadline = Millis(1000), .may_drop = true}, .local_share = 1, .head_time = Millis(30)};
  const SimulatedOutcome outcome = simulate({.cameras = std::vector(6, camera), .duration = Millis(20'000)});
  // The link carries 400 frames in that time.
  EXPECT_GT(outcome.sum(&SimulatedOutcome::Camera::on_time) - outcome.sum(&SimulatedOutcome::Camera::local), 320);
}

}  // namespace
}  // namespace tideline::dispatch
