// TaskDeployer, TaskUploads and TaskIo.
#include "control/coordinator/parts_fixture.h"

namespace tideline::fleet {
namespace {

using namespace std::chrono_literals;
using DeployerTest = PartsTest;

TEST_F(DeployerTest, EachTransitionIsLoggedWithItsEvent) {
  start(camera("door"));
  std::erase_if(log_, [](const std::string& line) { return !line.starts_with("task 'door'"); });
  EXPECT_THAT(log_, testing::ElementsAre("task 'door': down -> waiting on Assigned(other_nodes=true)",
                                         "task 'door': waiting -> starting on Checked(current=false local=false can_deploy=true)",
                                         "task 'door': starting -> running on Deployed(local=false)"));
}

TEST_F(DeployerTest, ALostPlanIsInstalledAgainWithoutANewPlan) {
  start(camera("door"));
  host("door")->is_lost = true;
  run(3s);
  EXPECT_EQ(host("door")->deployments, 2);
  EXPECT_EQ(task("door").run.life.phase, lifecycle::Phase::kRunning);
  EXPECT_EQ(parts_->planner.switches().count(), 0U);
}

TEST_F(DeployerTest, ARunnerThatCannotFollowItsPlanStopsAndReturnsLater) {
  start(camera("door"));
  host("door")->refusal = Error{ErrorCode::kInternal, "the engine has failed"};
  dead_ = {kServer};
  run(3s);
  EXPECT_EQ(task("door").state(), TaskState::kRunning);
  run(3s);
  EXPECT_EQ(task("door").state(), TaskState::kDown);
  EXPECT_EQ(task("door").run.life.cause.message, "the engine has failed");
  EXPECT_TRUE(host("door")->route.empty());
  EXPECT_THAT(log_, has_line("its deployments have failed for too long"));
  host("door")->refusal.reset();
  run(15s);
  EXPECT_THAT(host("door")->route, testing::ElementsAre("gw1"));
}

TEST_F(DeployerTest, ATaskThatLacksSharesWaitsForASlowSwitchButNotForAFailedOne) {
  start(camera("door", 0.2) + camera("yard", 0.2));
  host("door")->refusal = Error{ErrorCode::kOverloaded, "cannot reserve"};
  host("door")->is_lost = true;
  lifecycle::State& yard = task("yard").run.life;
  yard.phase = lifecycle::Phase::kSwitching;
  run(10s);
  EXPECT_THAT(log_, testing::Not(has_line("its deployments have failed for too long")));
  EXPECT_EQ(task("door").state(), TaskState::kRunning);
  yard.failing_since = clock_.now();
  run(6s);
  EXPECT_THAT(log_, has_line("its deployments have failed for too long"));
}

TEST_F(DeployerTest, CamerasContinueWithoutTheCoordinatorUnlessTheFleetIsTakenDown) {
  start(camera("door"));
  close();
  EXPECT_FALSE(host("door")->route.empty());
  start(camera("door"));
  parts_->deployer.shut_down(true);
  EXPECT_TRUE(host("door")->route.empty());
}

TEST_F(DeployerTest, AnUploadIsRetriedAfterAnOutageAndItsTaskRunsLocallyMeanwhile) {
  start(camera("door"));
  ManagedTask& door = task("door");
  // The pool has no thread, so no attempt ever runs.
  ThreadPool pool(0);
  TaskUploads uploads(parts_->wanted, parts_->speed, parts_->transport, parts_->wakeup, pool, pool);
  door.run.life.is_lost = true;
  door.run.upload = std::make_unique<SegmentUpload>();
  SegmentUpload& upload = *door.run.upload;
  upload.plans = {door.assigned.place->ways.at(0).plan};
  const auto end_attempt = [&](Status outcome) {
    std::promise<Status> promise;
    promise.set_value(std::move(outcome));
    upload.attempt = promise.get_future();
    uploads.follow(door);
  };
  end_attempt(Error{ErrorCode::kDisconnected, "no connection"});
  EXPECT_TRUE(door.run.needs_local());
  EXPECT_FALSE(upload.attempt.valid()) << "before the retry is due";
  clock_.advance(lifecycle::kRedeployDelay);
  uploads.follow(door);
  EXPECT_TRUE(upload.attempt.valid());
  end_attempt({});
  EXPECT_FALSE(door.run.awaits_upload());
}

TEST_F(DeployerTest, ASinkCountsEachOutcomeOfARequest) {
  start(camera("door"));
  const RequestSink sink = parts_->io.sink_of(task("door"));
  sink.answered(10ms, {}, true);
  sink.answered(3s, {}, true);
  sink.failed({ErrorCode::kDeadlineExceeded, "timeout"});
  sink.dropped(2);
  const TaskCounters counters = task("door").io.tally->counters();
  EXPECT_EQ(std::tuple(counters.requests, counters.late, counters.failed, counters.dropped), std::tuple(5U, 2U, 1U, 2U));
}

}  // namespace
}  // namespace tideline::fleet
