#include "planning/fleet/tile_admission.h"

#include <algorithm>
#include <random>
#include <set>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "planning/fleet/readmit.h"
#include "planning/fleet/replan.h"
#include "planning/fleet/test_site.h"

namespace tideline::fleet {
namespace {

using ::testing::HasSubstr;

// Two convolutions of 400 ms on 128 x 128 points, the second with stride 4, and a dense layer of 4 ms.
Profile convolutions_profile() {
  const auto convolution = [](const char* name, std::int64_t stride) {
    const BlockReach side{.extent = stride + 2, .stride = stride, .padding = 1, .read = 128, .made = 128 / stride};
    return BlockProfile{.name = name, .time = Millis(400), .activation_bytes = 8'000'000, .reach = {side, side}};
  };
  Profile profile{.model_name = "net", .host = "test"};
  profile.blocks = {convolution("conv1", 1), convolution("conv2", 4), {.name = "dense", .time = Millis(4)}};
  for (const Bytes bytes : {200'000, 1'000'000, 100'000, 100}) profile.cuts.push_back({.bytes = bytes});
  return profile;
}

// Gateways gw1 and gw2 share their boards, which are gateways too. The uplinks are too slow for an image.
struct BoardSite {
  int boards = 3;
  double mbit_s = 1000;
  std::string memory = "1GB";
  std::string more = {};  // keys of the fleet

  Result<Fleet> with(const std::string& tasks) const {
    std::string nodes = "  - {name: cloud, tier: cloud, address: 127.0.0.1:1, memory: " + memory + "}\n";
    std::string links;
    int port = 1;
    const auto add = [&](const std::string& name) {
      nodes += fmt::format("  - {{name: {}, tier: edge, address: 127.0.0.1:{}, memory: {}}}\n", name, ++port, memory);
      links += fmt::format("  - {{from: {}, to: cloud, bandwidth: 100kbit/s, rtt: 20ms}}\n", name);
    };
    add("gw1");
    add("gw2");
    for (int board = 1; board <= boards; ++board) {
      add(fmt::format("b{}", board));
      for (const char* gateway : {"gw1", "gw2"})
        links += fmt::format("  - {{from: {}, to: b{}, bandwidth: {}Mbit/s, rtt: 1ms}}\n", gateway, board, mbit_s);
    }
    const std::string site = fmt::format("version: 2\nnodes:\n{}links:\n{}source: gw1\n", nodes, links);
    return parse_fleet(
        fmt::format("version: 1\ncluster: site.yaml\nmodels:\n  - {{name: net, file: net.onnx, profiles: p.json}}\n"
                    "{}\ntasks:\n{}",
                    more, tasks),
        "fleet.yaml", [&](const std::string&) { return parse_cluster(site, "site.yaml"); });
  }

