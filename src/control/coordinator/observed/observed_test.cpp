// The parts that observe a site: health, speed, costs and rates.
#include "control/coordinator/parts_fixture.h"
#include "planning/fleet/site.h"
#include "planning/fleet/site_schedule.h"

namespace tideline::fleet {
namespace {

using namespace std::chrono_literals;
using ObservedTest = PartsTest;

TEST_F(ObservedTest, ADeadNodeIsReportedOnceWithItsTasksAndEntersTheBasis) {
  start(camera("door"));
  dead_ = {kServer};
  for (int probes = 0; probes < 2; ++probes) parts_->health.probes().probe_all();
  EXPECT_TRUE(parts_->health.update());
  EXPECT_FALSE(parts_->health.update());
  ASSERT_EQ(parts_->health.silent_nodes().size(), 1U);
  EXPECT_THAT(parts_->health.silent_nodes()[0].tasks, testing::ElementsAre("door"));
  EXPECT_TRUE(is_route_down(parts_->speed.facts(), task("door")));
  EXPECT_EQ(parts_->speed.update(), "node 'cloud' is down");
  EXPECT_TRUE(parts_->speed.facts().basis.nodes.contains(kServer));
  EXPECT_THAT(log_, has_line("health: dead or unprofiled nodes: [cloud]"));
  EXPECT_THAT(log_, has_line("speed: new basis: node 'cloud' is down"));
}

TEST(SiteFactsTest, ABrokenPathConcernsOnlyRoutesThatTakeIt) {
  const NodesSeen seen{.dead = {}, .broken = {{.source = 0, .node = 5, .gateway = 3}}};
  EXPECT_TRUE(crosses_outage(seen, {0, 3, 5}));
  EXPECT_FALSE(crosses_outage(seen, {0, 4, 5}));
  EXPECT_FALSE(crosses_outage(seen, {1, 3, 5}));
}

TEST_F(ObservedTest, ACameraLoadThatHasStoppedItsTaskExpires) {
  host("door")->frames.load = {.format = {.width = 64, .height = 64}, .cores = 1000};
  start(camera("door"));
  for (int seconds = 0; seconds < 60 && task("door").run.runner; ++seconds) run(1s);
  ASSERT_EQ(task("door").state(), TaskState::kRefused);
  host("door")->frames.load.cores = 0.0001;
  run(60s);
  EXPECT_EQ(task("door").state(), TaskState::kRunning);
  EXPECT_THAT(log_, has_line("does not fit with its camera's measured load"));
}

TEST_F(ObservedTest, ABacklogCountsAgainstATaskThatDropsNothing) {
  start(camera("door"));
  ManagedTask& door = task("door");
  door.task.drop = "none";
  door.task.rate_hz = 2;
  const auto share_after = [&](Millis latency) {
    for (int second = 0; second < 80; ++second) {
      door.io.tally->answered(latency, door.task.deadline);
      clock_.advance(1s);
    }
    return achieved_share(door, clock_.now()).value_or(-1);
  };
  EXPECT_EQ(share_after(door.task.deadline / 2), 1) << "its source sends no more";
  EXPECT_NEAR(share_after(2 * door.task.deadline), 0.5, 0.02);
}

RateWindow window_with(std::uint64_t on_time, std::uint64_t dropped = 0) {
  return {.length = 10s, .wanted_hz = 5, .counts = {.requests = on_time + dropped, .dropped = dropped}};
}

TEST(RateWindowTest, ATenthOfTheResultsMustBeMissing) {
  EXPECT_FALSE(window_with(46, 4).is_short());
  EXPECT_TRUE(window_with(45, 5).is_short());
  EXPECT_TRUE(window_with(30).is_short()) << "frames that never became requests";
  EXPECT_FALSE((RateWindow{.length = 10s, .wanted_hz = 0.05, .counts = {}}).is_short());
  EXPECT_FALSE((RateWindow{.length = 10s, .counts = {}}).is_short()) << "a client that sends nothing";
  EXPECT_TRUE((RateWindow{.length = 10s, .counts = {.requests = 1, .late = 1}}).is_short());
}

TEST(SlowSpellTest, FadesAreOneSpellAndALongOneIsReportedEverLessOften) {
  using enum SlowSpell::Report;
  SlowSpell spell;
  EXPECT_EQ(spell.add(window_with(50)), kNone);
  EXPECT_EQ(spell.add(window_with(20)), kSlow);
  EXPECT_EQ(spell.add(window_with(20)), kSlow) << "the first whole window";
  for (const std::uint64_t on_time : {50, 50, 20, 50, 50}) EXPECT_EQ(spell.add(window_with(on_time)), kNone);
  EXPECT_EQ(spell.add(window_with(50)), kRecovered);
  EXPECT_EQ(spell.total().length, 50s);
  EXPECT_EQ(spell.total().on_time(), 160U);
  int lines = 0;
  for (int window = 0; window < 360; ++window) lines += spell.add(window_with(20)) == kSlow ? 1 : 0;
  EXPECT_EQ(lines, 10) << "in an hour";
}

TEST_F(ObservedTest, TheNormalLogSaysWhyATaskWasSlow) {
  start(camera("door", 4));
  set_log_level(LogLevel::kInfo);
  const auto deliver = [&](int seconds, int results_per_s) {
    for (; seconds > 0; --seconds) {
      host("door")->frames.read += 4;
      for (int i = 0; i < results_per_s; ++i) task("door").io.tally->answered(10ms, 2s);
      task("door").io.tally->dropped(4 - results_per_s);
      parts_->io.use().add(link_name(parts_->wanted.cluster(), link_between(parts_->wanted.cluster(), kGateway, kServer)),
                           25'000);
      run(1s);
    }
  };
  deliver(30, 4);
  EXPECT_THAT(log_, testing::Not(has_line("is slow")));
  deliver(90, 1);
  EXPECT_THAT(log_, has_line("task 'door' is slow: 1 of 4 results/s on time in the last 10 s (30 dropped, 0 late, 0 failed)"));
  EXPECT_THAT(log_, has_line("link gw1 -> cloud carried 200 kbit/s of the stated 8 Mbit/s"));
  deliver(50, 4);
  EXPECT_THAT(log_.back(), testing::StartsWith("task 'door' has its rate again"));
}

TEST_F(ObservedTest, ALinkWithoutResultsIsNamedAsSuch) {
  start(camera("door", 4));
  for (int seconds = 0; seconds < 30; ++seconds) {
    host("door")->frames.read += 4;
    task("door").io.tally->dropped(4);
    run(1s);
  }
  EXPECT_THAT(log_, has_line("no result came over link gw1 -> cloud"));
}

TEST_F(ObservedTest, ACameraBelowItsRateIsReportedOnceAndItsTaskIsNotSlow) {
  start(camera("door", 5));
  for (int seconds = 0; seconds < 200; ++seconds) {
    host("door")->frames.read += 2;
    for (int i = 0; i < 2; ++i) task("door").io.tally->answered(10ms, 2s);
    run(1s);
  }
  EXPECT_THAT(log_, testing::Not(has_line("is slow")));
  EXPECT_THAT(log_, testing::Contains("task 'door' wants 5 frames/s, but its source delivers only 2").Times(1));
}

}  // namespace
}  // namespace tideline::fleet
