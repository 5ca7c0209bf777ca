// Goal: when a request is hedged, and which routes new requests avoid. Method: given times.
#include "runtime/adapt/router.h"

#include <gmock/gmock.h>

#include "runtime/adapt/model_replanner.h"
#include "runtime/adapt/scenario.h"

namespace tideline::adapt {
namespace {

using testing::ElementsAre;

constexpr InstallId kOnServer = 1;
constexpr InstallId kOnGateway = 2;
constexpr InstallId kOnSource = 3;

Router three_tiers(HedgePolicy policy = {}) {
  Router router(policy);
  router.follow({kOnServer, kOnGateway, kOnSource},
                {{kOnServer, {{0, 1}, Millis(100)}}, {kOnGateway, {{0}, Millis(300)}}, {kOnSource, {{}, Millis(900)}}});
  return router;
}

TEST(Router, HedgesUnderTwoPercentOfAHealthyRoute) {
  for (const double tail_ms : {1.0, 30.0, 200.0}) {
    Router router = three_tiers();
    SeededRandom random(1);
    int hedged = 0;
    for (int n = 0; n < 10'000; ++n) {
      const Millis latency(100 - tail_ms * std::log1p(-random.uniform(0, 1)));
      hedged += latency > router.hedge_delay(kOnServer) ? 1 : 0;
      router.won(kOnServer, latency);
    }
    EXPECT_LT(hedged, 200) << tail_ms;
  }
}

TEST(Router, LeavesTheStandbyTimeBeforeTheDeadline) {
  for (const bool is_last_resort : {false, true}) {
    Router router = three_tiers({.deadline = Millis(1000), .is_last_resort = is_last_resort});
    for (int n = 0; n < 20; ++n) router.won(kOnServer, Millis(100));
    EXPECT_EQ(router.hedge_delay(kOnServer), Millis(is_last_resort ? 500 : 150));
    for (int n = 0; n < 5; ++n) router.won(kOnServer, Millis(900));
    EXPECT_EQ(router.hedge_delay(kOnServer), Millis(500));
  }
}

TEST(Router, SkipsAllRoutesBehindAnOverdueOne) {
  Router router = three_tiers();
  router.count_overdue(kOnGateway, 1);
  EXPECT_THAT(router.open_routes(), ElementsAre(kOnSource));
  router.count_overdue(kOnGateway, -1);
  router.count_overdue(kOnServer, 1);
  EXPECT_THAT(router.open_routes(), ElementsAre(kOnGateway, kOnSource));
  EXPECT_FALSE(router.has_standby(kOnSource));
}

TEST(Router, AnOutageDoesNotBecomeTheUsualTail) {
  Router router = three_tiers();
  for (int n = 0; n < 30; ++n) router.won(kOnServer, Millis(n < 25 ? 100 : 5000));
  EXPECT_EQ(router.hedge_delay(kOnServer), Millis(150 + 3 * 300));
}

TEST(Router, ABusySourceStillTakesOverdueRequests) {
  Router router = three_tiers();
  for (const InstallId route : router.routes()) router.count_overdue(route, 1);
  EXPECT_THAT(router.open_routes(), ElementsAre());
  EXPECT_THAT(router.open_routes(std::vector{kOnServer}), ElementsAre(kOnSource));
  EXPECT_THAT(router.open_routes(std::vector{kOnServer, kOnSource}), ElementsAre());
}

TEST(Router, ReturnsOnlyAfterATimelyTrial) {
  Router router = three_tiers();
  EXPECT_TRUE(router.lost(kOnServer, kOnGateway, Millis(0)));
  EXPECT_FALSE(router.lost(kOnServer, kOnGateway, Millis(1)));
  EXPECT_FALSE(router.begin_trial(kOnServer, Millis(2)));
  router.end_trial(kOnServer, Millis(2000), Millis(2000));
  EXPECT_EQ(router.open_routes().front(), kOnGateway);
  EXPECT_TRUE(router.begin_trial(kOnServer, Millis(3000)));
  router.end_trial(kOnServer, Millis(110), Millis(3110));
  EXPECT_EQ(router.open_routes().front(), kOnServer);
}

TEST(PathSamples, TellALongRoundTripFromAQueue) {
  const Link link{.bytes_per_s = 1e6, .rtt = Millis(50)};
  const auto round_trip = [&](Millis receive) {
    const StageReport sender{.send = Millis(700) + receive, .bytes = 25'000, .path = {700'000'000, 0, 50'000}};
    return samples_of(link, 0, sender, {.receive = receive}).back().value;
  };
  EXPECT_NEAR(round_trip(Millis(25)), 650, 1);
  EXPECT_NEAR(round_trip(Millis(325)), 50, 1);
  // The connection ends at a proxy on the same machine.
  EXPECT_TRUE(samples_of(link, 0, {.send = Millis(700), .path = {40'000, 0, 0}}, {}).empty());
}

}  // namespace
}  // namespace tideline::adapt
