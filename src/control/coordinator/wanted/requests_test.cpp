// WantedFleet, and the requests that change it.
#include "control/coordinator/parts_fixture.h"

namespace tideline::fleet {
namespace {

using namespace std::chrono_literals;

class RequestTest : public PartsTest {
 protected:
  static std::unique_ptr<FleetRequest> submission(const std::string& name) {
    const nlohmann::json keys{{"name", name},  {"model", "net"},   {"source", "gw1"},
                              {"rate", "1/s"}, {"deadline", "2s"}, {"frames", {{"camera", name}}}};
    return make_submission({.command = ControlCommand::kSubmit, .task = keys.dump(), .name = {}});
  }
  Result<nlohmann::json> reload(CoordinatorSetup next) {
    HeldModels models = hold_models(next.fleet, next.models, next.groups, next.owner, {}, {}).value();
    return reply_to(make_reload(std::move(next), std::move(models)));
  }
};

TEST_F(RequestTest, ASubmissionRepliesWhenItsTaskRunsAndSurvivesARestart) {
  start(camera("door"));
  EXPECT_EQ(reply_to(submission("yard")).value()["tasks"][0]["admitted"], true);
  EXPECT_EQ(task("yard").state(), TaskState::kRunning);
  EXPECT_THAT(log_, has_line("request: submitted"));
  EXPECT_FALSE(reply_to(submission("yard")));
  EXPECT_THAT(log_, has_line("request: the submission is refused"));
  start(camera("door"));
  EXPECT_EQ(task("yard").state(), TaskState::kRunning);
}

TEST_F(RequestTest, AChangeThatCannotBeStoredHasNoEffect) {
  start(camera("door") + camera("gate"));
  store_->is_full = true;
  EXPECT_EQ(reply_to(submission("yard")).error().message, "the disk is full");
  EXPECT_EQ(reply_to(make_removal("door")).error().message, "the disk is full");
  store_->is_full = false;
  run(1s);
  EXPECT_EQ(host("yard")->deployments, 0);
  EXPECT_EQ(host("door")->deployments, 1);
  EXPECT_FALSE(host("door")->route.empty());
  ASSERT_EQ(store_->stored.tasks.size(), 2U);
  EXPECT_EQ(store_->stored.tasks[0].name, "door");
  EXPECT_FALSE(store_->stored.tasks[0].removed);
}

TEST_F(RequestTest, ARemovedTaskOfTheFileStaysRemovedAndItsNameIsFree) {
  start(camera("door") + camera("gate"));
  ASSERT_TRUE(reply_to(make_removal("door")));
  EXPECT_TRUE(host("door")->route.empty());
  EXPECT_EQ(reply_to(make_removal("door")).error().code, ErrorCode::kNotFound);
  start(camera("door") + camera("gate"));
  EXPECT_EQ(parts_->wanted.find("door"), nullptr);
  ASSERT_TRUE(reply_to(submission("door")));
  EXPECT_EQ(parts_->wanted.tasks().size(), 2U);
}

TEST_F(RequestTest, AReloadRestartsOnlyTheTasksThatItChanges) {
  start(camera("door") + camera("gate") + camera("shed"));
  const TaskRunner* const runner = task("door").run.runner.get();
  const nlohmann::json changes = reload(setup_for(camera("door", 1, 5) + camera("gate", 2) + camera("yard"))).value();
  run(1s);
  EXPECT_EQ(changes["restarted"], nlohmann::json({"gate"}));
  EXPECT_EQ(changes["removed"]["tasks"], nlohmann::json({"shed"}));
  EXPECT_EQ(task("door").run.runner.get(), runner);
  EXPECT_EQ(task("door").task.priority, 5);
  EXPECT_EQ(task("yard").state(), TaskState::kRunning);
  EXPECT_TRUE(host("shed")->route.empty());
}

TEST_F(RequestTest, ACameraContinuesWithALongerDeadline) {
  const auto door = [](int seconds) {
    return fmt::format("  - {{name: door, model: net, source: gw1, rate: 1/s, deadline: {}s, frames: 'rtsp://127.0.0.1/door'}}\n",
                       seconds);
  };
  start(door(40));
  const TaskRunner* const runner = task("door").run.runner.get();
  EXPECT_TRUE(reload(setup_for(door(50))).value()["restarted"].empty());
  run(1s);
  EXPECT_EQ(task("door").run.runner.get(), runner);
  EXPECT_EQ(task("door").io.deadline->load(), 50s);
  EXPECT_EQ(task("door").run.deployed.ways.at(0).contract.deadline, Millis(50s));
}

}  // namespace
}  // namespace tideline::fleet
