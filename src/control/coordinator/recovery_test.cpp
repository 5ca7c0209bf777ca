// Seeded, overlapping faults and edits against the real coordinator and the real dispatchers, on the site of simulated_site.h.
// No server may leave a task worse off than it is on its gateway alone. After healing, the hosts must run the plan, and the plan
// must be as good as that of a new coordinator. TIDELINE_SEED=N runs one seed, and TIDELINE_SOAK_HOURS=N that much simulated
// time.
#include <cmath>
#include <cstdlib>
#include <numeric>
#include <random>

#include <fmt/ranges.h>
#include <gmock/gmock.h>
#include <nlohmann/json.hpp>

#include "control/coordinator/coordinator.h"
#include "control/coordinator/simulated_site.h"
#include "core/base/log.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "models/zoo/zoo.h"
#include "net/transport/transport.h"
#include "planning/fleet/test_site.h"

namespace tideline::fleet {
namespace {

using namespace std::chrono_literals;
using namespace simulated;

constexpr unsigned kShards = 4, kSeedsPerShard = 200;

struct SimulatedStore final : StateStore {
  explicit SimulatedStore(const World& of) : world(of) {}
  Result<StoredFleet> load() override { return stored; }
  bool differs_beyond_statistics(const StoredFleet& /*fleet*/) const override { return true; }
  Status save(const StoredFleet& fleet) override {
    if (world.is_disk_full) return Error{ErrorCode::kOverloaded, "the disk is full"};
    stored = fleet;
    return {};
  }
  const World& world;
  StoredFleet stored{.owner = "simulation"};
};

struct WantedTask {
  std::string source = "gw1";
  unsigned rate_hz = 1;
  unsigned priority = 0;
  bool is_pinned = false;  // to its source
};
struct Configuration {
  std::map<std::string, WantedTask> tasks;
  double gateway_slowdown = 20;
  double uplink_bytes_per_s = 1e7;
  bool is_server_remote = false;  // Its model is then uploaded before a deployment.
  bool has_frames = false;
  bool refuses_tasks = false;  // Otherwise cameras with frames are admitted at any rate, as in a site folder.
};

// What all simulations of a test share.
struct Fixtures {
  Fixtures() {
    set_log_level(std::getenv("TIDELINE_DEBUG") != nullptr ? LogLevel::kDebug : LogLevel::kError);
    models.push_back(load_model_bytes(zoo_model("lenet5", 1).value(), "net", {}, {}).value());
    // A file in place of the cache's folder, so that nothing can be cached.
    EXPECT_TRUE(write_file_atomic(folder.path() + "/site.yaml.profiles", ""));
  }
  const TempFolder folder = TempFolder::make("recovery").value();
  std::vector<LoadedModel> models;
  const FleetGroups groups = {};
  const std::unique_ptr<Transport> transport = make_tcp_transport({});
};

class Simulation {
 public:
  Simulation(const Fixtures& fixtures, Configuration first) : configuration(std::move(first)), fixtures_(fixtures) {}

  void restart() {
    coordinator_.reset();
    nodes.hosts.clear();
    coordinator_ = Coordinator::start(setup(), *fixtures_.transport, {}).value();
    coordinator_->step();
  }
  void reload() {
    const auto changes = coordinator_->reload(setup(), {});
    EXPECT_TRUE(changes) << changes.error().message;
  }
  void set_up(std::size_t node, bool is_up) {
    world.nodes[node].is_up = is_up;
    if (!is_up) ++world.nodes[node].boots;
  }
  void run(std::chrono::milliseconds time, std::chrono::milliseconds step = 1s) {
    for (; time > 0s; time -= step) {
      nodes.advance(step);
      clock_.advance(step);
      coordinator_->step(!world.do_deployments_hang);
      for (const std::string& line : coordinator_->take_news()) note("  " + line);
    }
  }
  void heal() {
    note("healed");
    for (NodeState& node : world.nodes) node = {.boots = node.boots};
    world = {.nodes = world.nodes};
  }
  void note(const std::string& line) {
    story_ += fmt::format("{:7.1f} s {}\n", Millis(clock_.now() - began_).count() / 1e3, line);
  }

