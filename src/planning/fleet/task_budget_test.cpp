// Tests: admission with lossy options, and the division of a task's frames. Method: made-up times, and capacities by hand.
#include "planning/fleet/task_budget.h"

#include <limits>
#include <random>
#include <set>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "planning/choose/refused_video.h"
#include "planning/fleet/fewer_bytes.h"
#include "planning/fleet/replan.h"
#include "planning/fleet/route_mix.h"
#include "planning/fleet/site.h"
#include "planning/fleet/task_routes.h"
#include "planning/fleet/task_variants.h"
#include "planning/fleet/test_site.h"

namespace tideline::fleet {
namespace {

// Each second the gateway runs 10 frames. The uplink carries 1 frame, 30 as video of a busy scene, or 94 behind the
// bottleneck, of which the gateway can make 40.
struct TaskBudget : testing::Test {
  void set_tasks(const std::string& keys) {
    const auto cluster = parse_cluster(R"(version: 2
source: gw
nodes: [{name: gw, tier: edge, address: "127.0.0.1:1", slowdown: 25}, {name: server, tier: cloud, address: "127.0.0.1:2"}]
links: [{from: gw, to: server, bandwidth: 2.4Mbit/s, rtt: 2ms}])",
                                       "site.yaml");
    fleet = parse_fleet(
                "version: 1\ncluster: site.yaml\nmodels: [{name: net, file: net.onnx}]\n"
                "tasks: [{name: door, model: net, source: gw, deadline: 2s, tiles: off, max_loss: 3%, " +
                    keys + "}]",
                "fleet.yaml", [&](const std::string&) { return Result<Cluster>(cluster); })
                .value();
  }
  void give(std::size_t task, std::vector<LossyOption> options, double rate_hz = 1) {
    for (LossyOption& option : options) option.sha256 = std::to_string(task);
    give_lossy_options(fleet, fleet.tasks[task], {.options = options, .rate_hz = rate_hz, .folder = std::to_string(task)});
  }
  FleetPlan plan(const FleetPlanOptions& options = {}) {
    profile = {.model_name = "net", .host = "test"};
    for (const auto& [name, ms] : {std::pair{"decode", 1e-4}, {"resize", 1e-4}, {"front", 1.0}, {"back", 3.0}})
      profile.blocks.push_back({.name = name, .time = Millis(ms)});
    for (const Bytes bytes : {300'000, 900'000, 500'000, 900'000, 100}) profile.cuts.push_back({.bytes = bytes});
    profiles = everywhere(fleet, profile);
    profile.cuts[3].bytes = 3000;
    for (std::size_t m = 1; m < fleet.models.size(); ++m) profiles.of[m].assign(2, &profile);
    return plan_fleet(fleet, profiles, options).value();
  }

