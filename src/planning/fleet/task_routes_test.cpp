// Tests: routes on sites of any shape, pins, replicas, shared memory, and re-planning around failures.
// Method: small sites with the profile of test_site.h (12 ms in all); expected counts follow from the nodes' loads.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "planning/fleet/alone.h"
#include "planning/fleet/demand.h"
#include "planning/fleet/outage.h"
#include "planning/fleet/replan.h"
#include "planning/fleet/test_site.h"

namespace tideline::fleet {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::UnorderedElementsAre;

struct RoutedSite {
  Fleet fleet;
  FleetProfiles profiles;

  FleetPlan plan() const { return plan_fleet(fleet, profiles, {}).value(); }
  std::vector<std::string> nodes(const FleetTaskPlan& task) const {
    std::vector<std::string> names;
    for (const std::size_t node : task.nodes) names.push_back(fleet.cluster.nodes[node].name);
    return names;
  }
  Fleet during(const Outage& outage) const {
    Fleet site = without(fleet, outage);
    site.tasks = fleet.tasks;
    return site;
  }
};

// `nodes`: "name: gw, tier: edge". `links` are fast. `tasks` are of model `net` unless they name `other`.
RoutedSite routed_site(const std::vector<std::string>& nodes, const std::vector<std::pair<std::string, std::string>>& links,
                       const std::vector<std::string>& tasks, const Profile& profile = made_up_profile()) {
  std::string cluster = "version: 2\nnodes:\n";
  for (std::size_t i = 0; i < nodes.size(); ++i) cluster += fmt::format("  - {{{}, address: '127.0.0.1:{}'}}\n", nodes[i], i + 1);
  if (!links.empty()) cluster += "links:\n";
  for (const auto& [from, to] : links)
    cluster += fmt::format("  - {{from: {}, to: {}, bandwidth: 10Gbit/s, rtt: 1ms}}\n", from, to);
  std::string text = "version: 1\ncluster: c.yaml\nmodels: [{name: net, file: a.onnx}, {name: other, file: b.onnx}]\ntasks:\n";
  for (const std::string& task : tasks)
    text += fmt::format("  - {{{}{}}}\n", task, task.find("model:") == std::string::npos ? ", model: net" : "");
  auto fleet = parse_fleet(text, "fleet.yaml", [&](const std::string&) { return parse_cluster(cluster, "c.yaml"); });
  EXPECT_TRUE(fleet) << fleet.error().message;
  RoutedSite site{.fleet = std::move(fleet).value(), .profiles = {}};
  site.profiles = everywhere(site.fleet, profile);
  return site;
}

// A gateway that is too slow for any deadline here.
RoutedSite two_servers(const std::vector<std::string>& tasks) {
  return routed_site({"name: gw, tier: edge, slowdown: 1000", "name: a, tier: cloud", "name: b, tier: cloud"},
                     {{"gw", "a"}, {"gw", "b"}}, tasks);
}

TEST(TaskRoutes, OneMachineOfAnyTierRunsItsTasks) {
  for (const std::string tier : {"device", "edge", "cloud"}) {
    const RoutedSite site = routed_site({"name: box, tier: " + tier}, {}, {"name: t, source: box, rate: 5/s, deadline: 100ms"});
    const FleetPlan plan = site.plan();
    EXPECT_THAT(site.nodes(plan.tasks[0]), ElementsAre("box")) << tier;
    EXPECT_NEAR(plan.tasks[0].predicted->count(), 12, 1e-9);
    EXPECT_EQ(plan.upper_bound, 1);
    ASSERT_EQ(plan.resources.size(), 1U);
    EXPECT_GE(plan.resources[0].reserved, 0.06);
    EXPECT_THAT(plan_fleet(site.fleet, site.profiles, {.model = FleetModelKind::kPaper}).error().message,
                HasSubstr("requires `model: queueing`"));
  }
}

TEST(TaskRoutes, ASecondServerDoublesTheTasksAndTheBound) {
  // 0.36 of a server each, so two fit on one and the mean of 5.56 on both.
  const FleetPlan plan = two_servers({"name: t, source: gw, rate: 30/s, deadline: 500ms, count: 8"}).plan();
  EXPECT_EQ(plan.admitted(), 4U);
  EXPECT_GE(plan.upper_bound.value(), 5.55);
  EXPECT_LT(plan.upper_bound.value(), 6);
}

TEST(TaskRoutes, NeighboursServeAndRelay) {
  const std::string task = "name: t, source: gw, rate: 5/s, deadline: 100ms";
  const RoutedSite served =
      routed_site({"name: gw, tier: edge, slowdown: 1000", "name: next, tier: edge"}, {{"gw", "next"}}, {task});
  EXPECT_THAT(served.nodes(served.plan().tasks[0]), ElementsAre("next"));
  const RoutedSite relayed =
      routed_site({"name: gw, tier: edge, slowdown: 1000", "name: next, tier: edge, slowdown: 1000", "name: far, tier: cloud"},
                  {{"gw", "next"}, {"next", "far"}}, {task});
  const FleetPlan plan = relayed.plan();
  EXPECT_THAT(plan.tasks[0].routes, ElementsAre(TaskRoute{.gateway = 1, .server = 2}));
  EXPECT_GT(plan.tasks[0].shares[0].access_mbit_s, 0);
}

TEST(TaskRoutes, ADeviceUsesAllOfItsGatewaysAndADirectLinkToAServer) {
  const RoutedSite site =
      routed_site({"name: cam, tier: device", "name: a, tier: edge", "name: b, tier: edge", "name: c, tier: cloud"},
                  {{"cam", "a"}, {"cam", "b"}, {"cam", "c"}}, {"name: t, source: cam, rate: 40/s, deadline: 14ms, count: 3"});
  std::vector<std::string> used;
  for (const FleetTaskPlan& task : site.plan().tasks)
    for (const std::string& node : site.nodes(task)) used.push_back(node);
  EXPECT_THAT(used, UnorderedElementsAre("a", "b", "c"));
}

TEST(TaskRoutes, APinnedTaskRunsOnlyOnItsNode) {
  const RoutedSite site = two_servers({"name: t, source: gw, rate: 30/s, deadline: 500ms, count: 4, node: b"});
  const FleetPlan plan = site.plan();
  EXPECT_EQ(plan.admitted(), 2U);
  for (const FleetTaskPlan& task : plan.tasks) EXPECT_EQ(site.nodes(task), std::vector<std::string>(task.admitted ? 1 : 0, "b"));
  const Outage outage{.nodes = {2}};
  const auto stop = what_stops(site.fleet, without(site.fleet, outage), site.profiles, outage, site.fleet.tasks[0]);
  EXPECT_EQ(stop.value().error.message, "node 'b' cannot be reached");
}

TEST(TaskRoutes, ASlowServerDoesNotHideASlowLinkToIt) {
  const RoutedSite site = two_servers({"name: t, source: gw, rate: 1/s, deadline: 500ms, node: b"});
  const Outage outage{.slow = {{SiteResource::engine(2), {.factor = 3}}, {SiteResource{0, 2}, {.factor = 2}}}};
  EXPECT_THAT(loss_of(site.fleet, outage, site.fleet.tasks[0]), testing::AllOf(testing::HasSubstr("node 'b' is 3.0 times slower"),
                                                                               testing::HasSubstr("the link gw -> b has only")));
}

TEST(TaskRoutes, AHeavyTaskGetsReplicasUnlessANodeReadsItsCamera) {
  const std::string task = "name: t, source: gw, rate: 120/s, deadline: 200ms";
  const RoutedSite site = two_servers({task});
  const FleetPlan plan = site.plan();
  EXPECT_THAT(site.nodes(plan.tasks[0]), ElementsAre("a", "b"));
  for (const FleetResource& resource : plan.resources)
    EXPECT_TRUE(resource.is_link || resource.name == "gw" || std::abs(resource.reserved - 0.72) < 1e-9) << resource.name;
  EXPECT_EQ(placement_of(plan_as(site.fleet, site.profiles, placement_of(plan), {}).value().value()), placement_of(plan));
  const RoutedSite camera = two_servers({task + ", frames: {camera: door}"});
  const Error refusal = plan_fleet(camera.fleet, camera.profiles, {}).error();
  EXPECT_EQ(refusal.code, ErrorCode::kInfeasible);
  EXPECT_THAT(refusal.message, HasSubstr("cannot have replicas"));
}

TEST(TaskRoutes, TasksOfOneModelShareItsMemory) {
  Profile profile = made_up_profile();
  profile.blocks[1].parameter_bytes = 60'000'000;
  const RoutedSite site = routed_site(
      {"name: box, tier: edge, memory: 100MB"}, {},
      {"name: t, source: box, rate: 1/s, deadline: 1s, count: 3", "name: u, model: other, source: box, rate: 1/s, deadline: 1s"},
      profile);
  const FleetPlan plan = site.plan();
  EXPECT_EQ(plan.admitted(), 3U);
  EXPECT_THAT(plan.tasks[3].why, HasSubstr("memory"));
}

TEST(TaskRoutes, EveryServerIsUsed) {
  std::vector<std::string> nodes{"name: gw, tier: edge, slowdown: 1000"};
  std::vector<std::pair<std::string, std::string>> links;
  for (int n = 0; n < 20; ++n) {
    nodes.push_back(fmt::format("name: s{}, tier: cloud", n));
    links.emplace_back("gw", fmt::format("s{}", n));
  }
  EXPECT_EQ(routed_site(nodes, links, {"name: t, count: 20, source: gw, rate: 75/s, deadline: 1s"}).plan().admitted(), 20);
}

TEST(TaskRoutes, ALoneTaskTakesTheFasterMachineThoughTheOtherHasMoreRoom) {
  const RoutedSite site = routed_site({"name: gw, tier: edge", "name: big, tier: cloud, slowdown: 2, workers: 16"},
                                      {{"gw", "big"}}, {"name: t, source: gw, rate: 1/s, deadline: 1s"});
  EXPECT_THAT(site.nodes(site.plan().tasks[0]), ElementsAre("gw"));
}

TEST(TaskRoutes, TasksOfOneCameraMustFitTheDeadlineInARow) {
  const auto admitted = [](int workers, std::size_t cameras) {
    RoutedSite site = routed_site({fmt::format("name: gw, tier: edge, workers: {}", workers)}, {},
                                  {"name: t, count: 8, source: gw, rate: 1/s, deadline: 40ms"});
    for (std::size_t j = 0; j < site.fleet.tasks.size(); ++j)
      site.fleet.tasks[j].frames = {.kind = FrameOrigin::Kind::kAddress, .text = fmt::format("{}.mp4", j % cameras)};
    return site.plan().admitted();
  };
  EXPECT_EQ(admitted(1, 8), 8);
  EXPECT_EQ(admitted(1, 1), 3);
  EXPECT_EQ(admitted(2, 1), 6);
  EXPECT_LT(admitted(1, 2), 6) << "a full batch has no time to wait for the other camera's";
}

TEST(TaskRoutes, ATinyModelIsChargedForTheHandlingOfItsRequests) {
  // Runs of 12 us would allow 79 such tasks; with 120 us for each request there is room for 7.
  const RoutedSite site =
      routed_site({"name: gw, tier: edge"}, {}, {"name: t, count: 20, source: gw, rate: 1000/s, deadline: 1s"},
                  scaled(made_up_profile(), 1e-3));
  EXPECT_EQ(site.plan().admitted(), 7);
}

TEST(TaskRoutes, AnImpossibleRateNamesOneThatIsAdmitted) {
  RoutedSite site = routed_site({"name: gw, tier: edge"}, {}, {"name: t, source: gw, rate: 500/s, deadline: 100ms"});
  const std::string why = check_alone(site.fleet, site.profiles).error().message;
  const std::string_view before = "at up to ";
  ASSERT_THAT(why, testing::HasSubstr(before));
  site.fleet.tasks[0].rate_hz = std::stod(why.substr(why.find(before) + before.size()));
  EXPECT_GT(site.fleet.tasks[0].rate_hz, 70);  // 12 ms a request
  EXPECT_EQ(plan_fleet(site.fleet, site.profiles, {}).value().admitted(), 1U);
}

TEST(Replan, TasksMoveToTheSecondServerAndBack) {
  const RoutedSite site = two_servers({"name: t, source: gw, rate: 5/s, deadline: 200ms"});
  const TaskPlacement on_a{{.gateway = 0, .server = 1}}, on_b{{.gateway = 0, .server = 2}};
  const auto next = [&](const Outage& outage, const TaskPlacement& current) {
    return replan(site.during(outage), site.profiles, {{.current = current, .home = on_a}}, {}, {}).value().plan.tasks[0];
  };
  EXPECT_EQ(next({.nodes = {1}}, on_a).routes, on_b);
  EXPECT_EQ(next({.links = {{0, 1}}}, on_a).routes, on_b);
  EXPECT_EQ(next({.nodes = {2}}, on_a).routes, on_a);
  EXPECT_EQ(next({}, on_b).routes, on_a);
  EXPECT_FALSE(next({.nodes = {1, 2}}, on_a).admitted);
}

TEST(Replan, ATaskLeavesANodeThatHasSlowedDown) {
  RoutedSite site = two_servers({"name: t, source: gw, rate: 5/s, deadline: 200ms"});
  site.fleet.cluster.nodes[1].slowdown = 50;
  const TaskPlacement on_a{{.gateway = 0, .server = 1}};
  const Replanned next = replan(site.fleet, site.profiles, {{.current = on_a, .home = on_a}}, {}, {}).value();
  EXPECT_THAT(site.nodes(next.plan.tasks[0]), ElementsAre("b"));
}

TEST(Replan, LowPrioritiesLoseTheirRateFirstAndGetItBack) {
  // 12 ms a request: each task takes 0.24 of the machine, and 0.6 when it is slow.
  const RoutedSite site = routed_site(
      {"name: gw, tier: edge"}, {},
      {"name: low, source: gw, rate: 20/s, deadline: 1s", "name: high, source: gw, rate: 20/s, deadline: 1s, priority: 5"});
  const TaskPlacement whole{{.blocks = 3}};
  const TaskHistory running{.current = whole, .home = whole, .full_rate_hz = 20, .may_lower_rate = true};
  const auto rates = [&](double slowdown, std::vector<double> before) {
    Fleet now = site.during({.slow = {{SiteResource::engine(0), {.factor = slowdown}}}});
    for (std::size_t j = 0; j < before.size(); ++j) now.tasks[j].rate_hz = before[j];
    const Replanned next = replan(now, site.profiles, {running, running}, {.evictions = 4}, {}).value();
    for (std::size_t j = 0; j < before.size(); ++j) before[j] = next.plan.tasks[j].admitted ? next.fleet.tasks[j].rate_hz : 0;
    return before;
  };
  const std::vector<double> slow = rates(2.5, {20, 20});
  EXPECT_THAT(slow, ElementsAre(testing::AllOf(testing::Gt(5), testing::Lt(13.4)), 20));
  EXPECT_EQ(rates(2.5, slow), slow);
  EXPECT_THAT(rates(10, slow), ElementsAre(testing::Lt(2), testing::AllOf(testing::Gt(5), testing::Lt(8.4))));
  EXPECT_THAT(rates(1, slow), ElementsAre(20, 20));
}

TEST(Replan, EqualTasksLoseEqually) {
  const RoutedSite site = routed_site({"name: gw, tier: edge"}, {}, {"name: t, source: gw, rate: 20/s, deadline: 1s, count: 3"});
  const TaskPlacement whole{{.blocks = 3}};
  const TaskHistory running{.current = whole, .home = whole, .full_rate_hz = 20, .may_lower_rate = true};
  const Fleet slow = site.during({.slow = {{SiteResource::engine(0), {.factor = 2.5}}}});
  const Replanned next = replan(slow, site.profiles, {running, running, running}, {}, {}).value();
  EXPECT_EQ(next.plan.admitted(), 3U);
  // Each would take 0.6 of the machine.
  EXPECT_THAT(next.fleet.tasks[0].rate_hz, testing::AllOf(testing::Gt(7), testing::Lt(11.2)));
  for (const FleetTask& task : next.fleet.tasks) EXPECT_EQ(task.rate_hz, next.fleet.tasks[0].rate_hz);
}

TEST(Replan, ADeviceDoesNotTakeOverFromItsDeadGateway) {
  const RoutedSite site = routed_site({"name: cam, tier: device", "name: gw, tier: edge"}, {{"cam", "gw"}},
                                      {"name: t, source: cam, rate: 1/s, deadline: 1s"});
  const Outage outage{.nodes = {1}};
  const Stop stop = what_stops(site.fleet, without(site.fleet, outage), site.profiles, outage, site.fleet.tasks[0]).value();
  EXPECT_TRUE(stop.is_outage);
  EXPECT_EQ(stop.error.message, "node 'gw' cannot be reached");
}

TEST(FleetFile, TasksShareTheirListOfSinks) {
  const auto fleet =
      fleet_with("  - {name: t, model: net, source: gw1, rate: 1/s, deadline: 1s, count: 2}", "answers: [{file: e.jsonl}]");
  EXPECT_EQ(&fleet->tasks[1].answers.items(), &fleet->answers.items());
  EXPECT_EQ(fleet->answers.size(), 1U);
}

TEST(TaskKey, AMemberSetsTasksApartOnlyWhereItMatters) {
  using enum EqualIn;
  FleetTask task;
  // Since the previous call.
  auto differences = [&, before = task]() mutable {
    std::vector respects{kDemand, kSettings, kKind};
    std::erase_if(respects, [&](EqualIn respect) { return task_key(task, respect) == task_key(before, respect); });
    before = task;
    return respects;
  };
  task.name = "door";
  EXPECT_THAT(differences(), ElementsAre());
  task.allowed_cuts = {0};
  EXPECT_THAT(differences(), ElementsAre(kDemand, kSettings, kKind));
  task.via = "";
  EXPECT_THAT(differences(), ElementsAre(kSettings, kKind)) << "the direct link, instead of any path";
  task.priority = 1;
  EXPECT_THAT(differences(), ElementsAre(kSettings));
  task.camera.format.height = 480;
  EXPECT_THAT(differences(), ElementsAre(kKind));
  for (const PrivateParties& parties : {PrivateParties{"a", "bc"}, PrivateParties{"ab", "c"}}) {
    task.parties = parties;
    EXPECT_THAT(differences(), ElementsAre(kKind));
  }
}

}  // namespace
}  // namespace tideline::fleet
