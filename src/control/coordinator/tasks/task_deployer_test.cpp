// TaskDeployer, TaskUploads and TaskIo.
#include "control/coordinator/parts_fixture.h"
#include "core/base/refusals.h"

namespace tideline::fleet {
namespace {

using namespace std::chrono_literals;
using DeployerTest = PartsTest;

TEST_F(DeployerTest, EachTransitionIsLoggedWithItsEvent) {
  start(camera("door"));
  std::erase_if(log_, [](const std::string& line) { return !line.starts_with("task 'door'"); });
  EXPECT_THAT(log_, testing::ElementsAre("task 'door': down -> waiting on Assigned(other_nodes=true)",
                                         "task 'door': waiting -> starting on Checked(current=false can_deploy=true)",
                                         "task 'door': starting -> running on Deployed"));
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
  CoordinatorSetup setup = setup_for(camera("door"));
  setup.fleet.cluster.nodes[kServer].host = "127.0.0.2";
  open(std::move(setup));
  run(3s);
  EXPECT_THAT(host("door")->route, testing::ElementsAre("gw1"));
  EXPECT_EQ(parts_->status.view()->tasks.at(0).routes.at(0).server, "gw1");
  transfers_.at(0).set_value(Error{ErrorCode::kDisconnected, "no connection"});
  run(1s);
  EXPECT_EQ(transfers_.size(), 1U) << "before the retry is due";
  run(lifecycle::kRedeployDelay);
  transfers_.at(1).set_value({});
  run(1s);
  EXPECT_THAT(host("door")->route, testing::Contains("cloud"));
  EXPECT_EQ(parts_->planner.switches().count(), 0U);
}

TEST_F(DeployerTest, OnlyTheRefusedTasksLeaveAServerAndThoseThatNeedItWait) {
  for (const char* name : {"door", "pinned", "urgent"})
    host(name)->server_refusal = with_node({ErrorCode::kPermissionDenied, "node cloud: no"}, "cloud");
  start(camera("door", 0.2) + camera("yard", 0.2) +
        "  - {name: pinned, model: net, source: gw1, rate: 0.2/s, deadline: 2s, node: cloud, frames: {camera: p}}\n"
        "  - {name: urgent, model: net, source: gw1, rate: 0.2/s, deadline: 590ms, frames: {camera: u}}\n");
  run(4s);
  EXPECT_THAT(host("door")->route, testing::ElementsAre("gw1"));
  EXPECT_THAT(host("yard")->route, testing::Contains("cloud"));
  for (const char* name : {"pinned", "urgent"}) {
    EXPECT_EQ(task(name).state(), TaskState::kDown);
    EXPECT_THAT(task(name).run.life.cause.message, testing::HasSubstr("node cloud: no"));
  }
  for (const char* name : {"door", "pinned", "urgent"}) host(name)->server_refusal.reset();
  for (std::promise<Status>& rehearsal : transfers_) rehearsal.set_value({});
  run(15s);
  for (const char* name : {"door", "pinned", "urgent"}) EXPECT_THAT(host(name)->route, testing::Contains("cloud")) << name;
}

TEST_F(DeployerTest, AStricterPrivacySettingEndsARouteBeforeItsSuccessorWorks) {
  start(camera("door"));
  const auto next = parts_->wanted.make_task(task("door").task, "", {});
  next->task.keep_on_source = 1;
  parts_->deployer.hand_over(task("door"), *next, false);
  EXPECT_FALSE(next->run.predecessor);
  EXPECT_TRUE(host("door")->route.empty());
}

TEST_F(DeployerTest, AnEditWhoseShareIsRefusedKeepsTheWorkingRouteMeanwhile) {
  start(camera("door"));
  ManagedTask& door = task("door");
  door.run.predecessor = std::move(door.run.runner);
  door.run.life = {};
  host("door")->server_refusal =
      Error{ErrorCode::kOverloaded, "node cloud: cannot reserve 88 % of the engine", ErrorReason::kShareRefused, "cloud"};
  parts_->deployer.assign(door, false);
  run(lifecycle::kRetryTime - 1s);
  EXPECT_TRUE(door.run.predecessor);
  EXPECT_THAT(host("door")->route, testing::Contains("cloud"));
  run(5s);
  EXPECT_FALSE(door.run.predecessor);
  EXPECT_EQ(door.state(), TaskState::kRunning);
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