  Result<FleetPlan> plan(const std::string& tasks) const {
    TIDELINE_TRY(const Fleet fleet, with(tasks));
    return plan_fleet(fleet, everywhere(fleet, convolutions_profile()), {});
  }
};

std::string task_line(const std::string& name, const std::string& source, int deadline_ms, const std::string& more = "",
                      double rate_hz = 0.5) {
  return fmt::format("  - {{name: {}, model: net, source: {}, rate: {}/s, deadline: {}ms{}}}\n", name, source, rate_hz,
                     deadline_ms, more);
}

template <typename T>
std::string error_text(const Result<T>& result) {
  return result ? "no error" : result.error().message;
}

TEST(TileAdmission, TilesAvoidNodesWithAPowerBudget) {
  const auto plan_with_budget_on = [](const std::string& node) {
    Fleet fleet = BoardSite{.boards = 4}.with(task_line("a", "gw1", 500)).value();
    fleet.cluster.nodes[node_index(fleet.cluster, node)].power = Power{.compute_w = 1};
    fleet.power_budget_w[node] = 100;
    return plan_fleet(fleet, everywhere(fleet, convolutions_profile()), {});
  };
  EXPECT_THAT(plan_with_budget_on("b1").value().tasks[0].tiled.value().tiling.nodes, ::testing::Not(::testing::Contains("b1")));
  EXPECT_THAT(error_text(plan_with_budget_on("gw1")), HasSubstr("tiles would fit, but cannot use nodes with a `power_budget`"));
}

TEST(TileAdmission, ATaskThatNoCutAdmitsRunsInTiles) {
  const auto plan = BoardSite().plan(task_line("a", "gw1", 300));
  ASSERT_TRUE(plan) << error_text(plan);
  const FleetTaskPlan& task = plan->tasks[0];
  ASSERT_TRUE(task.admitted && task.tiled);
  EXPECT_THAT(task.tiled->tiling.nodes, ::testing::ElementsAre("gw1", "b1", "b2", "b3"));
  EXPECT_GT(*task.predicted, Millis(800.0 / 4));
  EXPECT_LE(*task.bound, Millis(300));
  EXPECT_THAT(error_text(BoardSite().plan(task_line("a", "gw1", 300, ", tiles: off"))), HasSubstr("give it a longer deadline"));
  EXPECT_FALSE(BoardSite().plan(task_line("a", "gw1", 300, ", keep_on_source: 1")));
  EXPECT_FALSE(BoardSite().plan(task_line("a", "gw1", 300, ", frames: {camera: door}")));
  EXPECT_FALSE(BoardSite().plan(task_line("a", "gw1", 150)));
}

TEST(TileAdmission, AnOutageGivesNoTaskTilesOnItsGatewayAlone) {
  Fleet fleet = BoardSite{.boards = 0}.with(task_line("a", "gw1", 2000)).value();
  for (Node& node : fleet.cluster.nodes) node.memory_bytes.reset();
  const FleetProfiles profiles = everywhere(fleet, convolutions_profile());
  EXPECT_TRUE(find_tiles(fleet, profiles, fleet.tasks[0], SiteUse(fleet)));
  fleet.down.push_back({node_index(fleet.cluster, "gw1"), node_index(fleet.cluster, "cloud")});
  EXPECT_FALSE(find_tiles(fleet, profiles, fleet.tasks[0], SiteUse(fleet)));
}

TEST(TileAdmission, AModelThatFitsNoNodeRunsInTiles) {
  const BoardSite site{.memory = "4MB"};
  const auto plan = site.plan(task_line("a", "gw1", 2000));
  ASSERT_TRUE(plan) << error_text(plan);
  EXPECT_TRUE(plan->tasks[0].tiled);
  EXPECT_THAT(error_text(site.plan(task_line("a", "gw1", 2000, ", tiles: off"))), HasSubstr("enough memory"));
}

TEST(TileAdmission, ACutIsPreferredUnlessTilesAreForced) {
  EXPECT_FALSE(BoardSite().plan(task_line("a", "gw1", 2000)).value().tasks[0].tiled);
  for (const std::string word : {"2x3", "strips"}) {
    const auto plan = BoardSite().plan(task_line("a", "gw1", 2000, ", tiles: " + word));
    ASSERT_TRUE(plan && plan->tasks[0].tiled) << error_text(plan);
    EXPECT_EQ(tiles_word(plan->tasks[0].tiled->tiling), word);
    EXPECT_EQ(plan->tasks[0].tiled->tiling.nodes.size(), 2U) << "it needs no more";
  }
}

TEST(TileAdmission, ForcedTilesAreRefusedWithTheReason) {
  const auto refusal = [](const std::string& more) { return error_text(BoardSite().plan(task_line("a", "gw1", 2000, more))); };
  EXPECT_THAT(refusal(", tiles: 0x2"), HasSubstr("auto, off, strips, neurons, strips+neurons or ROWSxCOLUMNS"));
  EXPECT_THAT(refusal(", tiles: 2x2, frames: {camera: door}, devices: [b1]"), HasSubstr("`devices`"));
  EXPECT_THAT(refusal(", tiles: 2x2, keep_on_source: 1"), HasSubstr("`keep_on_source`"));
  EXPECT_THAT(error_text(BoardSite().plan(task_line("a", "gw1", 300, ", tiles: 1x2"))), HasSubstr("the deadline is 300"));
  Fleet fleet = BoardSite().with(task_line("a", "gw1", 2000, ", tiles: 2x2")).value();
  const FleetProfiles profiles = everywhere(fleet, convolutions_profile());
  EXPECT_THAT(error_text(plan_fleet(fleet, profiles, {.model = FleetModelKind::kPaper})), HasSubstr("`model: queueing`"));
  fleet.models[0].features.set(Feature::kNodeGates);
  EXPECT_THAT(error_text(plan_fleet(fleet, profiles, {})), HasSubstr("early exits"));
}

// 100 bytes take 8 ms at 100 kbit/s, and the round trip 20 ms. Work stealing also counts the receipt.
TEST(TileAdmission, ResultsForAnotherNodeTakeTheirLinkAndItsTime) {
  for (const std::string more : {"", ", work_stealing: {nodes: [b1]}"}) {
    Fleet fleet = BoardSite().with(task_line("a", "gw1", 2000, ", tiles: 2x2" + more)).value();
    const FleetProfiles profiles = everywhere(fleet, convolutions_profile());
    const TiledPlacement returned = find_tiles_alone(fleet, profiles, fleet.tasks[0]).value();
    fleet.cluster.result_to = "cloud";
    const TiledPlacement stored = find_tiles_alone(fleet, profiles, fleet.tasks[0]).value();
    EXPECT_NEAR((stored.predicted - returned.predicted).count(), 28, more.empty() ? 1e-6 : 3);
    const SiteResource uplink{node_index(fleet.cluster, "gw1"), node_index(fleet.cluster, "cloud")};
    EXPECT_EQ(std::ranges::count(returned.resources, uplink), 0);
    EXPECT_EQ(std::ranges::count(stored.resources, uplink), 1);
    fleet.cluster.result_to = "gw2";
    EXPECT_THAT(error_text(find_tiles_alone(fleet, profiles, fleet.tasks[0])), HasSubstr("no route leads"));
  }
}

TEST(TileAdmission, RequestsRunOneAtATime) {
  EXPECT_TRUE(BoardSite().plan(task_line("a", "gw1", 5000, ", tiles: 2x2", 4)));
  EXPECT_THAT(error_text(BoardSite().plan(task_line("a", "gw1", 5000, ", tiles: 2x2", 5))), HasSubstr("one at a time"));
  // Lindley's recursion for the wait, with random arrivals.
  const auto plan = BoardSite{.more = "arrivals: poisson"}.plan(task_line("a", "gw1", 2000, ", tiles: 2x2", 2));
  ASSERT_TRUE(plan) << error_text(plan);
  const double service_ms = plan->tasks[0].predicted->count();
  std::mt19937 random(plan->admitted());
  std::exponential_distribution<double> gap_ms(2e-3);
  constexpr int kRequests = 200'000;
  int late = 0;
  double wait_ms = 0;
  for (int n = 0; n < kRequests; ++n) {
    late += wait_ms + service_ms > plan->tasks[0].bound->count() ? 1 : 0;
    wait_ms = std::max(0.0, wait_ms + service_ms - gap_ms(random));
  }
  EXPECT_GT(late, 0);
  EXPECT_LT(late, 0.004 * kRequests);
}

TEST(TileAdmission, LaterTasksDoNotGetTheReservedNodes) {
  Fleet fleet =
      BoardSite{.boards = 4}.with(task_line("a", "gw1", 300) + task_line("b", "b1", 2000) + task_line("c", "b4", 2000)).value();
  const FleetProfiles profiles = everywhere(fleet, convolutions_profile());
  fleet.tasks[0].tiled = find_tiles(fleet, profiles, fleet.tasks[0], SiteUse(fleet), {"b1", "b2", "b3"}).value();
  const Placement none(3);
  const Readmission refused = readmit(fleet, profiles, none, 1, {}, {}).value();
  EXPECT_FALSE(refused.admitted);
  EXPECT_THAT(refused.why, HasSubstr("node 'b1' is used by task 'a' for its tiles"));
  const Readmission admitted = readmit(fleet, profiles, none, 2, {}, {}).value();
  ASSERT_TRUE(admitted.admitted);
  EXPECT_EQ(admitted.plan->tasks[0].tiled, fleet.tasks[0].tiled);
}

TEST(TileAdmission, ALaterTaskGetsTilesOnTheFreeNodes) {
  const Fleet fleet =
      BoardSite()
          .with(task_line("a", "b1", 2000) + task_line("b", "gw1", 400) + task_line("c", "b1", 2000, ", tiles: 2x2"))
          .value();
  const FleetProfiles profiles = everywhere(fleet, convolutions_profile());
  const Placement placement{default_placement(fleet, profiles, fleet.tasks[0], 3), std::nullopt, std::nullopt};
  const Readmission in = readmit(fleet, profiles, placement, 1, {}, {}).value();
  ASSERT_TRUE(in.admitted);
  EXPECT_THAT(in.plan->tasks[1].tiled.value().tiling.nodes, ::testing::ElementsAre("gw1", "b2", "b3"));
  EXPECT_THAT(readmit(fleet, profiles, placement, 2, {}, {}).value().why, HasSubstr("node 'b1' is used by task 'a'"));
}

TEST(TileAdmission, MoreBandwidthOrAnotherNodeNeverRefusesTheTask) {
  for (const int deadline_ms : {250, 400, 600}) {
    const auto is_admitted = [&](int boards, double mbit_s) {
      const auto plan = BoardSite{.boards = boards, .mbit_s = mbit_s}.plan(task_line("a", "gw1", deadline_ms));
      return plan && plan->tasks[0].admitted;
    };
    for (int boards = 0; boards < 4; ++boards)
      for (const double mbit_s : {1, 5, 25, 125}) {
        if (!is_admitted(boards, mbit_s)) continue;
        EXPECT_TRUE(is_admitted(boards + 1, mbit_s)) << deadline_ms << " " << boards << " " << mbit_s;
        EXPECT_TRUE(is_admitted(boards, 5 * mbit_s)) << deadline_ms << " " << boards << " " << mbit_s;
      }
    EXPECT_FALSE(is_admitted(0, 125));
    EXPECT_TRUE(is_admitted(3, 125));
  }
}

constexpr const char* kStealing = ", tiles: 3x3, work_stealing: {nodes: [b1, b2, b3]}";

// Only tiles meet the first task's deadline. The second model is a hundred times as fast.
TEST(TiledCascade, ASecondTaskDoesNotPreventAutomaticTiles) {
  Fleet fleet = BoardSite().with(task_line("a", "gw1", 400, ", then: {model: net, rate: 1, node: gw1}")).value();
  fleet.models.push_back(fleet.models.front());
  fleet.tasks[1].model = 1;
  FleetProfiles profiles = everywhere(fleet, convolutions_profile());
  const Profile fast = scaled(convolutions_profile(), 0.01);
  std::ranges::fill(profiles.of[1], &fast);
  const FleetPlan plan = plan_fleet(fleet, profiles, {}).value();
  EXPECT_TRUE(plan.tasks[0].tiled) << plan.tasks[0].why;
  EXPECT_TRUE(plan.tasks[1].admitted) << plan.tasks[1].why;
  fleet.tasks[0].tiled = plan.tasks[0].tiled;
  const std::vector<TaskHistory> history{{}, {.current = plan.tasks[1].routes, .home = plan.tasks[1].routes}};
  EXPECT_EQ(replan(fleet, profiles, history, {}, {}).value().plan.admitted(), 2U);
}

// A crop takes 804 ms of the source, which fits into the longer deadline only.
TEST(TiledCascade, TheSecondTaskSharesTheSourceIfTheTilesStayInTime) {
  for (const std::string tiles : {", tiles: 2x2", ", tiles: strips", kStealing})
    for (const int deadline_ms : {900, 3000}) {
      SCOPED_TRACE(fmt::format("{} {}", deadline_ms, tiles));
      const std::string then = ", then: {model: net, rate: 0.1, deadline: 9s, node: gw1}";
      const FleetPlan plan = BoardSite().plan(task_line("a", "gw1", deadline_ms, tiles + then, 0.1)).value();
      ASSERT_TRUE(plan.tasks[0].tiled) << plan.tasks[0].why;
      EXPECT_EQ(plan.tasks[1].admitted, deadline_ms == 3000);
      if (plan.tasks[1].admitted)
        EXPECT_GT(*plan.tasks[0].bound, *plan.tasks[0].predicted + Millis(800));
      else
        EXPECT_THAT(plan.tasks[1].why, HasSubstr("beside the tiles of task 'a'"));
    }
}

TEST(StealingAdmission, TasksShareWorkersAndBoundsRiseWithEach) {
  const FleetPlan alone = BoardSite().plan(task_line("a", "gw1", 900, kStealing)).value();
  const FleetPlan both = BoardSite().plan(task_line("a", "gw1", 900, kStealing) + task_line("b", "gw2", 900, kStealing)).value();
  ASSERT_EQ(both.admitted(), 2U) << both.tasks[1].why;
  EXPECT_THAT(both.tasks[0].tiled->tiling.nodes, ::testing::ElementsAre("gw1", "b1", "b2", "b3"));
  EXPECT_THAT(both.tasks[1].tiled->tiling.nodes, ::testing::ElementsAre("gw2", "b1", "b2", "b3"));
  EXPECT_EQ(both.tasks[0].predicted, alone.tasks[0].predicted);
  EXPECT_GT(*both.tasks[0].bound, *alone.tasks[0].bound);
  EXPECT_LE(*both.tasks[0].bound, Millis(900));
}

TEST(StealingAdmission, ATaskThatWouldMakeAnotherLateIsRefused) {
  const FleetPlan alone = BoardSite().plan(task_line("a", "gw1", 900, kStealing)).value();
  const int tight_ms = static_cast<int>(alone.tasks[0].bound->count()) + 1;
  const FleetPlan plan =
      BoardSite().plan(task_line("a", "gw1", tight_ms, kStealing) + task_line("b", "gw2", 1900, kStealing)).value();
  EXPECT_TRUE(plan.tasks[0].admitted);
  EXPECT_THAT(plan.tasks[1].why, HasSubstr("with it, a frame of task 'a' can take"));
}

TEST(StealingAdmission, OtherTasksKeepTheirNodes) {
  const FleetPlan plan = BoardSite().plan(task_line("a", "gw1", 1900, kStealing) + task_line("cut", "b1", 2000)).value();
  ASSERT_EQ(plan.admitted(), 2U);
  EXPECT_THAT(plan.tasks[0].tiled->tiling.nodes, ::testing::ElementsAre("gw1", "b2", "b3"));
  const FleetPlan taken = BoardSite().plan(task_line("a", "gw1", 1900, kStealing) + task_line("cut", "gw1", 2000)).value();
  EXPECT_THAT(taken.tasks[0].why, HasSubstr("node 'gw1' is used by task 'cut'"));
}

TEST(StealingAdmission, AfterALossOfWorkersTheLeastImportantTaskStops) {
  const std::string low = task_line("a", "gw1", 760, kStealing);
  const std::string high = task_line("b", "gw2", 760, kStealing + std::string(", priority: 1"));
  Fleet fleet = BoardSite().with(low + high).value();
  const FleetProfiles profiles = everywhere(fleet, convolutions_profile());
  const FleetPlan before = plan_fleet(fleet, profiles, {}).value();
  ASSERT_EQ(before.admitted(), 2U) << before.tasks[0].why;
  for (std::size_t j = 0; j < 2; ++j) fleet.tasks[j].tiled = before.tasks[j].tiled;
  const auto lost = static_cast<NodeId>(node_index(fleet.cluster, "b3"));
  std::erase_if(fleet.cluster.links, [&](const Link& link) { return link.to == lost; });
  const FleetPlan after = replan(fleet, profiles, {{.full_rate_hz = 0.5}, {.full_rate_hz = 0.5}}, {}, {}).value().plan;
  EXPECT_THAT(after.tasks[0].why, HasSubstr("while all sources are busy"));
  ASSERT_TRUE(after.tasks[1].admitted);
  EXPECT_THAT(after.tasks[1].tiled->tiling.nodes, ::testing::ElementsAre("gw2", "b1", "b2"));
}

TEST(StealingAdmission, WrongSettingsAreRefusedWithTheReason) {
  const auto refusal = [](const std::string& more) { return error_text(BoardSite().plan(task_line("a", "gw1", 2000, more))); };
  EXPECT_THAT(refusal(", work_stealing: {nodes: [b1]}"), HasSubstr("needs a grid"));
  EXPECT_THAT(refusal(", tiles: strips, work_stealing: {nodes: [b1]}"), HasSubstr("needs a grid"));
  EXPECT_THAT(refusal(", tiles: 2x2, work_stealing: {nodes: [b1, b1]}"), HasSubstr("named twice"));
  EXPECT_THAT(refusal(", tiles: 2x2, work_stealing: {nodes: [gw2]}"), HasSubstr("no link leads"));
  EXPECT_THAT(refusal(", tiles: 2x2, work_stealing: {nodes: [b1], gateway: b9}"), HasSubstr("no node of the cluster"));
  EXPECT_THAT(refusal(", tiles: 2x2, work_stealing: {nodes: [b1], gatway: b2}"), HasSubstr("gatway"));
  EXPECT_THAT(error_text(BoardSite{.memory = "1MB"}.plan(task_line("a", "gw1", 2000, kStealing))), HasSubstr("memory"));
}

TEST(TileAdmission, TilesShareNothingAndChangeNoCut) {
  const std::vector<std::string> sources{"gw1", "gw2", "b1", "b2"};
  std::size_t tiled = 0;
  for (unsigned seed = 0; seed < 40; ++seed) {
    std::mt19937 random(seed);
    std::string tasks;
    for (int j = 0; j < 4; ++j) {
      const std::size_t source = random() % sources.size();
      tasks += task_line(fmt::format("t{}", j), sources[source], source < 2 && random() % 3 > 0 ? 750 : 2000, "", 0.25);
    }
    SCOPED_TRACE(tasks);
    Fleet fleet = BoardSite{.boards = 4}.with(tasks).value();
    const FleetProfiles profiles = everywhere(fleet, convolutions_profile());
    const FleetPlan plan = plan_fleet(fleet, profiles, {}).value();
    for (const FleetResource& resource : plan.resources) EXPECT_LE(resource.reserved, resource.capacity * (1 + 1e-9));
    std::multiset<std::size_t> nodes;
    for (const FleetTaskPlan& task : plan.tasks) nodes.insert(task.nodes.begin(), task.nodes.end());
    const FleetPlan cuts = plan_as(fleet, profiles, placement_of(plan), {}).value().value();
    for (std::size_t j = 0; j < plan.tasks.size(); ++j) {
      const FleetTaskPlan& task = plan.tasks[j];
      if (!task.tiled) {
        EXPECT_EQ(task.bound, cuts.tasks[j].bound);
        continue;
      }
      ++tiled;
      EXPECT_LE(*task.bound, fleet.tasks[j].deadline);
      for (const std::size_t node : task.nodes) EXPECT_EQ(nodes.count(node), 1U);
    }
  }
  EXPECT_GT(tiled, 10U);
}

}  // namespace
}  // namespace tideline::fleet