  std::shared_ptr<const FleetView> view() const { return coordinator_->view(); }
  TaskView first_task() const { return view()->tasks.at(0); }
  void expect_hosts_to_follow_the_plan() const {
    EXPECT_FALSE(coordinator_->failure());
    EXPECT_EQ(view()->state_error, "");
    EXPECT_EQ(view()->internal_errors, 0U);
    auto others = nodes.hosts;
    for (const TaskView& task : view()->tasks) {
      const auto host = others.extract(task.task.name).mapped();
      EXPECT_NE(task.state, TaskState::kDown) << task.task.name;
      EXPECT_EQ(host->running_share(), task.runs() ? task.rate_share : 0) << task.task.name;
      EXPECT_THAT(host->route(), testing::IsSupersetOf(task.nodes)) << task.task.name;
    }
    for (const auto& [name, host] : others) EXPECT_EQ(host->running_share(), 0) << name << " was removed";
  }
  std::string story() const {
    std::string text = story_;
    for (const TaskView& task : view()->tasks)
      text += fmt::format("{} (priority {}): {} of {}/s on {}, {:.1f} ms; {}\n", task.task.name, task.task.priority,
                          task.runs() ? task.rate_share : 0, task.task.rate_hz, fmt::join(task.nodes, " and "),
                          task.predicted.value_or(Millis(0)).count(), task.runs() ? "" : task.why);
    return text;
  }

  World world;
  Configuration configuration;
  simulated::Site nodes{world, configuration.has_frames};

 private:
  CoordinatorSetup setup() {
    std::string tasks;
    for (const auto& [name, task] : configuration.tasks)
      tasks += fmt::format(
          "  - {{name: {0}, model: net, source: {1}, rate: {2}/s, deadline: 2s, priority: {3}, "
          "frames: {{camera: {0}}}{4}}}\n",
          name, task.source, task.rate_hz, task.priority, task.is_pinned ? ", node: " + task.source : "");
    Fleet fleet = fleet_with(tasks).value();
    fleet.cluster_file = fixtures_.folder.path() + "/site.yaml";
    for (const std::size_t gateway : {kGateway1, kGateway2}) {
      fleet.cluster.nodes[gateway].slowdown = configuration.gateway_slowdown;
      fleet.cluster.links[link_between(fleet.cluster, gateway, kCloud)].bytes_per_s = configuration.uplink_bytes_per_s;
    }
    // The device has a choice of gateways.
    Link second = fleet.cluster.links[link_between(fleet.cluster, kCam1, kGateway1)];
    second.to = static_cast<NodeId>(kGateway2);
    fleet.cluster.links.push_back(second);
    std::ranges::sort(fleet.cluster.links, {}, [](const Link& link) { return std::pair(link.from, link.to); });
    if (configuration.is_server_remote) fleet.cluster.nodes[kCloud].host = "127.0.0.2";
    CoordinatorSetup made{.fleet = fleet,
                          .file_sha256 = sha256(tasks).hex(),
                          .profiles = everywhere(fleet, made_up_profile()),
                          .models = fixtures_.models,
                          .groups = fixtures_.groups,
                          .readmit = {.moves = 4, .evictions = 16},
                          .clock = &clock_,
                          .store = store_,
                          .is_site = configuration.has_frames && !configuration.refuses_tasks,
                          .is_stepped = true};
    nodes.attach(made);
    return made;
  }

  const Fixtures& fixtures_;
  ManualClock clock_;
  const SteadyTime began_ = clock_.now();
  std::string story_;
  const std::shared_ptr<SimulatedStore> store_ = std::make_shared<SimulatedStore>(world);
  std::unique_ptr<Coordinator> coordinator_;
};

// Each disturbance starts or ends one fault, or is an edit, so faults overlap freely.
class Disturbances {
 public:
  explicit Disturbances(unsigned seed) : random_(seed) {}

  template <typename T>
  T one_of(std::initializer_list<T> choices) {
    return choices.begin()[random_() % choices.size()];
  }
  std::size_t node() { return one_of({kCam1, kGateway1, kGateway2, kCloud, kCloud}); }
  Configuration configuration() {
    // This task always fits: a fleet of which none does is an invalid configuration.
    Configuration made{
        .tasks = {{"a", {}}}, .gateway_slowdown = one_of({5.0, 10.0, 20.0}), .is_server_remote = one_of({false, true})};
    for (int edits = one_of({1, 3, 6}); edits > 0; --edits) (void)edit(made);
    return made;
  }
  void disturb(Simulation& site) {
    World& world = site.world;
    const std::size_t at = node();
    switch (random_() % 12) {
      case 0:
      case 1:
      case 2:
        site.set_up(at, !world.nodes[at].is_up);
        return site.note(fmt::format("node {} is up: {}", at, world.nodes[at].is_up));
      case 3: ++world.nodes[at].boots; return site.note(fmt::format("node {} restarts between two probes", at));
      case 4:
        world.nodes[at].refusal =
            world.nodes[at].refusal ? std::nullopt : std::optional(one_of({ErrorCode::kOverloaded, ErrorCode::kInternal}));
        return site.note(fmt::format("node {} refuses: {}", at, world.nodes[at].refusal.has_value()));
      case 5:
      case 6: {
        const std::string name = one_of({"a", "b", "c"});
        world.noisy_cores[name] = one_of({kUsualCores, 0.5, 0.9, 3.0});
        return site.note(fmt::format("decoding {} takes {} cores", name, world.noisy_cores[name]));
      }
      case 7: world.is_disk_full = !world.is_disk_full; return site.note(fmt::format("disk full: {}", world.is_disk_full));
      case 8:
        world.do_deployments_hang = !world.do_deployments_hang;
        return site.note(fmt::format("deployments hang: {}", world.do_deployments_hang));
      case 9: site.note("the coordinator restarts"); return site.restart();
      default: site.note(edit(site.configuration)); return site.reload();
    }
  }