  Fleet fleet;
  Profile profile;  // of the variants
  FleetProfiles profiles;
  const LossyOption video{.codec = "h264:23", .cut = 2, .bytes = 7820, .agreement = 0.99, .growth = 0.5};
  const LossyOption bottleneck{.variant = "bottleneck", .agreement = 0.98};
};

TEST_F(TaskBudget, FramesAreDividedByCapacity) {
  set_tasks("rate: 35/s");
  EXPECT_EQ(plan().admitted(), 0);
  give(0, {video, {.codec = "h264:35", .cut = 2, .bytes = 100, .is_within_budget = false}});
  const FleetTaskPlan door = plan().tasks[0];
  EXPECT_EQ(door.codec, "h264:23");
  EXPECT_THAT(door.routes, testing::ElementsAre(TaskRoute{0, 0, 0, 4, 4}, TaskRoute{0, 0, 1, 2, 12}));
}

TEST_F(TaskBudget, ScaledFramesWithoutAnOptionTravelAsPacketsOrPixels) {
  set_tasks("rate: 1/s");
  (void)plan();
  FleetTask& task = fleet.tasks[0];
  const auto form = [&](Bytes video_bytes) {
    task.camera.video_bytes_per_s = video_bytes;
    const PictureForm chosen = picture_form(task, profile);
    return std::pair(chosen.codec, static_cast<Bytes>(chosen.bytes));
  };
  using testing::Pair;
  EXPECT_THAT(form(0), Pair("raw", 300'000U)) << "the camera's own JPEG files";
  task.camera.format.is_scaled = true;
  EXPECT_THAT(form(0), Pair("raw", 900'000U));
  EXPECT_THAT(form(800'000), Pair("video", 800'000U));
  task.max_loss.reset();
  EXPECT_THAT(form(800'000), Pair("raw", 300'000U));
  EXPECT_THAT(form(400'000), Pair("video", 400'000U));
}

TEST_F(TaskBudget, OneRefusalRulesOutAllVideo) {
  set_tasks("rate: 35/s");
  give(0, {video, {.codec = "h264:qp30", .cut = 2}, {.codec = "jpeg:30", .cut = 2}});
  RefusedVideo refused;
  const Error refusal{ErrorCode::kUnsupported, "no FFmpeg"};
  EXPECT_FALSE(refused.learn({ErrorCode::kDisconnected, "closed"}, "h264:qp30"));
  EXPECT_FALSE(refused.learn(refusal, "jpeg:30"));
  EXPECT_TRUE(refused.learn(refusal, "h264:qp30"));
  EXPECT_FALSE(refused.learn(refusal, "h264:23"));
  refused.remove_from(fleet.tasks[0].lossy);
  EXPECT_THAT(fleet.tasks[0].lossy.options, testing::ElementsAre(testing::Field(&LossyOption::codec, "jpeg:30")));
}

TEST_F(TaskBudget, AVariantLeavesASourceThatKeepsItsInputOnlyAtItsBottleneck) {
  set_tasks("rate: 1/s, keep_on_source: 2");
  const Profile profile{.model_sha256 = sha256("variant"), .blocks = std::vector<BlockProfile>(9)};
  const FleetProfiles profiles = everywhere(fleet, profile);
  FleetTask& task = fleet.tasks[0];
  EXPECT_EQ(kept_blocks(profiles, task), 2);
  task.lossy.options = {{.variant = "int8", .sha256 = profile.model_sha256.hex()}};
  EXPECT_EQ(kept_blocks(profiles, task), 9);
  task.lossy.options = {{.variant = "bottleneck", .codec = "raw+range", .cut = 5, .sha256 = profile.model_sha256.hex()}};
  EXPECT_EQ(kept_blocks(profiles, task), 5);
}

// With one file it is at most 40 a second, and with both 58.
TEST_F(TaskBudget, RoutesOfOneTaskRunDifferentFiles) {
  set_tasks("rate: 50/s");
  give(0, {video, bottleneck});
  const FleetPlan planned = plan();
  const TaskPlacement& routes = planned.tasks[0].routes;
  ASSERT_THAT(routes, testing::ElementsAre(TaskRoute{0, 0, 1, 2, 5}, TaskRoute{0, 0, 1, 3, 11, "bottleneck.0"}));
  EXPECT_GE(planned.upper_bound.value_or(1), 1 - 1e-6);
  EXPECT_EQ(option_name(plan_of(fleet, profiles, fleet.tasks[0], routes[0])), "h264:23");
  EXPECT_EQ(option_name(plan_of(fleet, profiles, fleet.tasks[0], routes[1])), "bottleneck");
  EXPECT_TRUE(is_valid(fleet, profiles, fleet.tasks[0], routes));
  fleet.tasks[0].lossy.options = {video};
  EXPECT_FALSE(is_valid(fleet, profiles, fleet.tasks[0], routes));
}

TEST_F(TaskBudget, ALightTaskStaysOnItsGatewayUnlessTimeIsShortOrBytesAreFree) {
  set_tasks("rate: 1/s");
  give(0, {bottleneck});
  EXPECT_THAT(plan().tasks[0].routes, testing::ElementsAre(TaskRoute{0, 0, 0, 4}));
  // The original takes 100 ms.
  for (const double deadline_ms : {120, 60}) {
    fleet.tasks[0].deadline = Millis(deadline_ms);
    EXPECT_EQ(plan().tasks[0].first_variant(), "bottleneck.0");
  }
  fleet.tasks[0].deadline = Millis(2000);
  fleet.cluster.links[0].metered = false;
  EXPECT_EQ(plan().tasks[0].first_variant(), "bottleneck.0");
}

// A whole frame crosses the uplink in 2.4 ms, and the gateway needs 12.5 ms to encode one.
struct FastUplink : TaskBudget {
  void set_cameras(const std::string& keys) {
    set_tasks(keys);
    fleet.cluster.links[0].bytes_per_s = 125e6;
    for (std::size_t j = 0; j < fleet.tasks.size(); ++j)
      give(j, {{.codec = "h264:qp30", .cut = 2, .bytes = 2000, .encode_ms = 0.5, .agreement = 0.99}});
  }
  static std::vector<std::string> ways_of(const FleetPlan& planned) {
    std::vector<std::string> ways;
    ways.reserve(planned.tasks.size());
    for (const FleetTaskPlan& task : planned.tasks) {
      if (!task.admitted)
        ways.emplace_back("refused");
      else
        ways.push_back(task.routes.front().server == 0 ? "gateway" : task.codec);
    }
    return ways;
  }
};

TEST_F(FastUplink, VideoIsSentAlthoughWholeFramesAreFaster) {
  set_cameras("rate: 15/s");
  const FleetPlan planned = plan();
  EXPECT_THAT(ways_of(planned), testing::ElementsAre("h264:qp30"));
  EXPECT_TRUE(planned.upper_bound.has_value());
  fleet.cluster.links[0].metered = false;
  EXPECT_THAT(ways_of(plan()), testing::ElementsAre("raw"));
}

TEST_F(FastUplink, EncodingLeavesATenthOfTheGateway) {
  set_cameras("rate: 23.5/s, count: 3");
  EXPECT_THAT(ways_of(plan()), testing::ElementsAre("h264:qp30", "h264:qp30", "raw"));
}

TEST_F(FastUplink, NoCameraTakesTheGatewayFromTheOthersEncoders) {
  set_cameras("rate: 6/s");
  EXPECT_THAT(ways_of(plan()), testing::ElementsAre("gateway"));
  set_cameras("rate: 6/s, count: 4");
  EXPECT_THAT(ways_of(plan()), testing::Each("h264:qp30"));
}

TEST_F(FastUplink, ATaskWithoutABudgetStaysOnAnAbleGatewayToo) {
  set_tasks("rate: 6/s");
  FleetTask& task = fleet.tasks[0];
  task.max_loss.reset();
  task.min_accuracy.reset();
  fleet.cluster.links[0].bytes_per_s = 125e6;
  const FleetPlan local = plan();
  EXPECT_THAT(ways_of(local), testing::ElementsAre("gateway"));
  EXPECT_EQ(local.admitted_without_splitting, 1U);
  fleet.cluster.links[0].metered = false;
  const FleetPlan fastest = plan();
  EXPECT_THAT(ways_of(fastest), testing::ElementsAre("raw"));
  fleet.cluster.links[0].metered = true;
  Placement placement = placement_of(fastest);
  EXPECT_FALSE(move_to_fewer_bytes(fleet, profiles, "greedy", placement)) << "a published policy keeps its routes";
  task.allowed_cuts = {0};
  EXPECT_THAT(ways_of(plan()), testing::ElementsAre("raw"));
  task.allowed_cuts = {0, kAllBlocks};
  task.rate_hz = 15;
  EXPECT_THAT(ways_of(plan()), testing::ElementsAre("raw"));
  task.camera.video_bytes_per_s = 25'000;
  EXPECT_THAT(ways_of(plan()), testing::ElementsAre("video"));
  task.camera.video_bytes_per_s = 25'000'000;
  EXPECT_THAT(ways_of(plan()), testing::ElementsAre("raw"));
}

TEST_F(FastUplink, ACutThatIsEmptyForTheSampleStillCostsBytes) {
  set_tasks("rate: 1/s");
  fleet.tasks[0].max_loss.reset();
  fleet.tasks[0].min_accuracy.reset();
  (void)plan();
  profile.cuts[3].bytes = 0;
  profiles = everywhere(fleet, profile);
  EXPECT_THAT(ways_of(plan_fleet(fleet, profiles, {}).value()), testing::ElementsAre("gateway"));
  const TaskPlacement split{{0, 0, 1, 3}};
  for (const TaskHistory& history : {TaskHistory{.full_rate_hz = 1}, {.current = split, .home = split, .full_rate_hz = 1}})
    EXPECT_THAT(ways_of(replan(fleet, profiles, {history}, {}, {}).value().plan), testing::ElementsAre("gateway"));
}

TEST_F(FastUplink, ARunningFleetLeavesAHomeOfWholeFramesAlsoBesideARefusedTask) {
  set_cameras("rate: 15/s, count: 3");
  fleet.tasks[2].rate_hz = 230;
  fleet.tasks[2].priority = -1;
  fleet.tasks[2].node = 1;
  EXPECT_THAT(ways_of(plan()), testing::ElementsAre("h264:qp30", "h264:qp30", "refused"));
  const TaskPlacement whole{{0, 0, 1, 0}};
  std::vector<TaskHistory> history(3, {.current = whole, .home = whole, .full_rate_hz = 15});
  history[2] = {.full_rate_hz = 230};
  for (const Replanned& next :
       {replan(fleet, profiles, history, {}, {}).value(), first_plan_of(fleet, profiles, history, {}, {}, {}).value()})
    EXPECT_THAT(ways_of(next.plan), testing::ElementsAre("h264:qp30", "h264:qp30", "refused"));
}

// It holds from the first bandwidth that leaves room. Below that, a task may fill its gateway for lack of a choice.
TEST_F(FastUplink, MoreBandwidthNeverIncreasesThePlannedBytes) {
  std::mt19937 random(1);
  std::set<std::string> seen;
  for (int round = 0; round < 20; ++round) {
    const auto rate_hz = 1 + random() % 12, count = 1 + random() % 3;
    set_cameras("rate: " + std::to_string(rate_hz) + "/s, count: " + std::to_string(count));
    double least = std::numeric_limits<double>::infinity();
    for (int step = 0; step < 8; ++step) {
      fleet.cluster.links[0].bytes_per_s = 2e5 * (1U << (2U * static_cast<unsigned>(step)));
      const FleetPlan planned = plan();
      ASSERT_EQ(planned.admitted(), count);
      Demands demands(fleet, profiles);
      double bytes = 0;
      for (std::size_t j = 0; j < count; ++j) {
        const std::uint32_t cut = demands.with_routes(j, planned.tasks[j].routes).value();
        bytes += uplink_traffic(fleet, demands, demands.cuts(j)[cut]).first;
      }
      EXPECT_LE(bytes, least * (1 + 1e-6)) << count << " tasks at " << rate_hz << "/s, step " << step;
      least = std::min(least, bytes);
      seen.insert(ways_of(planned).front());
    }
  }
  EXPECT_THAT(seen, testing::ElementsAre("gateway", "h264:qp30"));
}

TEST_F(TaskBudget, AVariantThatGainsNothingIsNotUsed) {
  set_tasks("rate: 1/s");
  give(0, {bottleneck});
  fleet.cluster.links[0].bytes_per_s = 100;
  EXPECT_EQ(plan().tasks[0].first_variant(), "");
}

TEST_F(TaskBudget, AnUploadThatTakesMostOfTheDeadlineGetsNoShare) {
  set_tasks("rate: 9.7/s");
  fleet.tasks[0].deadline = Millis(5000);
  EXPECT_EQ(plan().tasks[0].routes.size(), 2);
  fleet.tasks[0].deadline = Millis(1900);
  EXPECT_LE(plan().tasks[0].routes.size(), 1);
}

TEST_F(TaskBudget, SparseVideoIsLarger) {
  set_tasks("rate: 35/s");
  give(0, {video}, 100);
  EXPECT_DOUBLE_EQ(sparse_factor(fleet.tasks[0], {.blocks = 2}, 25), 1.25 * 2);
  EXPECT_EQ(plan().admitted(), 0);
}

TEST_F(TaskBudget, OptionsHoldOnlyForTheirOwnScene) {
  set_tasks("rate: 14/s, count: 2");
  give(0, {});
  give(1, {video, bottleneck});
  EXPECT_FALSE(may_run_model(fleet, fleet.tasks[0], 1));
  EXPECT_FALSE(plan().tasks[0].admitted);
  EXPECT_TRUE(plan().tasks[1].admitted);
}

TEST_F(TaskBudget, ExactTasksChangeToTheirBottlenecksToMakeRoom) {
  set_tasks("rate: 4/s, count: 10");
  for (std::size_t task = 0; task < 10; ++task) give(task, {bottleneck});
  EXPECT_EQ(plan().admitted(), 9);
}

TEST_F(TaskBudget, AnAccuracyLimitNarrowsIt) {
  set_tasks("rate: 1/s, min_accuracy: 0.99");
  EXPECT_NEAR(allowed_loss(fleet, fleet.tasks[0]), 0.01, 1e-12);
}

TEST_F(TaskBudget, AWithdrawalLeavesOnlySaferOptions) {
  LossyOptions lossy{.options = {video,
                                 bottleneck,
                                 {.variant = "bottleneck-int8", .agreement = 0.985},
                                 {.codec = "jpeg:30", .agreement = 0.975}},
                     .fitted_ms = 1};
  EXPECT_TRUE(withdraw_option("bottleneck", lossy));
  EXPECT_FALSE(withdraw_option("bottleneck", lossy));
  for (const LossyOption& option : lossy.options) EXPECT_EQ(option.is_within_budget, option.codec == video.codec);
  EXPECT_EQ(lossy.fitted_ms, 0);
}

TEST(RouteMix, ThreeServersGetTurnsByTheirSpeeds) {
  const auto peak_of = [](const TaskPlacement& mix) {
    double peak = 0;
    for (const TaskRoute& route : mix) peak = std::max(peak, 1 / spacing_of(mix, route) / static_cast<double>(route.server));
    return peak;
  };
  const auto mixes = route_mixes({{.server = 2}, {.server = 5}, {.server = 9}}, peak_of);
  ASSERT_EQ(mixes.size(), 2);
  for (const TaskRoute& route : mixes.back()) EXPECT_EQ(route.turns, route.server);
}

}  // namespace
}  // namespace tideline::fleet
