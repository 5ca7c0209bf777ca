// Goal: the commands a person types work over nodes of earlier releases.
// Method: released nodes in this process on TCP ports of loopback, and the real binary.
#include <algorithm>
#include <fstream>

#include <fmt/format.h>
#include <gmock/gmock.h>

#include "core/platform/process.h"
#include "e2e/command_line.h"
#include "models/load/load.h"
#include "models/zoo/zoo.h"
#include "node/daemon/node.h"
#include "node/streams/streams.h"
#include "released_program.h"

namespace tideline::releases {
namespace {

using testing::IsEmpty;

class OldSite : public e2e::CommandLine {
 protected:
  void SetUp() override {
    CommandLine::SetUp();
    write("lenet5.onnx", *zoo_model("lenet5", 1));
    auto loaded = load_model_bytes(*zoo_model("lenet5", 1), "lenet5", {}, {});
    ASSERT_TRUE(loaded) << loaded.error().message;
    engine_ = std::move(loaded->engine);
  }
  // Three nodes of that release; the cluster file's path.
  std::string site(const Release& release) {
    nodes_.clear();
    old_ = std::make_unique<Released>(*tcp_, release);
    std::string text = "nodes:\n";
    for (const char* name : {"camera", "gateway", "server"}) {
      NodeOptions options;
      options.name = name;
      options.listen = {"127.0.0.1", 0};
      options.store_folder = path(std::string(release.commit) + name);
      auto node = NodeServer::start(options, old_->transport(), old_->transport(), *engine_);
      EXPECT_TRUE(node) << node.error().message;
      const char* tier = name[0] == 'c' ? "device" : name[0] == 'g' ? "edge" : "cloud";
      text += fmt::format("  - {{name: {}, tier: {}, address: \"{}\"}}\n", name, tier, to_string((*node)->address()));
      nodes_.push_back(std::move(*node));
    }
    text +=
        "links:\n  - {from: camera, to: gateway, bandwidth: 1Gbit/s, rtt: 1ms}\n"
        "  - {from: gateway, to: server, bandwidth: 1Gbit/s, rtt: 1ms}\n";
    return write("site.yaml", text);
  }

  std::unique_ptr<Transport> tcp_ = make_tcp_transport({});
  std::unique_ptr<Released> old_;
  std::unique_ptr<Engine> engine_;
  std::vector<std::unique_ptr<NodeServer>> nodes_;
};

TEST_F(OldSite, StatusAndRun) {
  for (const Release* release : {&k443ff72, &k107fa32, &k9ef209c}) {
    SCOPED_TRACE(release->commit);
    const std::string cluster = site(*release);
    const e2e::Outcome status = run("status '" + cluster + "' -o json");
    EXPECT_EQ(status.exit_code, 0) << status.err;
    const auto json = status.json();
    for (const auto& node : json["nodes"]) EXPECT_EQ(node["up"], true) << node.dump();
    const e2e::Outcome ran =
        run("run '" + path("lenet5.onnx") + "' --cluster '" + cluster + "' --cuts 3,6 -n 5 --verify -o json");
    EXPECT_EQ(ran.exit_code, 0) << ran.err;
    EXPECT_THAT(old_->record(), IsEmpty());
    nodes_.clear();
  }
}

TEST_F(OldSite, DoctorNamesEarlierReleases) {
  for (const Release* release : {&k443ff72, &k107fa32, &k9ef209c}) {
    SCOPED_TRACE(release->commit);
    const e2e::Outcome doctor = run("doctor '" + site(*release) + "' --no-links -o json");
    EXPECT_EQ(doctor.exit_code, 0) << doctor.out << doctor.err;
    const auto json = doctor.json();
    std::vector<std::string> earlier;
    for (const auto& finding : json["findings"])
      if (finding["check"] == "version" && finding["severity"] == "warning") earlier.push_back(finding["subject"]);
    EXPECT_THAT(earlier, testing::ElementsAre("camera", "gateway", "server"));
    EXPECT_THAT(old_->record(), IsEmpty());
    nodes_.clear();
  }
}

// Results are fetched and acknowledged with the frames of that release, and the node measures the model.
TEST_F(OldSite, AFleetPublishesWhatTheCameraOfA9ef209cNodeSees) {
  if (!std::filesystem::exists(std::filesystem::path(binary_).parent_path() / "tideline-camera"))
    GTEST_SKIP() << "this build reads no cameras: tideline-camera is missing";
  const char* packages = std::getenv("TIDELINE_THIRD_PARTY");
  ASSERT_NE(packages, nullptr) << "run by ctest";
  const std::string photo = std::string(packages) + "/photos/china.jpg";
  auto camera = Process::start({.words = {source_ + "/tests/cameras/http_camera.py", photo}, .pipe_output = true});
  ASSERT_TRUE(camera) << camera.error().message;
  const auto address = camera->read_line(deadline_in(std::chrono::seconds(60)), CancelToken());
  ASSERT_TRUE(address) << address.error().message;

  Released old(*tcp_, k9ef209c);
  streams::StreamsOptions stream_options;
  stream_options.node = "gateway";
  stream_options.cameras = streams::parse_cameras("door: " + *address + "/mjpeg\n", "cameras.yaml").value();
  stream_options.folder = path("streams");
  const auto streams = streams::Streams::open(std::move(stream_options), *tcp_).value();
  std::string site = "version: 2\nsource: gateway\nlinks: [{from: gateway, to: server, bandwidth: 1Gbit/s, rtt: 1ms}]\nnodes:\n";
  std::vector<std::unique_ptr<NodeServer>> nodes;
  for (const std::string name : {"gateway", "server"}) {
    NodeOptions options;
    options.name = name;
    options.listen = {"127.0.0.1", 0};
    options.store_folder = path(name);
    options.profile_program = binary_;
    options.streams = nodes.empty() ? streams.get() : nullptr;
    const char* tier = nodes.empty() ? "edge" : "cloud";
    nodes.push_back(NodeServer::start(options, old.transport(), old.transport(), *engine_).value());
    site += fmt::format("  - {{name: {}, tier: {}, address: \"{}\"}}\n", name, tier, to_string(nodes.back()->address()));
  }
  streams->serve(nodes.front()->address());
  write("site.yaml", site);
  write("model.yaml", "input: {size: [32, 32], channels: grey}\n");
  const std::string fleet =
      write("fleet.yaml",
            "version: 1\ncluster: site.yaml\nmodels: [{name: m, file: lenet5.onnx, config: model.yaml}]\n"
            "answers: [{file: events.jsonl}]\n"
            "tasks: [{name: door, model: m, source: gateway, rate: 10/s, deadline: 10s, frames: {camera: door}}]\n");
  const pid_t coordinator = start({"fleet", "up", fleet, "--profile-time", "0.1", "--page", "off"});
  EXPECT_TRUE(eventually([&] { return std::ranges::count(slurp(path("events.jsonl")), '\n') >= 10; })) << slurp(path("stderr"));
  ::kill(coordinator, SIGINT);
  wait_for(coordinator);
  streams->stop();
  EXPECT_THAT(old.record(), IsEmpty());
}

}  // namespace
}  // namespace tideline::releases