  // Cameras on the gateways, which carry from all to a fifth of their frames alone.
  Configuration cameras() {
    Configuration made{.tasks = {},
                       .gateway_slowdown = one_of({10.0, 20.0, 40.0}),
                       .uplink_bytes_per_s = one_of({3e5, 2e6}),
                       .is_server_remote = one_of({false, true, true}),
                       .has_frames = true};
    const unsigned rate_hz = one_of({1U, 2U, 3U});
    for (int left = one_of({1, 2, 4}); left > 0; --left)
      made.tasks[fmt::format("c{}", left)] = {.source = one_of({"gw1", "gw1", "gw2"}), .rate_hz = rate_hz};
    return made;
  }
  void disturb_server(Simulation& site) {
    World& world = site.world;
    NodeState& server = world.nodes[kCloud];
    switch (random_() % 8) {
      case 0: site.set_up(kCloud, !server.is_up); return site.note(fmt::format("the server is up: {}", server.is_up));
      case 1:
        ++server.boots;
        server.is_store_full = one_of({false, true});
        world.upload_time = one_of({0s, 20s, 300s});
        return site.note(fmt::format("the server loses its model; full: {}", server.is_store_full));
      case 2:
        server.boots += one_of({0U, 1U});
        server.refusal =
            one_of({ErrorCode::kOverloaded, ErrorCode::kInternal, ErrorCode::kDisconnected, ErrorCode::kPermissionDenied});
        return site.note(fmt::format("the server refuses with {}", to_string(*server.refusal)));
      case 3:
        ++server.boots;
        server.foreign_share = one_of({0.9, 0.95, 1.0});
        return site.note(fmt::format("another site reserves {}", server.foreign_share));
      case 4:
        server.speed = one_of({0.0, 0.002, 0.02, 0.2});
        return site.note(fmt::format("the server's speed is {}", server.speed));
      case 5:
      case 6: {
        std::vector<double> trace;
        for (int fades = 0; fades < 6; ++fades)
          trace.insert(trace.end(), one_of({1U, 3U, 7U, 20U}), one_of({0.0, 0.02, 0.2, 1.0, 1.5}));
        world.uplink = [trace](Millis now) { return trace[static_cast<std::size_t>(now / 1s) % trace.size()]; };
        return site.note(fmt::format("the uplink repeats, by the second: {}", fmt::join(trace, " ")));
      }
      default: return site.heal();
    }
  }

 private:
  std::string edit(Configuration& edited) {
    const std::string name = one_of({"b", "c", "d", "e"});
    switch (random_() % 5) {
      case 0: edited.tasks.erase(name); return "remove " + name;
      case 1:
        edited.uplink_bytes_per_s = one_of({3e5, 1e6, 1e7});
        return fmt::format("uplinks of {} B/s", edited.uplink_bytes_per_s);
      default:
        edited.tasks[name] = {
            .source = one_of({"cam1", "gw1", "gw2"}), .rate_hz = one_of({1U, 3U, 8U, 20U}), .priority = one_of({0U, 0U, 1U})};
        return fmt::format("{} from {} at {}/s", name, edited.tasks[name].source, edited.tasks[name].rate_hz);
    }
  }

