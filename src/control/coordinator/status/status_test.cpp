// StateKeeper, StatusBoard and the views.
#include "control/coordinator/parts_fixture.h"

namespace tideline::fleet {
namespace {

using namespace std::chrono_literals;
using StatusTest = PartsTest;

TEST_F(StatusTest, StatisticsAreWrittenOnceAMinuteAndAFailedWriteIsRetried) {
  start(camera("door"));
  const int writes = store_->writes;
  task("door").io.tally->dropped(7);
  run(50s);
  EXPECT_EQ(store_->writes, writes);
  store_->is_full = true;
  run(15s);
  EXPECT_EQ(parts_->status.view()->state_error, "the disk is full");
  store_->is_full = false;
  run(1s);
  EXPECT_EQ(store_->stored.tasks.at(0).counters.dropped, 7U);
  EXPECT_THAT(parts_->news.take(),
              testing::ElementsAre("the disk is full; continuing and retrying", "the state file is writable again"));
}

TEST_F(StatusTest, TheStartIsNoNewsAndTasksThatMoveTogetherShareALine) {
  open(setup_for(camera("a", 0.1) + camera("b", 0.1) + camera("c", 0.1) + camera("d", 0.1)));
  EXPECT_FALSE(parts_->status.has_started());
  run(1s);
  EXPECT_TRUE(parts_->status.has_started());
  EXPECT_THAT(parts_->news.take(), testing::IsEmpty());
  dead_ = {kGateway};
  run(1s);
  EXPECT_THAT(parts_->news.take(), testing::Contains("node gw1 cannot be reached; it has 4 tasks"));
  dead_ = {};
  run(10s);
  EXPECT_THAT(parts_->news.take(), has_line("a, b, c and 1 more: running on cloud via gw1"));
}

TEST_F(StatusTest, AViewShowsThatACameraIsAwayAlthoughItsTaskIsDeployed) {
  start(camera("door"));
  host("door")->frames = {.why = "connection refused", .is_away = true, .away_since = 1};
  run(1s);
  const TaskView view = parts_->status.view()->tasks.at(0);
  EXPECT_EQ(view.state, TaskState::kAway);
  EXPECT_THAT(view.why, testing::EndsWith("connection refused"));
  EXPECT_GT(view.outage, Millis(0));
}

TEST_F(StatusTest, ASearchDoesNotHoldUpCountersOrSilentNodes) {
  start(camera("door"));
  const double before = parts_->status.view()->stored->seconds;
  dead_ = {kGateway};
  parts_->health.probes().probe_all();
  task("door").io.tally->dropped(7);
  clock_.advance(3s);
  const auto view = SearchThread([&] { parts_->refresh_status(); }).run([&] {
    while (parts_->status.view()->silent.empty()) std::this_thread::sleep_for(10ms);
    return parts_->status.view();
  });
  EXPECT_GE(view->stored->seconds, before + 3);
  EXPECT_EQ(view->stored->tasks.at(0).counters.dropped, 7U);
  EXPECT_THAT(parts_->news.take(), has_line("node gw1 cannot be reached"));
  run(1s);
  EXPECT_EQ(task("door").state(), TaskState::kDown) << "the next round still plans for it";
}

TEST_F(StatusTest, AStatusRequestGetsAViewAlsoWhenNobodyStores) {
  start(camera("door"));
  EXPECT_EQ(parts_->status.stored_view(), parts_->status.view());
  EXPECT_TRUE(parts_->status.take_store_request());
  EXPECT_FALSE(parts_->status.take_store_request());
}

}  // namespace
}  // namespace tideline::fleet
