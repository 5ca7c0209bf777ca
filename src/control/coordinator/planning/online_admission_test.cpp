// Online policies in a coordinator, compared with the simulator of `tideline schedule`.
#include <random>

#include "control/coordinator/parts_fixture.h"
#include "core/platform/files.h"
#include "planning/fleet/arrival_history.h"
#include "planning/fleet/online_arrivals.h"
#include "planning/schedule/online/run.h"

namespace tideline::fleet {
namespace {

using testing::HasSubstr;

// The uplinks carry ten inputs a second. The first gateway needs 200 ms for the first block, and the second one 80 ms.
class OnlineTest : public PartsTest {
 protected:
  using Entries = std::vector<nlohmann::json>;
  // For each task that runs, the blocks on its gateway.
  using Running = std::map<std::string, std::uint32_t>;

  // With this deadline only the capacities count, as in the simulator.
  static nlohmann::json entry(const std::string& name, double rate_hz, const std::string& source = "gw1") {
    return {{"name", name},      {"model", "net"},
            {"source", source},  {"rate", fmt::format("{}/s", rate_hz)},
            {"deadline", "60s"}, {"frames", {{"camera", name}}}};
  }
  static Entries random_entries(std::uint32_t seed, int count) {
    std::mt19937 random(seed);
    Entries entries;
    for (int n = 0; n < count; ++n) {
      const double rate_hz = static_cast<double>(400 + random() % 4000) / 1000;
      entries.push_back(entry(fmt::format("t{}", n), rate_hz, random() % 4 == 0 ? "gw2" : "gw1"));
    }
    return entries;
  }
  CoordinatorSetup setup_with(const std::string& policy, const Entries& file) {
    std::string tasks;
    for (const nlohmann::json& one : file) tasks += "  - " + one.dump() + "\n";
    CoordinatorSetup setup = setup_for(tasks);
    setup.fleet.cluster.nodes[kGateway + 1].slowdown = 20;
    setup.fleet.past_tasks = past_tasks_;
    setup.plan.policy = policy;
    return setup;
  }
  schedule::Instance instance_of(const Entries& entries) {
    const CoordinatorSetup setup = setup_with("price", entries);
    return online_instance(setup.fleet, setup.profiles).value();
  }
  void restart(const std::string& policy, const Entries& file) {
    open(setup_with(policy, file));
    run(std::chrono::seconds(1));
  }
  void start_afresh(const std::string& policy, const Entries& file) {
    close();
    store_->stored = {.owner = "test"};
    restart(policy, file);
  }
  Result<nlohmann::json> submit(const nlohmann::json& keys, std::uint32_t moves = 0) {
    TIDELINE_TRY(
        const nlohmann::json reply,
        reply_to(make_submission({.command = ControlCommand::kSubmit, .task = keys.dump(), .moves = moves, .name = {}})));
    run(std::chrono::milliseconds(500));
    return reply["tasks"][0];
  }
  Running running() const {
    Running all;
    for (const auto& one : parts_->wanted.tasks())
      if (one->state() == TaskState::kRunning) all[one->name()] = one->assigned.plan.blocks;
    return all;
  }
  // The first layer of these instances is the cut at the input.
  static Running running_in(const schedule::Instance& instance, const std::vector<std::uint32_t>& layers) {
    Running all;
    for (std::size_t j = 0; j < layers.size(); ++j)
      if (layers[j] > 0) all[instance.task_names[j]] = layers[j] - 1;
    return all;
  }