  std::mt19937 random_;
};

// Equal tasks that share a lowered rate count as the full tasks that they have replaced, apart from the rounding of each.
int full_rates(const FleetView& view, int priority) {
  std::map<std::pair<std::size_t, double>, std::vector<double>> shares;
  for (const TaskView& task : view.tasks)
    if (task.task.priority == priority && task.runs())
      shares[{task.task.sources.front().node, task.task.rate_hz}].push_back(task.rate_share);
  int count = 0;
  for (const auto& [kind, equals] : shares) {
    const double rounding = static_cast<double>(equals.size() - 1) / kRateSteps;
    count += static_cast<int>(std::accumulate(equals.begin(), equals.end(), rounding));
  }
  return count;
}

// By the rule of docs/operate/fail-over.md, and without the coordinator's own comparison.
void expect_as_good(const FleetView& healed, const FleetView& fresh) {
  const auto share = [](const TaskView& task) { return task.runs() ? task.rate_share : 0; };
  ASSERT_EQ(healed.tasks.size(), fresh.tasks.size());
  for (const int priority : {1, 0}) {
    const auto is_full = [&](const TaskView& task) { return task.task.priority == priority && share(task) == 1; };
    const auto runs = [&](const TaskView& task) { return task.task.priority == priority && task.runs(); };
    const auto wanted = std::ranges::count_if(fresh.tasks, is_full);
    ASSERT_GE(full_rates(healed, priority), wanted) << "tasks of priority " << priority << " at their full rate";
    // Further tasks may cost less important ones their place.
    if (std::ranges::count_if(healed.tasks, runs) > wanted) return;
  }
  double product = 1, worst = 1;
  for (std::size_t t = 0; t < healed.tasks.size(); ++t) {
    if (share(healed.tasks[t]) != share(fresh.tasks[t])) return;
    if (!healed.tasks[t].runs()) continue;
    const double ratio = (*healed.tasks[t].predicted + 1ms) / (*fresh.tasks[t].predicted + 1ms);
    product *= ratio;
    worst = std::max(worst, ratio);
  }
  EXPECT_LE(std::min(product, worst), 1.25) << "latency against a fresh start";
}

void run_seed(const Fixtures& fixtures, unsigned seed) {
  Disturbances random(seed);
  Simulation site(fixtures, random.configuration());
  // Parts start in any order.
  for (int late = random.one_of({0, 0, 1, 3}); late > 0; --late) site.set_up(random.node(), false);
  site.restart();
  for (int left = random.one_of({4, 8, 16}); left > 0; --left) {
    const std::chrono::milliseconds step = random.one_of({100ms, 600ms, 2000ms});
    site.run(step * random.one_of({0, 1, 3, 6}), step);
    random.disturb(site);
  }
  site.heal();
  site.run(8s);
  site.run(200s, 5s);
  const std::uint64_t switches = site.view()->switch_count;
  site.run(100s, 20s);
  Simulation fresh(fixtures, site.configuration);
  fresh.restart();
  fresh.run(4s);
  EXPECT_EQ(site.view()->switch_count, switches) << "the plan does not settle";
  site.expect_hosts_to_follow_the_plan();
  fresh.expect_hosts_to_follow_the_plan();
  expect_as_good(*site.view(), *fresh.view());
  if (testing::Test::HasFailure())
    ADD_FAILURE() << "TIDELINE_SEED=" << seed << "\n" << site.story() << "fresh:\n" << fresh.story();
}

class SeededRecovery : public testing::TestWithParam<unsigned> {};

TEST_P(SeededRecovery, AHealedSiteIsAsGoodAsAFreshOne) {
  const Fixtures fixtures;
  if (const char* seed = std::getenv("TIDELINE_SEED")) return run_seed(fixtures, static_cast<unsigned>(std::stoul(seed)));
  for (unsigned n = 0; n < kSeedsPerShard && !HasFailure(); ++n) run_seed(fixtures, GetParam() * kSeedsPerShard + n);
}
INSTANTIATE_TEST_SUITE_P(Shards, SeededRecovery, testing::Range(0U, kShards));

constexpr std::chrono::milliseconds kRound{250};

// Each camera has 98 % of the results on time that it has without a server, apart from those in flight at the end. A full
// gateway cannot make up for the frame that is on its way when the server or the link collapses.
void expect_no_harm(const Fixtures& fixtures, const Simulation& site) {
  Simulation alone(fixtures, site.configuration);
  alone.set_up(kCloud, false);
  alone.restart();
  alone.run(std::chrono::round<std::chrono::milliseconds>(site.nodes.now()), kRound);
  for (const auto& [name, host] : site.nodes.hosts)
    EXPECT_GE(host->on_time + 2 + site.nodes.collapses, 0.98 * alone.nodes.hosts.at(name)->on_time)
        << name << " is worse off than on its gateway alone";
}

// Returns the simulated time.
Millis run_sick_server(const Fixtures& fixtures, unsigned seed) {
  Disturbances random(seed);
  Simulation site(fixtures, random.cameras());
  if (random.one_of({false, true})) random.disturb_server(site);
  site.restart();
  while (site.nodes.now() < 4min) {
    site.run(random.one_of({3s, 20s, 90s}), kRound);
    random.disturb_server(site);
  }
  expect_no_harm(fixtures, site);
  site.heal();
  site.run(200s);
  Simulation fresh(fixtures, site.configuration);
  fresh.restart();
  fresh.run(10s);
  site.expect_hosts_to_follow_the_plan();
  expect_as_good(*site.view(), *fresh.view());
  for (const TaskView& task : site.view()->tasks) EXPECT_THAT(task.task.avoided, testing::IsEmpty());
  if (testing::Test::HasFailure())
    ADD_FAILURE() << "TIDELINE_SEED=" << seed << "\n" << site.story() << "fresh:\n" << fresh.story();
  return site.nodes.now();
}

TEST(SickServer, NoTaskIsWorseOffThanOnItsGatewayAndAllHeals) {
  const Fixtures fixtures;
  const char *const first = std::getenv("TIDELINE_SEED"), *const hours = std::getenv("TIDELINE_SOAK_HOURS");
  auto seed = static_cast<unsigned>(first != nullptr ? std::stoul(first) : 0);
  Millis left = first != nullptr ? 1ms : 2h;
  if (hours != nullptr) left = std::chrono::hours(std::stoul(hours));
  while (left > 0s && !HasFailure()) left -= run_sick_server(fixtures, seed++);
}

// In this story the server refuses three cameras for different causes, and then dies.
TEST(SickServer, EqualCamerasKeepEqualSharesWhateverADeadServerHadRefused) { (void)run_sick_server(Fixtures(), 350); }

// In this one it refuses a share that was planned while it was 55 times slower.
TEST(SickServer, ARefusedShareIsPlannedAgainWhenTheServerIsFaster) { (void)run_sick_server(Fixtures(), 415); }

// In this one it returns 50 times slower, and the cameras are sparse.
TEST(SickServer, HedgesStayInTimeWhenARouteBecomesSlow) { (void)run_sick_server(Fixtures(), 434); }

// In this one it is shared and 50 times slower, and a split camera would fill its gateway.
TEST(SickServer, CopiesLeaveAFullGatewayToItsOwnRuns) { (void)run_sick_server(Fixtures(), 1524); }

// The gateway carries 4 of their 6 frames a second.
Configuration two_cameras() {
  return {.tasks = {{"a", {.rate_hz = 3}}, {"b", {.rate_hz = 3}}}, .is_server_remote = true, .has_frames = true};
}

TEST(SickServer, OneThatStaysSickIsNamedAndDisturbsNoRoute) {
  const Fixtures fixtures;
  for (const NodeState& server :
       {NodeState{.refusal = ErrorCode::kDisconnected}, NodeState{.refusal = ErrorCode::kPermissionDenied},
        NodeState{.is_store_full = true}, NodeState{.foreign_share = 1}, NodeState{.fails_requests = true}}) {
    Simulation site(fixtures, two_cameras());
    site.world.nodes[kCloud] = server;
    site.restart();
    site.run(20s, kRound);
    const int deployments = site.nodes.hosts.at("a")->deployments;
    site.run(100s, kRound);
    SCOPED_TRACE(site.story());
    EXPECT_EQ(site.nodes.hosts.at("a")->deployments, deployments);
    // For each task, a first check and six retries: their delays of 2 to 64 s fit if the jitter shortens them.
    EXPECT_LE(site.nodes.rehearsals, 2 * 7);
    const std::string state =
        server.foreign_share > 0 ? "has refused its reservation, but offers spare capacity" : "is unavailable to it";
    EXPECT_THAT(site.first_task().notes, testing::Contains(testing::StartsWith("node 'cloud' " + state + ": node cloud: ")));
    expect_no_harm(fixtures, site);
  }
}

// The gateway alone would give each camera 2 of its 3 results a second.
TEST(SickServer, CamerasUseWhatAnotherSiteLeavesOfItsReservation) {
  const Fixtures fixtures;
  Simulation site(fixtures, two_cameras());
  site.world.nodes[kCloud].foreign_share = 1;
  site.restart();
  site.run(100s, kRound);
  for (const auto& [name, host] : site.nodes.hosts) EXPECT_GE(host->on_time, 270) << site.story();
  EXPECT_THAT(site.first_task().notes, testing::Each(testing::Not(testing::HasSubstr("unavailable"))));
}

TEST(SickServer, ATaskThatFitsNowhereElseRunsWithoutAReservation) {
  const Fixtures fixtures;
  Simulation site(fixtures, two_cameras());
  site.configuration.gateway_slowdown = 2000;
  site.world.nodes[kCloud].foreign_share = 1;
  site.restart();
  for (int outages = 0; outages < 2; ++outages) {
    site.set_up(kCloud, true);
    site.run(30s, kRound);
    const int before = site.nodes.hosts.at("a")->on_time;
    site.run(20s, kRound);
    EXPECT_GE(site.nodes.hosts.at("a")->on_time - before, 58) << site.story();
    EXPECT_THAT(site.first_task().notes, testing::Contains(testing::HasSubstr("others have reserved too much of node 'cloud'")));
    site.set_up(kCloud, outages > 0);
    site.run(20s, kRound);
  }
  site.heal();
  site.run(200s);
  EXPECT_EQ(site.first_task().rate_share, 1) << site.story();
}

TEST(SickServer, AnImportantCameraLosesNothingToALinkThatIsNearlyTooSlow) {
  const Fixtures fixtures;
  for (const double speed : {0.02, 0.03, 0.05}) {
    Configuration cameras = two_cameras();
    cameras.uplink_bytes_per_s = 2e6;
    cameras.tasks.at("a").priority = 5;
    Simulation site(fixtures, cameras);
    site.restart();
    site.run(10s, kRound);
    site.world.uplink = [speed](Millis now) { return speed * (1 + 0.4 * std::sin(now / 3s)); };
    site.run(200s, kRound);
    SCOPED_TRACE(fmt::format("at a speed of {}:\n{}", speed, site.story()));
    EXPECT_EQ(site.first_task().routes.at(0).server, "gw1");
    expect_no_harm(fixtures, site);
  }
}

// Both cameras are split, so each has a reservation on the gateway.
TEST(SickServer, APlanSoonFollowsEachFadeInWhichStandbysStarve) {
  const Fixtures fixtures;
  Configuration cameras = two_cameras();
  cameras.uplink_bytes_per_s = 5e4;
  Simulation site(fixtures, cameras);
  site.restart();
  for (int fade = 0; fade < 3; ++fade) {
    site.run(30s, kRound);
    EXPECT_EQ(site.first_task().rate_share, 1) << site.story();
    site.world.uplink = [](Millis) { return 0.1; };
    site.run(7s, kRound);
    EXPECT_LT(site.first_task().rate_share, 1) << site.story();
    site.heal();
  }
}

Configuration important_camera_beside_a_pinned_one() {
  Configuration cameras = two_cameras();
  cameras.tasks.at("b").is_pinned = true;
  cameras.tasks.at("a").priority = 5;
  return cameras;
}

TEST(SickServer, ALongUploadWithAnOutageStarvesNoCamera) {
  const Fixtures fixtures;
  Simulation site(fixtures, important_camera_beside_a_pinned_one());
  site.world.upload_time = 300s;
  site.restart();
  site.run(30s, kRound);
  site.set_up(kCloud, false);
  site.run(10s, kRound);
  site.set_up(kCloud, true);
  site.run(260s, kRound);
  SCOPED_TRACE(site.story());
  expect_no_harm(fixtures, site);
  site.run(70s);
  EXPECT_EQ(site.first_task().routes.at(0).server, "cloud");
  site.expect_hosts_to_follow_the_plan();
}

TEST(SickServer, ACameraThatCouldStarveSoonLeavesOneThatFailsRequests) {
  const Fixtures fixtures;
  Simulation site(fixtures, important_camera_beside_a_pinned_one());
  site.restart();
  site.run(10s, kRound);
  site.world.nodes[kCloud].fails_requests = true;
  site.run(6s, kRound);
  EXPECT_EQ(site.first_task().routes.at(0).server, "gw1") << site.story();
}

TEST(SickServer, AFadeThatLeavesEachCameraMoreThanItsGatewayWouldGetsNoPlan) {
  const Fixtures fixtures;
  Configuration cameras = two_cameras();
  cameras.tasks.at("a").rate_hz = 20;
  cameras.tasks.at("b").is_pinned = true;
  cameras.uplink_bytes_per_s = 2e6;
  Simulation site(fixtures, cameras);
  site.restart();
  site.run(10s, kRound);
  const auto before = site.nodes.hosts.at("a")->on_time;
  site.world.uplink = [](Millis) { return 0.3; };
  site.run(30s, kRound);
  EXPECT_LT(site.nodes.hosts.at("a")->on_time - before, 500) << site.story();
  EXPECT_EQ(site.view()->switch_count, 0U) << site.story();
}

TEST(SickServer, ItsHiccupsStopNoTaskThatNeedsIt) {
  const Fixtures fixtures;
  Configuration cameras = two_cameras();
  cameras.gateway_slowdown = 1000;
  Simulation site(fixtures, cameras);
  site.restart();
  for (int hiccup = 0; hiccup < 15; ++hiccup) {
    site.world.nodes[kCloud].speed = 1;
    site.run(5s, kRound);
    site.world.nodes[kCloud].speed = 0.002;
    site.run(3s, kRound);
  }
  EXPECT_EQ(site.view()->switch_count, 0U) << site.story();
}

TEST(SickServer, FramesUseALinkWithinASecondOfItsReturnAndReservationsFollowLater) {
  const Fixtures fixtures;
  Simulation site(fixtures, two_cameras());
  site.restart();
  for (int outage = 0; outage < 3; ++outage) {
    site.run(15s, kRound);
    SCOPED_TRACE(site.story());
    EXPECT_EQ(site.first_task().rate_share, 1);
    site.world.uplink = [](Millis) { return 0; };
    site.run(7s, kRound);
    EXPECT_EQ(site.first_task().routes.at(0).server, "gw1");
    const Millis returned_at = site.nodes.now();
    site.heal();
    site.run(1s, kRound);
    EXPECT_GT(site.nodes.hosts.at("a")->offloaded_at, returned_at);
    EXPECT_LT(site.first_task().rate_share, 1);
  }
}

// Four cameras that no gateway can run. They fill most of the server, and the first one is important. A fifth is refused.
class SlowedSite : public testing::Test {
 protected:
  static constexpr unsigned kRateHz = 15;

