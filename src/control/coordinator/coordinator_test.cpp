// The coordinator's decisions, with fake hosts, fake probes and a clock that only the test moves. No node runs.
#include "control/coordinator/coordinator.h"

#include <gmock/gmock.h>

#include "core/base/refusals.h"
#include "core/platform/temp_folder.h"
#include "models/zoo/zoo.h"
#include "net/transport/transport.h"
#include "planning/fleet/test_site.h"

namespace tideline::fleet {
namespace {

// Records where its task was deployed, and refuses plans that use the cloud with `refusal`.
struct FakeHost final : TaskCameras {
  Status deploy(std::size_t /*source*/, const CameraRoutes& routes, const Cluster& /*cluster*/,
                const CancelToken& /*cancel*/) override {
    const std::lock_guard lock(mutex);
    ++attempts;
    const bool has_cloud = std::ranges::count(routes.plan.route, "cloud") > 0;
    if (has_cloud && refusal) return *refusal;
    uses_cloud = has_cloud;
    return {};
  }
  void rest() override {}
  void end() override {}
  bool take_lost() override { return false; }
  bool go_on_alone() const override { return false; }
  FrameCounts counts() const override { return {.ended = true}; }
  std::vector<GateCount> gates() const override { return {}; }

  std::mutex mutex;
  std::optional<Error> refusal;
  std::atomic<int> attempts = 0;
  std::atomic<bool> uses_cloud = false;
};

class CoordinatorTest : public testing::Test {
 protected:
  // The gateway is so slow that the task prefers the cloud.
  void start(const std::string& keys = "") {
    Fleet fleet = fleet_with("  - {name: door, model: net, source: gw1, rate: 1/s, deadline: 2s" + keys + "}").value();
    fleet.cluster.nodes[node_index(fleet.cluster, "gw1")].slowdown = 50;
    fleet.cluster_file = folder_.path() + "/site.yaml";
    models_.push_back(load_model_bytes(zoo_model("lenet5", 1).value(), "net", {}, {}).value());
    const auto probe = [this, cloud = node_index(fleet.cluster, "cloud")](std::size_t node) -> Result<wire::NodeStatus> {
      if (node == cloud && !is_cloud_up_) return Error{ErrorCode::kDisconnected, "no response"};
      wire::NodeStatus status;
      status.uptime_ms = static_cast<std::uint64_t>(Millis(std::chrono::steady_clock::now().time_since_epoch()).count());
      return status;
    };
    coordinator_ = Coordinator::start({.fleet = fleet,
                                       .profiles = everywhere(fleet, made_up_profile()),
                                       .models = models_,
                                       .groups = groups_,
                                       .state_file = folder_.path() + "/state",
                                       .spool_prefix = folder_.path() + "/spool",
                                       .clock = &clock_,
                                       .host_of = [this](const FleetTask&, const RequestSink&) { return host_; },
                                       .probe = probe},
                                      *transport_, {})
                       .value();
  }
  // The clock moves by `step` each time that the condition does not hold.
  bool becomes(const std::function<bool()>& condition, std::chrono::milliseconds step = {}) {
    for (int tries = 0; tries < 6000 && !condition(); ++tries) {
      clock_.advance(step);
      std::this_thread::sleep_for(std::chrono::milliseconds(10));
    }
    return condition();
  }
  TaskView door() const { return coordinator_->view()->tasks.at(0); }

  const TempFolder folder_ = TempFolder::make("coordinator").value();
  ManualClock clock_;
  std::vector<LoadedModel> models_;
  const FleetGroups groups_ = {};
  std::atomic<bool> is_cloud_up_ = true;
  const std::shared_ptr<FakeHost> host_ = std::make_shared<FakeHost>();
  const std::unique_ptr<Transport> transport_ = make_tcp_transport({});
  std::unique_ptr<Coordinator> coordinator_;
};

TEST_F(CoordinatorTest, ATaskLeavesADeadNodeAndReturns) {
  start();
  ASSERT_TRUE(becomes([&] { return door().runs() && host_->uses_cloud; }));
  is_cloud_up_ = false;
  ASSERT_TRUE(becomes([&] { return !host_->uses_cloud; }));
  is_cloud_up_ = true;
  EXPECT_TRUE(becomes([&] { return host_->uses_cloud.load(); }, std::chrono::seconds(1)));
}

TEST_F(CoordinatorTest, AFailedDeploymentShowsItsReasonAndIsRetriedByTheClock) {
  host_->refusal = Error{ErrorCode::kInternal, "the disk is full"};
  start(", node: cloud");
  ASSERT_TRUE(becomes([&] { return door().why == "the disk is full"; }));
  {
    const std::lock_guard lock(host_->mutex);
    host_->refusal.reset();
  }
  EXPECT_TRUE(becomes([&] { return door().runs() && host_->uses_cloud; }, std::chrono::seconds(1)));
}

TEST_F(CoordinatorTest, APlanAvoidsANodeThatLacksAFeature) {
  host_->refusal = Error{ErrorCode::kUnsupported, "node cloud: this build has no video", ErrorReason::kMissingFeature, "cloud"};
  start();
  ASSERT_TRUE(becomes([&] { return door().runs(); }, std::chrono::milliseconds(100)));
  EXPECT_FALSE(host_->uses_cloud);
  EXPECT_EQ(host_->attempts, 2);
}

}  // namespace
}  // namespace tideline::fleet
