#include "planning/fleet/interim_plan.h"

#include <gmock/gmock.h>

#include "planning/fleet/test_site.h"

namespace tideline::fleet {
namespace {

using testing::AllOf;
using testing::ElementsAre;
using testing::Gt;
using testing::Lt;

// The gateway runs 41 requests a second. `door` is planned there, and the others wait for the server.
class InterimPlan : public testing::Test {
 protected:
  // By task; 0 if it is not admitted.
  std::vector<double> rates() const {
    const Placement final = cut_at(site_, profiles_, {3, 0, 0});
    std::vector<InterimTask> tasks;
    for (std::size_t j = 0; j < final.size(); ++j)
      tasks.push_back({.routes = final[j], .is_local = j > 0, .is_new = are_new_, .may_lower_rate = may_lower_rate_});
    const auto interim = interim_plan(site_, profiles_, tasks, {});
    if (!interim) return {};
    std::vector<double> rates;
    for (std::size_t j = 0; j < tasks.size(); ++j) {
      for (const TaskRoute& route : interim->plan.tasks[j].routes) EXPECT_EQ(route.server, route.gateway);
      rates.push_back(interim->plan.tasks[j].admitted ? interim->fleet.tasks[j].rate_hz : 0);
    }
    return rates;
  }

  Fleet site_ = *fleet_with(R"(  - {name: door, model: net, source: gw1, rate: 30/s, deadline: 2s}
  - {name: yard, model: net, source: gw1, rate: 30/s, deadline: 2s}
  - {name: gate, model: net, source: gw1, rate: 1/s, deadline: 2s})");
  FleetProfiles profiles_ = everywhere(site_, made_up_profile());
  bool are_new_ = false;
  bool may_lower_rate_ = true;
};

TEST_F(InterimPlan, LowersNoRateOnAGatewayWithRoom) {
  site_.tasks[0].rate_hz = site_.tasks[1].rate_hz = 5;
  EXPECT_THAT(rates(), ElementsAre(5, 5, 1));
}

TEST_F(InterimPlan, DividesAFullGatewayFairly) {
  const std::vector<double> got = rates();
  ASSERT_EQ(got.size(), 3U);
  EXPECT_THAT(got, ElementsAre(AllOf(Gt(12), Lt(20)), got[0], 1));
}

TEST_F(InterimPlan, AMoreImportantTaskKeepsItsRate) {
  ++site_.tasks[0].priority;
  EXPECT_THAT(rates(), ElementsAre(30, AllOf(Gt(0), Lt(11)), Gt(0)));
  site_.tasks[1].priority += 2;
  EXPECT_THAT(rates(), ElementsAre(AllOf(Gt(0), Lt(11)), 30, Gt(0)));
}

TEST_F(InterimPlan, NewTasksGetOnlyWhatIsFree) {
  are_new_ = true;
  EXPECT_THAT(rates(), ElementsAre(30, AllOf(Gt(0), Lt(11)), Gt(0)));
}

TEST_F(InterimPlan, ATaskThatWouldBeLateWaits) {
  may_lower_rate_ = false;
  site_.tasks[1].rate_hz = 300;
  site_.tasks[2].deadline = Millis(20);
  EXPECT_THAT(rates(), ElementsAre(30, AllOf(Gt(0), Lt(11)), 0));
}

}  // namespace
}  // namespace tideline::fleet
