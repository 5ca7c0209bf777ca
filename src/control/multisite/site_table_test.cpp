// Goal: a version reaches the other sites only after the first has accepted it, and a silent site is one alarm. Method: reports
// and a manual clock.
#include "control/multisite/site_table.h"

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "control/multisite/overview.h"

namespace tideline::multisite {
namespace {

class SiteTableTest : public testing::Test {
 protected:
  SiteTableTest() { command({.wanted = {.id = "v1"}, .settled = {.id = "v1"}}); }
  void command(Rollout rollout) { table_.set(roster_, std::move(rollout)); }
  void roll_out(const std::string& id, const std::string& first = "") {
    command(rolled_out(table_.rollout(), table_.reports().progress, {.id = id}, first, 0));
  }
  // Returns the version that the site is to run. With `phase`, the report is about the wanted one.
  std::string report(const std::string& site, std::optional<Phase> phase = {}) {
    const Report report{.run = "run",
                        .cameras = 1,
                        .cameras_up = 1,
                        .order = phase ? table_.rollout().wanted.number : 0,
                        .phase = phase.value_or(Phase::kDone)};
    return table_.see(site, report, now_).value().order.id;
  }
  void pass(int seconds) {
    now_ = {now_.steady + std::chrono::seconds(seconds), now_.wall_ms + std::int64_t{1000} * seconds};
    table_.tick(now_);
  }
  void restart() {
    const Rollout rollout = table_.rollout();
    table_ = SiteTable(table_.reports(), now_.steady);
    command(rollout);
  }
  const std::vector<SiteAlarm>& alarms() const { return table_.reports().alarms; }

  site::Roster roster_{.sites = {{"east", {}}, {"north", {}}, {"south", {}}}};
  Moment now_{{}, 1000};
  SiteTable table_{{}, now_.steady};
};

TEST_F(SiteTableTest, ASilentSiteIsOneAlarmAlsoAcrossARestart) {
  report("north");
  report("south");
  pass(180);
  EXPECT_TRUE(alarms().empty());
  report("north");
  pass(1);
  ASSERT_EQ(alarms().size(), 1U);
  const nlohmann::json sites = overview_json(table_)["sites"];
  EXPECT_EQ(sites[0]["name"], "south");
  EXPECT_EQ(sites[0]["state"], "down");
  EXPECT_EQ(sites[1]["state"], "invited");
  now_.steady += std::chrono::hours(1);
  restart();
  pass(100);
  EXPECT_EQ(alarms().size(), 1U);
  report("south");
  ASSERT_EQ(alarms().size(), 2U);
  EXPECT_TRUE(alarms()[1].is_end);
  EXPECT_EQ(alarms()[1].start_ms, alarms()[0].start_ms);
}

TEST_F(SiteTableTest, TheOthersFollowTheFirst) {
  roll_out("v2", "south");
  EXPECT_EQ(report("north"), "v1");
  EXPECT_EQ(report("south"), "v2");
  EXPECT_EQ(report("south", Phase::kTrial), "v2");
  // No site can speak for the first.
  EXPECT_EQ(report("north", Phase::kDone), "v1");
  EXPECT_EQ(report("north", Phase::kFailed), "v1");
  report("south", Phase::kDone);
  EXPECT_EQ(report("north"), "v2");
  // A site that was off gets the last accepted version while the next is on trial.
  roll_out("v3", "south");
  EXPECT_EQ(report("east"), "v2");
}

TEST_F(SiteTableTest, AFailureStopsItWithOneAlarmUntilItIsConfirmed) {
  roll_out("bad");
  EXPECT_EQ(report("north"), "bad");
  restart();
  EXPECT_EQ(report("south"), "v1");
  report("north", Phase::kFailed);
  EXPECT_EQ(report("north", Phase::kFailed), "v1");
  EXPECT_EQ(report("south"), "v1");
  EXPECT_EQ(alarms().size(), 1U);
  EXPECT_EQ(overview_json(table_)["rollout"]["state"], "stopped");
  command(confirmed(table_.rollout(), table_.reports().progress, 0).value());
  EXPECT_EQ(report("south"), "v1");
  EXPECT_EQ(report("north"), "bad");
  EXPECT_TRUE(table_.rollout().wanted.is_confirmed);
}

TEST_F(SiteTableTest, AFirstSiteWithoutSuchATaskOrThatIsRemovedMakesRoom) {
  roll_out("v2");
  report("north");
  report("north", Phase::kSkipped);
  EXPECT_EQ(report("north", Phase::kSkipped), "v1");
  EXPECT_EQ(report("south"), "v2");
  roster_.sites.erase("south");
  command(table_.rollout());
  EXPECT_FALSE(table_.see("south", {}, now_));
  EXPECT_FALSE(table_.offers("south", "v2"));
  EXPECT_EQ(report("east"), "v2");
}

TEST_F(SiteTableTest, AReturnReachesAllAtOnceAndOnlyOnce) {
  EXPECT_FALSE(returned(table_.rollout(), 0));
  roll_out("v2");
  report("north");
  report("north", Phase::kDone);
  command(returned(table_.rollout(), 0).value());
  EXPECT_EQ(report("south"), "v1");
  EXPECT_EQ(table_.rollout().wanted.withdrawn, "v2");
  EXPECT_FALSE(returned(table_.rollout(), 0));
}

TEST_F(SiteTableTest, ASiteThatJoinsGetsNoUntriedVersion) {
  roll_out("v2", "east");
  EXPECT_EQ(table_.see("east", {}, now_).value().order.id, "v1");
}

TEST_F(SiteTableTest, ARestartIsNoTwinButASecondMachineIs) {
  const auto is_refused = [&](const char* run) { return table_.see("north", {.run = run}, now_).value().is_twin; };
  for (const char* run : {"first", "second", "second", "copy"}) EXPECT_FALSE(is_refused(run));
  EXPECT_FALSE(table_.has_twin("north"));
  EXPECT_FALSE(is_refused("second"));
  EXPECT_TRUE(is_refused("copy"));
  EXPECT_TRUE(table_.has_twin("north"));
  pass(181);
  EXPECT_FALSE(is_refused("copy"));
  EXPECT_FALSE(table_.has_twin("north"));
}

}  // namespace
}  // namespace tideline::multisite
