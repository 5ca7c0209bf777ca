// The parts of a stepped coordinator on the made-up site of test_site.h, with fake hosts, probes, store and clock. It starts no
// thread for decisions and opens no socket.
#pragma once

#include <gmock/gmock.h>
#include <nlohmann/json.hpp>

#include "control/coordinator/fleet_parts.h"
#include "control/coordinator/supervisor.h"
#include "control/coordinator/wanted/fleet_request.h"
#include "core/base/hash.h"
#include "core/platform/temp_folder.h"
#include "models/zoo/zoo.h"
#include "net/transport/transport.h"
#include "planning/fleet/test_site.h"

namespace tideline::fleet {

struct RecordingHost final : TaskCameras {
  Status deploy(std::size_t /*source*/, const CameraRoutes& routes, const Cluster& /*cluster*/,
                const CancelToken& /*cancel*/) override {
    ++deployments;
    if (refusal) return *refusal;
    if (server_refusal && routes.plan.route.size() > 1) return *server_refusal;
    route = routes.plan.route;
    has_orders = false;
    return {};
  }
  void rest() override { route.clear(); }
  void end() override { route.clear(); }
  bool take_lost() override { return std::exchange(is_lost, false); }
  bool has_new_orders() const override { return has_orders; }
  bool go_on_alone() const override { return false; }
  FrameCounts counts() const override { return frames; }
  std::vector<GateCount> gates() const override { return {}; }

  std::optional<Error> refusal;
  std::optional<Error> server_refusal;
  bool is_lost = false;
  bool has_orders = false;
  FrameCounts frames{.read = 1};
  int deployments = 0;
  std::vector<std::string> route;  // It is empty while the camera is not read.
};

struct MemoryStore final : StateStore {
  Result<StoredFleet> load() override { return stored; }
  bool differs_beyond_statistics(const StoredFleet& fleet) const override { return fleet.tasks.size() != stored.tasks.size(); }
  Status save(const StoredFleet& fleet) override {
    if (is_full) return Error{ErrorCode::kOverloaded, "the disk is full"};
    ++writes;
    stored = fleet;
    return {};
  }

  StoredFleet stored{.owner = "test"};
  bool is_full = false;
  int writes = 0;
};

class PartsTest : public testing::Test {
 protected:
  static constexpr std::size_t kGateway = 3, kServer = 5;

  PartsTest() {
    models_.push_back(load_model_bytes(zoo_model("lenet5", 1).value(), "net", {}, {}).value());
    set_log_level(LogLevel::kDebug);
    set_log_handler([this](LogLevel /*level*/, std::string_view line) { log_.emplace_back(line); });
  }
  ~PartsTest() override {
    close();
    set_log_handler(nullptr);
    set_log_level(LogLevel::kInfo);
  }

  static std::string camera(const std::string& name, double rate_hz = 1, int priority = 0) {
    return fmt::format(
        "  - {{name: {0}, model: net, source: gw1, rate: {1}/s, deadline: 2s, priority: {2}, frames: {{camera: {0}}}}}\n", name,
        rate_hz, priority);
  }
  // The gateway needs 600 ms for the model, so tasks prefer the server.
  CoordinatorSetup setup_for(const std::string& tasks) {
    Fleet fleet = fleet_with(tasks).value();
    fleet.cluster.nodes[kGateway].slowdown = 50;
    fleet.cluster_file = folder_.path() + "/site.yaml";
    return {.fleet = fleet,
            .file_sha256 = sha256(tasks).hex(),
            .profiles = everywhere(fleet, made_up_profile()),
            .models = models_,
            .groups = groups_,
            .clock = &clock_,
            .director = std::make_shared<Supervisor>(),
            .store = store_,
            .host_of = [this](const FleetTask& task, const RequestSink&) { return host(task.name); },
            .probe = [this](std::size_t node) { return probe(node); },
            .send = [this](const Plan&, const std::optional<NodeShares>&) { return transfers_.emplace_back().get_future(); },
            .is_stepped = true};
  }
  void open(CoordinatorSetup setup) {
    close();
    director_ = setup.director;
    parts_ = std::make_unique<FleetParts>(std::move(setup), *transport_);
    const Status opened = parts_->open(*director_, {});
    ASSERT_TRUE(opened) << opened.error().message;
  }
  // Opens the parts, and lets the first deployments end.
  void start(const std::string& tasks) {
    open(setup_for(tasks));
    run(std::chrono::seconds(1));
  }
  void close() {
    if (parts_) (void)parts_->close(false);
    parts_.reset();
  }

  Status round() {
    parts_->deployer.run_jobs(true);
    parts_->planner.run_jobs();
    parts_->costs.await_update();
    parts_->health.probes().probe_all();
    if (!parts_->planner.has_plan()) TIDELINE_CHECK_OK(director_->start(*parts_));
    (void)parts_->take_deployments();
    TIDELINE_CHECK_OK(director_->direct(*parts_));
    (void)parts_->state.save_if_due(false);
    parts_->publish();
    return {};
  }
  void run(std::chrono::milliseconds time) {
    constexpr std::chrono::milliseconds kStep{250};
    for (; time.count() > 0; time -= kStep) {
      clock_.advance(kStep);
      // A host counts as giving results, unless it refuses everything.
      for (const auto& one : parts_->wanted.tasks())
        if (!host(one->name())->refusal) one->io.traffic->resume();
      const Status done = round();
      ASSERT_TRUE(done) << done.error().message;
    }
  }
  Result<nlohmann::json> reply_to(const std::unique_ptr<FleetRequest>& request) {
    for (int rounds = 0; rounds < 100; ++rounds) {
      if (const FleetRequest::Reply reply = request->poll(*parts_)) {
        if (!*reply) return reply->error();
        return nlohmann::json::parse(**reply);
      }
      run(std::chrono::milliseconds(1));
    }
    return Error{ErrorCode::kDeadlineExceeded, "no reply"};
  }

  ManagedTask& task(const std::string& name) const { return *parts_->wanted.find(name); }
  const std::shared_ptr<RecordingHost>& host(const std::string& name) {
    return hosts_.try_emplace(name, std::make_shared<RecordingHost>()).first->second;
  }
  static auto has_line(const std::string& part) { return testing::Contains(testing::HasSubstr(part)); }

  ManualClock clock_;
  std::set<std::size_t> dead_;
  const std::shared_ptr<MemoryStore> store_ = std::make_shared<MemoryStore>();
  std::vector<std::promise<Status>> transfers_;  // uploads and rehearsals, which the test ends
  std::vector<std::string> log_;
  std::unique_ptr<FleetParts> parts_;

 private:
  // Uptimes are compared with the real clock.
  Result<wire::NodeStatus> probe(std::size_t node) const {
    if (dead_.contains(node)) return Error{ErrorCode::kDisconnected, "no response"};
    wire::NodeStatus status;
    status.uptime_ms = static_cast<std::uint64_t>(Millis(std::chrono::steady_clock::now().time_since_epoch()).count());
    return status;
  }

  const TempFolder folder_ = TempFolder::make("parts").value();
  std::vector<LoadedModel> models_;
  const FleetGroups groups_ = {};
  const std::unique_ptr<Transport> transport_ = make_tcp_transport({});
  std::map<std::string, std::shared_ptr<RecordingHost>> hosts_;
  std::shared_ptr<Director> director_;
};

}  // namespace tideline::fleet