  std::shared_ptr<const schedule::Instance> past_tasks_;
};

TEST_F(OnlineTest, EveryPolicyDecidesAsInTheSimulator) {
  constexpr std::size_t kInFile = 5, kRestartAfter = 12;
  const Entries entries = random_entries(14, 16);
  const Entries file(entries.begin(), entries.begin() + kInFile);
  const schedule::Instance instance = instance_of(entries);
  past_tasks_ = std::make_shared<const schedule::Instance>(instance_of(random_entries(2, 16)));
  std::vector<schedule::Event> events = schedule::all_arrive(instance);
  events.insert(events.begin() + 10, {schedule::Event::Kind::kDepart, 6});
  events.insert(events.begin() + 8, {schedule::Event::Kind::kDepart, 2});
  std::set<std::vector<Running>> courses;
  std::uint64_t evicted = 0, recut = 0;
  for (const schedule::OnlinePolicyEntry& listed : schedule::online_policies()) {
    const std::string policy(listed.name);
    SCOPED_TRACE(policy);
    std::vector<Running> expected;
    const auto record = [&](const std::vector<std::uint32_t>& layers) {
      expected.push_back(running_in(instance, layers));
      return Status();
    };
    const auto simulated =
        schedule::run_online(policy, {.instance = instance, .history = past_tasks_.get()}, events, {.after_event = record});
    ASSERT_TRUE(simulated) << simulated.error().message;
    evicted += simulated->schedule.evicted;
    recut += simulated->schedule.recut;
    courses.insert(expected);

    start_afresh(policy, file);
    ASSERT_EQ(running(), expected[kInFile - 1]);
    for (std::size_t n = kInFile; n < events.size(); ++n) {
      const std::string& name = instance.task_names[events[n].task];
      if (events[n].kind == schedule::Event::Kind::kArrive) {
        ASSERT_EQ(submit(entries[events[n].task]).value()["admitted"], expected[n].contains(name)) << name;
      } else if (parts_->wanted.find(name) != nullptr) {
        ASSERT_TRUE(reply_to(make_removal(name)));
      }
      if (n == kRestartAfter) restart(policy, file);
      ASSERT_EQ(running(), expected[n]) << "after event " << n;
    }
  }
  // The arrivals tell the policies apart.
  EXPECT_GE(courses.size(), 8U);
  EXPECT_GT(evicted, 0U);
  EXPECT_GT(recut, 0U);
}

TEST_F(OnlineTest, APlanIsTheSimulationOfItsOwnTasks) {
  const Entries entries = random_entries(3, 16);
  const schedule::Instance instance = instance_of(entries);
  for (const char* policy : {"zcl", "li2018-theta", "lbf"}) {
    const CoordinatorSetup setup = setup_with(policy, entries);
    const FleetPlan plan = plan_fleet(setup.fleet, setup.profiles, setup.plan).value();
    Running planned;
    for (std::size_t j = 0; j < entries.size(); ++j)
      if (plan.tasks[j].admitted) planned[instance.task_names[j]] = plan.tasks[j].blocks;
    const auto simulated = schedule::run_online(policy, {.instance = instance, .history = &instance}, all_arrive(instance));
    EXPECT_EQ(planned, running_in(instance, simulated.value().schedule.layers)) << policy;
    start_afresh(policy, entries);
    EXPECT_EQ(running(), planned) << policy;
  }
}

// On an empty gateway, this policy admits up to e^2 times the smallest demand that it has seen.
TEST_F(OnlineTest, TheFleetsOwnArrivalsOutlastTheirTasksAndARestart) {
  const Entries file{entry("door", 1, "gw2")};
  start_afresh("li2018-theta", file);
  EXPECT_EQ(submit(entry("yard", 1)).value()["admitted"], true);
  start_afresh("li2018-theta", file);
  ASSERT_EQ(submit(entry("tiny", 0.05)).value()["admitted"], true);
  ASSERT_TRUE(reply_to(make_removal("tiny")));
  restart("li2018-theta", file);
  EXPECT_EQ(submit(entry("yard", 1)).value()["why"], "policy 'li2018-theta' refuses it, although it fits");
  EXPECT_THAT(schedule::parse_instance(store_->stored.arrivals, "state").value().task_names,
              testing::ElementsAre("door", "tiny", "yard"));
  // An operator overrules the policy.
  EXPECT_EQ(submit(entry("yard", 1), 1).value()["admitted"], true);
}

TEST_F(OnlineTest, ARestartedTaskArrivesAgainOnlyWithAnotherDemand) {
  start_afresh("first-fit", {entry("door", 1), entry("yard", 1)});
  const auto arrival_after = [&](const nlohmann::json& door) {
    CoordinatorSetup next = setup_with("first-fit", {door, entry("yard", 1)});
    HeldModels models = hold_models(next.fleet, next.models, next.groups, next.owner, {}, {}).value();
    EXPECT_EQ(reply_to(make_reload(std::move(next), std::move(models))).value()["restarted"], nlohmann::json({"door"}));
    run(std::chrono::seconds(1));
    return task("door").assigned.verdict.arrival;
  };
  nlohmann::json door = entry("door", 1);
  door["frames"]["camera"] = "porch";
  EXPECT_EQ(arrival_after(door), 1U);
  EXPECT_EQ(arrival_after(entry("door", 2)), 3U);
}

TEST_F(OnlineTest, AnEvictionIsFinalAndSparesHigherPriorities) {
  nlohmann::json important = entry("important", 0.5);
  important["priority"] = 1;
  start_afresh("fifo", {important, entry("old", 8)});
  store_->is_full = true;
  EXPECT_EQ(submit(entry("new", 8)).error().message, "the disk is full");
  store_->is_full = false;
  parts_->planner.replan();
  EXPECT_EQ(task("old").state(), TaskState::kRunning);
  EXPECT_EQ(submit(entry("new", 8)).value()["evicted"], nlohmann::json({"old"}));
  ASSERT_TRUE(reply_to(make_removal("new")));
  run(std::chrono::seconds(40));
  EXPECT_EQ(task("important").state(), TaskState::kRunning);
  EXPECT_EQ(task("old").state(), TaskState::kRefused);
  EXPECT_EQ(task("old").run.life.cause.message, "policy 'fifo' has evicted it for 'new'");
  EXPECT_TRUE(host("old")->route.empty());
  // Under another policy all tasks arrive again.
  CoordinatorSetup next = setup_with("first-fit", {important, entry("old", 8)});
  HeldModels models = hold_models(next.fleet, next.models, next.groups, next.owner, {}, {}).value();
  ASSERT_TRUE(reply_to(make_reload(std::move(next), std::move(models))));
  run(std::chrono::seconds(1));
  EXPECT_EQ(task("old").state(), TaskState::kRunning);
  EXPECT_EQ(parts_->planner.plan().policy, "first-fit");
}

TEST_F(OnlineTest, NoPolicyMakesATaskLate) {
  // Only the cut at the input takes less than 130 ms, and then the uplink must not be busy.
  nlohmann::json urgent = entry("urgent", 2);
  urgent["deadline"] = "130ms";
  start_afresh("fifo", {urgent});
  // The mean loads fit, so the policy admits it and evicts nothing.
  const nlohmann::json verdict = submit(entry("heavy", 6)).value();
  EXPECT_EQ(verdict["admitted"], false);
  EXPECT_EQ(running(), (Running{{"urgent", 0}}));
}

TEST_F(OnlineTest, AdmittedTasksFailOverAndReturnToTheirCuts) {
  start_afresh("zcl", {entry("door", 1)});
  ASSERT_EQ(running(), (Running{{"door", 1}}));
  dead_.insert(kServer);
  run(std::chrono::seconds(15));
  EXPECT_EQ(running(), (Running{{"door", 3}}));
  dead_.clear();
  run(std::chrono::seconds(60));
  EXPECT_EQ(running(), (Running{{"door", 1}}));
}

TEST_F(OnlineTest, AnOfflinePolicyGivesASubmittedTaskItsCut) {
  start_afresh("li2018", {entry("door", 1)});
  EXPECT_EQ(submit(entry("yard", 1)).value()["cut"], "conv");
  start_afresh("price", {entry("door", 1)});
  EXPECT_EQ(submit(entry("yard", 1)).value()["cut"], "the input");
}

TEST_F(OnlineTest, RefusesWhatAPolicyCannotUse) {
  start_afresh("zcl", {entry("door", 1)});
  nlohmann::json pinned = entry("pinned", 1);
  pinned["node"] = "gw1";
  EXPECT_THAT(submit(pinned).error().message, HasSubstr("is pinned with `node`"));
  EXPECT_THAT(fleet_with(camera("door"), "policy: fifo\nhistory: arrivals").error().message, HasSubstr("does not learn"));

  const TempFolder folder = TempFolder::make("history").value();
  const auto load = [&](const schedule::Instance& history) {
    EXPECT_TRUE(write_file_atomic(folder.path() + "/past.json", write_instance(history)));
    return load_history(folder.path() + "/past.json", parts_->wanted.cluster());
  };
  schedule::Instance history = instance_of({entry("door", 1)});
  EXPECT_TRUE(load(history).value() == history);
  history.tasks[0].latency_s = 0.2;
  EXPECT_THAT(load(history).error().message, HasSubstr("not mean loads"));
  history.server_names = {"elsewhere"};
  EXPECT_THAT(load(history).error().message, HasSubstr("no node of the cluster"));
  history.server_names.clear();
  EXPECT_THAT(load(history).error().message, HasSubstr("have no names"));
}

}  // namespace
}  // namespace tideline::fleet