  SlowedSite() {
    for (const std::string name : {"a", "b", "c", "d"})
      site_.configuration.tasks[name] = {
          .source = name < "c" ? "gw1" : "gw2", .rate_hz = kRateHz, .priority = name == "a" ? 1U : 0U};
    site_.configuration.tasks["large"] = {.rate_hz = 70};
    site_.restart();
    site_.run(5s, kRound);
  }
  ~SlowedSite() override { EXPECT_FALSE(HasFailure()) << site_.story(); }

  // Returns each camera's share of frames on time. All of them must run throughout.
  std::vector<double> run_for(std::chrono::seconds time) {
    for (const auto& [name, host] : site_.nodes.hosts) host->on_time = 0;
    for (auto left = time; left > 0s; --left) {
      site_.run(1s, kRound);
      for (const TaskView& task : site_.view()->tasks) EXPECT_TRUE(task.runs() || task.task.name == "large") << task.why;
    }
    std::vector<double> shares;
    for (const char* name : {"a", "b", "c", "d"})
      shares.push_back(site_.nodes.hosts.at(name)->on_time / (1.0 * kRateHz * time / 1s));
    return shares;
  }

  const Fixtures fixtures_;
  Simulation site_{fixtures_, {.tasks = {}, .gateway_slowdown = 1000, .has_frames = true, .refuses_tasks = true}};
  NodeState& server_ = site_.world.nodes[kCloud];
};

TEST_F(SlowedSite, TheStatusNamesTheServerAndLowersGuaranteesWithoutAPlan) {
  server_.speed = 0.5;
  const std::vector<double> shares = run_for(80s);
  for (std::size_t i = 0; i < shares.size(); ++i) {
    const TaskView task = site_.view()->tasks.at(i);
    EXPECT_GE(shares[i], i == 0 ? 0.95 : 0.35);
    EXPECT_NEAR(task.rate_share, shares[i], 0.2);
    EXPECT_THAT(task.notes, testing::ElementsAre(testing::EndsWith("node 'cloud' is 2.0 times slower than its profile")));
  }
  server_.speed = 1;
  EXPECT_THAT(run_for(20s), testing::Each(testing::Ge(0.98)));
  EXPECT_EQ(site_.view()->tasks.at(1).rate_share, 1);
  EXPECT_EQ(site_.view()->switch_count, 0U);
}

TEST_F(SlowedSite, SeededSpeedTracesCostTheImportantCameraNothing) {
  for (const queue::SpeedTrace& trace : {queue::neighbour_speed(1), queue::wandering_speed(2)}) {
    server_.trace = trace;
    EXPECT_GE(run_for(70s).front(), 0.95);
  }
  EXPECT_EQ(site_.view()->switch_count, 0U);
}

TEST_F(SlowedSite, NoPlanAsksForAnotherSitesPartOfTheServer) {
  for (const char* name : {"a", "b", "c", "d"}) site_.configuration.tasks.at(name).rate_hz = 7;
  Simulation shared(fixtures_, site_.configuration);
  NodeState& server = shared.world.nodes[kCloud];
  server.foreign_share = 0.5;
  shared.restart();
  shared.run(5s, kRound);
  // The other site's work takes the server away now and then.
  server.trace = [](Millis now) { return std::fmod(now / 1s, 5) < 1.5 ? 0.001 : 0.5; };
  for (int second = 0; second < 90; ++second) {
    shared.run(1s, kRound);
    for (std::size_t i = 0; i < 4; ++i) ASSERT_TRUE(shared.view()->tasks.at(i).runs()) << shared.story();
  }
  EXPECT_EQ(shared.view()->switch_count, 0U) << shared.story();
}

TEST_F(SlowedSite, NoTaskStopsEvenIfNoneCanBeOnTime) {
  server_.speed = 0.005;
  run_for(150s);
  EXPECT_EQ(site_.first_task().rate_share, 0);
  server_.speed = 1;
  run_for(5s);
  EXPECT_THAT(run_for(10s), testing::Each(testing::Ge(0.98)));
}

TEST(Recovery, ATaskThatItsGatewayCannotRunInTimeSoonMovesToTheServer) {
  const Fixtures fixtures;
  Simulation site(fixtures, {.tasks = {{"door", {}}}, .gateway_slowdown = 1, .has_frames = true});
  site.restart();
  site.run(70s, kRound);
  ASSERT_THAT(site.first_task().nodes, testing::ElementsAre("gw1"));
  site.world.nodes[kGateway1].speed = site.first_task().predicted.value() / (1.7 * site.first_task().task.deadline);
  site.run(25s, kRound);
  EXPECT_THAT(site.first_task().nodes, testing::Contains("cloud")) << site.story();
}

TEST(Recovery, ATaskWhoseCameraGetsCostlierSlowsDownAndReturns) {
  const Fixtures fixtures;
  Simulation site(fixtures, {.tasks = {{"a", {.rate_hz = 6}}}, .uplink_bytes_per_s = 1e5});
  site.restart();
  site.world.noisy_cores["a"] = 0.7;
  site.run(10s);
  EXPECT_TRUE(site.first_task().runs() && site.first_task().rate_share < 1) << site.story();
  site.heal();
  site.run(5s);
  EXPECT_TRUE(site.first_task().runs() && site.first_task().rate_share == 1) << site.story();
}

TEST(Recovery, ATaskThatFitsAtNoRateIsMeasuredAgain) {
  const Fixtures fixtures;
  Simulation site(fixtures, {.tasks = {{"a", {}}}, .uplink_bytes_per_s = 2e4});
  site.restart();
  site.world.noisy_cores["a"] = 3;
  site.run(10s);
  EXPECT_EQ(site.first_task().state, TaskState::kRefused) << site.story();
  site.heal();
  site.run(40s);
  EXPECT_TRUE(site.first_task().runs()) << site.story();
}

TEST(Recovery, ALoweredRateSurvivesARestartAndAnEdit) {
  const Fixtures fixtures;
  Simulation site(fixtures, {.tasks = {{"a", {.rate_hz = 20}}}});
  site.restart();
  site.set_up(kCloud, false);
  site.restart();
  site.run(3s);
  site.expect_hosts_to_follow_the_plan();
  EXPECT_LT(site.first_task().rate_share, 1) << site.story();
  site.configuration.tasks["a"].rate_hz = 19;
  site.reload();
  site.run(3s);
  EXPECT_TRUE(site.first_task().runs()) << site.story();
}

TEST(Recovery, ASiteWorksWithoutAServerOfAnotherVersionAndSaysWhy) {
  const Fixtures fixtures;
  Simulation site(fixtures, {.tasks = {{"a", {}}}});
  const std::string refusal = wire::other_version("node 'cloud'", 1).message;
  site.world.nodes[kCloud].has_other_version = true;
  site.restart();
  site.run(10s);
  EXPECT_TRUE(site.first_task().runs()) << site.story();
  EXPECT_THAT(site.first_task().nodes, testing::ElementsAre("gw1"));
  EXPECT_THAT(site.story(), testing::HasSubstr(refusal));
  const auto silent = nlohmann::json::parse(status_json(*site.view(), {})).at("silent");
  ASSERT_EQ(silent.size(), 1U);
  EXPECT_EQ(silent[0].at("error").at("reason"), "other_version");
  EXPECT_EQ(silent[0].at("error").at("message"), refusal);
  site.heal();
  site.run(120s, 2s);
  EXPECT_TRUE(site.view()->silent.empty());
  EXPECT_THAT(site.first_task().nodes, testing::Contains("cloud")) << site.story();
}

TEST(Recovery, ATaskWaitsForAGatewayOfAnotherVersionAndSaysWhy) {
  const Fixtures fixtures;
  Simulation site(fixtures, {.tasks = {{"a", {}}}});
  site.world.nodes[kGateway1].has_other_version = true;
  site.restart();
  site.run(10s);
  EXPECT_EQ(site.first_task().state, TaskState::kDown);
  EXPECT_THAT(site.first_task().why, testing::HasSubstr(wire::other_version("node 'gw1'", 1).message));
  site.heal();
  site.run(20s);
  EXPECT_TRUE(site.first_task().runs()) << site.story();
}

TEST(Recovery, AnEditDuringAnOutageStopsNoTaskThatRuns) {
  const Fixtures fixtures;
  Simulation site(fixtures, {.tasks = {{"a", {.rate_hz = 12}}, {"b", {.rate_hz = 12}}}});
  site.restart();
  site.set_up(kCloud, false);
  for (const unsigned rate_hz : {12U, 11U, 13U}) {
    site.configuration.tasks["b"].rate_hz = rate_hz;
    site.reload();
    // Beyond the next review.
    site.run(60s, 2s);
    site.expect_hosts_to_follow_the_plan();
    for (const TaskView& task : site.view()->tasks) EXPECT_TRUE(task.runs() && task.rate_share < 1) << site.story();
  }
}

}  // namespace
}  // namespace tideline::fleet
