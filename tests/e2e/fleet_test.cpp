// `tideline fleet` as others script it: keys, exit codes, and names that map back.
#include <gmock/gmock.h>

#include "command_line.h"
#include "core/base/frozen_costs_fixture.h"
#include "core/tensor/npy.h"

namespace tideline::e2e {
namespace {

class FleetCommand : public CommandLine {
  const FrozenCosts frozen_;

 protected:
  void SetUp() override {
    CommandLine::SetUp();
    ASSERT_NO_FATAL_FAILURE(make_digits("1s"));
    write("site.yaml",
          "version: 2\nnodes:\n"
          "  - {name: cam1, tier: device, address: 127.0.0.1:7501}\n"
          "  - {name: gw1, tier: edge, address: 127.0.0.1:7502, slowdown: 2}\n"
          "  - {name: gw2, tier: edge, address: 127.0.0.1:7503, slowdown: 2}\n"
          "  - {name: cloud, tier: cloud, address: 127.0.0.1:7504}\n"
          "links:\n"
          "  - {from: cam1, to: gw1, bandwidth: 50Mbit/s, rtt: 1ms}\n"
          "  - {from: gw1, to: cloud, bandwidth: 20Mbit/s, rtt: 2ms, metered: false}\n"
          "  - {from: gw2, to: cloud, bandwidth: 20Mbit/s, rtt: 2ms, metered: false}\n"
          "source: cam1\n");
  }
  std::string fleet(const std::string& tasks, const std::string& name = "fleet.yaml") const {
    return write(name,
                 "version: 1\ncluster: site.yaml\nmodels:\n  - {name: digits, file: lenet5.onnx, profiles: digits.profile.json}\n"
                 "tasks:\n" +
                     tasks);
  }
};

constexpr const char* kTasks =
    "  - {name: door, model: digits, source: cam1, rate: 5/s, deadline: 500ms}\n"
    "  - {name: hall, model: digits, source: {gw1: 0.5, gw2: 0.5}, rate: 2/s, deadline: 500ms, count: 2}\n";

TEST_F(FleetCommand, PlansInEveryModel) {
  const std::string file = fleet(kTasks);
  const Outcome valid = run("config validate -o json " + file);
  ASSERT_EQ(valid.exit_code, 0) << valid.err;
  EXPECT_EQ(valid.json()["kind"], "fleet");
  EXPECT_EQ(valid.json()["config"]["tasks"].size(), 3u);
  for (const std::string model : {"paper", "extended", "queueing"}) {
    const Outcome planned = run("fleet plan " + file + " --model " + model + " -o json");
    ASSERT_EQ(planned.exit_code, 0) << planned.err;
    const auto json = planned.json();
    EXPECT_EQ(json["admitted"], 3) << model;
    EXPECT_EQ(json["refused"], 0);
    EXPECT_GE(json["upper_bound"].get<double>(), 2.999);
    ASSERT_EQ(json["tasks"].size(), 3u);
    EXPECT_EQ(json["tasks"][0]["name"], "door");
    EXPECT_TRUE(json["tasks"][0]["cut"].is_string());
    EXPECT_FALSE(json["tasks"][2]["nodes"].empty());
    EXPECT_GT(json["tasks"][2]["predicted_ms"].get<double>(), 0);
    EXPECT_TRUE(json["tasks"][0]["why"].is_null());
    EXPECT_TRUE(json["bottlenecks"].is_array());
  }
  EXPECT_THAT(run("fleet plan " + file).out, testing::HasSubstr("hall-1, hall-2"));
}

TEST_F(FleetCommand, TheInstanceIsScheduledAndMapsBackByName) {
  const std::string file = fleet(kTasks);
  const Outcome written = run("fleet instance " + file + " --out " + path("city.json") + " -o json");
  ASSERT_EQ(written.exit_code, 0) << written.err;
  EXPECT_EQ(written.json()["tasks"], 3);
  const auto instance = nlohmann::json::parse(slurp(path("city.json")));
  EXPECT_EQ(instance["tasks"][1]["name"], "hall-1");
  EXPECT_EQ(instance["servers"][1]["name"], "gw2");
  EXPECT_EQ(run("config validate " + path("city.json")).exit_code, 0);
  const Outcome scheduled =
      run("schedule " + path("city.json") +
          " --model queueing --arrivals periodic --cloud-gflops 1000 --steps 10 -o json --out " + path("r.json"));
  ASSERT_EQ(scheduled.exit_code, 0) << scheduled.err;
  EXPECT_EQ(scheduled.json()["admitted"], 3);
  for (std::size_t j = 0; j < 3; ++j) EXPECT_EQ(scheduled.json()["tasks"][j]["name"], instance["tasks"][j]["name"]);
  EXPECT_EQ(run("config validate " + path("r.json")).exit_code, 0);
  const Outcome certified = run("schedule --certify " + path("r.json") + " --instance " + path("city.json") + " -o json");
  EXPECT_EQ(certified.exit_code, 0) << certified.err;
  const Outcome simulated = run("simulate " + path("city.json") + " --schedule " + path("r.json") + " -o json");
  ASSERT_EQ(simulated.exit_code, 0) << simulated.err;
  EXPECT_EQ(simulated.json()["arrivals"], "periodic");
  EXPECT_EQ(simulated.json()["over_limit_share"], 0);
}

TEST_F(FleetCommand, BadInputEndsWithItsExitCode) {
  const auto code = [&](const std::string& task) { return run("fleet plan " + fleet("  - {" + task + "}\n", "bad.yaml")); };
  EXPECT_EQ(code("name: a, model: digits, source: nowhere, rate: 1/s, deadline: 1s").exit_code, 3);
  EXPECT_EQ(code("name: a, model: digits, source: {gw1: 0.5, gw2: 0.4}, rate: 1/s, deadline: 1s").exit_code, 3);
  const Outcome soon = code("name: a, model: digits, source: cam1, rate: 1/s, deadline: 1ms");
  EXPECT_EQ(soon.exit_code, 4);
  EXPECT_THAT(soon.err, testing::HasSubstr("fastest placement takes"));
  EXPECT_EQ(code("name: a, model: digits, source: gw1, rate: 100000/s, deadline: 1s").exit_code, 4);
}

// A cut in the middle, a task with two gateways, and one that the site has no room for: every answer is the unsplit model's,
// every request is counted, and the refused task sends nothing.
TEST_F(FleetCommand, ALocalFleetRunsWhatWasPlanned) {
  const std::string file = fleet(
      "  - {name: door, model: digits, source: cam1, rate: 5/s, deadline: 2s, drop: oldest}\n"
      "  - {name: hall, model: digits, source: {gw1: 0.5, gw2: 0.5}, rate: 6/s, deadline: 2s, keep_on_source: 3}\n"
      "  - {name: far, model: digits, source: gw2, rate: 2/s, deadline: 2s, priority: -1, count: 2}\n");
  for (const std::string more : {"", " --time-scale 2 --model paper --policy fixed:4"}) {
    const Outcome ran = run("local fleet " + file + " --links transport --duration 3s --verify --simulate -o json --report " +
                            path("page.html") + more);
    ASSERT_EQ(ran.exit_code, 0) << ran.err;
    EXPECT_THAT(text_of_page(path("page.html")),
                testing::AllOf(testing::HasSubstr("4 tasks were admitted"), testing::HasSubstr("door")));
    const auto json = ran.json();
    EXPECT_EQ(json["admitted"], 4);
    EXPECT_GE(json["simulated"]["median_error_max"].get<double>(), json["simulated"]["median_error"].get<double>());
    EXPECT_EQ(json["time_scale"], more.empty() ? 1 : 2);
    ASSERT_EQ(json["tasks"].size(), 4u);
    std::uint64_t on_time = 0;
    for (const auto& task : json["tasks"]) {
      EXPECT_EQ(task["verified"], true) << task.dump();
      EXPECT_EQ(task["failed"], 0) << task.dump();
      EXPECT_GE(task["requests"].get<int>(), more.empty() ? 4 : 2) << task.dump();
      EXPECT_LE(task["latency_ms"]["median"], task["latency_ms"]["p99"]);
      EXPECT_GT(task["predicted_ms"].get<double>(), 0);
      // The same sources: as many requests arise in the simulation, and none faster than the nodes and links allow.
      EXPECT_NEAR(task["simulated"]["requests"].get<double>(), task["requests"].get<double>(), 1) << task.dump();
      EXPECT_GT(task["simulated"]["latency_ms"]["median"].get<double>(), 0);
      on_time += task["on_time"] ? 1 : 0;
    }
    EXPECT_EQ(json["on_time"], on_time);
    EXPECT_EQ(json["links"].size(), 2u);
    // Four blocks on the gateways: what is left crosses their uplinks.
    if (!more.empty()) {
      EXPECT_EQ(json["nodes"].size(), 3u);
      for (const auto& link : json["links"]) EXPECT_GT(link["used_mbit_s"].get<double>(), 0);
      for (const auto& node : json["nodes"]) EXPECT_GT(node["used_cores"].get<double>(), 0);
    }
  }
}

// A codec that loses something: fewer bytes on the link, and answers as near to the unsplit model's as the task allows.
TEST_F(FleetCommand, WhatCrossesMayBeCoded) {
  ASSERT_EQ(
      run("profile " + path("lenet5.onnx") + " --time 1s --codecs int8c+zstd --out " + path("digits.profile.json")).exit_code, 0);
  const std::string task = "  - {name: door, model: digits, source: gw1, rate: 10/s, deadline: 2s";
  std::vector<double> mbit_s;
  for (const std::string codec : {"", ", codec: int8c+zstd, tolerance: 0.1"}) {
    const Outcome ran = run("local fleet " + fleet(task + codec + "}\n") +
                            " --links transport --duration 2s --verify --model paper --policy fixed:2 -o json");
    ASSERT_EQ(ran.exit_code, 0) << ran.err;
    const auto json = ran.json();
    EXPECT_EQ(json["tasks"][0]["verified"], true) << json.dump();
    EXPECT_EQ(json["tasks"][0]["failed"], 0) << json.dump();
    mbit_s.push_back(json["links"][0]["used_mbit_s"].get<double>());
  }
  EXPECT_LT(mbit_s[1], 0.5 * mbit_s[0]);
}

// What is beyond a task's share is answered all the same.
TEST_F(FleetCommand, ATaskMaySendMoreThanItHasSaid) {
  const std::string file = fleet(kTasks);
  for (const std::string more : {"", " --no-shares"}) {
    const Outcome ran =
        run("local fleet " + file + " --links transport --duration 2s --overdrive door=4 --verify -o json" + more);
    ASSERT_EQ(ran.exit_code, 0) << ran.err;
    const auto json = ran.json();
    EXPECT_EQ(json["admitted"], 3);
    EXPECT_GT(json["tasks"][0]["requests"].get<int>(), 20);
    EXPECT_LE(json["tasks"][1]["requests"].get<int>(), 5);
    for (const auto& task : json["tasks"]) {
      EXPECT_EQ(task["failed"], 0) << task.dump();
      EXPECT_EQ(task["verified"], true) << task.dump();
    }
  }
}

TEST_F(FleetCommand, ALocalFleetRefusesWhatItCannotRun) {
  const std::string file = fleet(kTasks);
  EXPECT_EQ(run("local fleet " + file + " --duration 0 --links none").exit_code, 3);
  EXPECT_EQ(run("local fleet " + file + " --time-scale 0.5").exit_code, 2);
  EXPECT_EQ(run("local fleet " + file + " --duration 1s --links none --overdrive nobody=2").exit_code, 3);
  EXPECT_EQ(run("local fleet " + file + " --duration 1s --links none --overdrive door").exit_code, 3);
  // New weights keep the profile, and another graph does not.
  ASSERT_EQ(run("zoo lenet5 --seed 2 -o " + path("lenet5.onnx")).exit_code, 0);
  EXPECT_EQ(run("local fleet " + file + " --duration 1s --links none").exit_code, 0);
  ASSERT_EQ(run("zoo squeezenet -o " + path("lenet5.onnx")).exit_code, 0);
  const Outcome other = run("local fleet " + file + " --duration 1s --links none");
  EXPECT_EQ(other.exit_code, 3);
  EXPECT_THAT(other.err, testing::HasSubstr("a profile of model 'digits' was measured with a different file"));
}

// Frames of a camera with a glitch: all but the damaged one are answered. A stream without a frame is an error.
TEST_F(FleetCommand, ALocalFleetSendsWhatComesOnStandardInput) {
  const std::string file = write("live.yaml",
                                 "version: 1\ncluster: site.yaml\nmodels:\n"
                                 "  - {name: live, file: lenet5.onnx, profiles: digits.profile.json, frames: stdin}\n"
                                 "tasks:\n  - {name: door, model: live, source: cam1, rate: 20/s, deadline: 2s}\n");
  const TensorSpec spec{"x", DType::kFloat32, {1, 1, 32, 32}};
  const std::vector<float> pixels(32 * 32, 0.5f);
  const std::string frame = *write_npy({&spec, std::as_bytes(std::span(pixels))});
  write("camera", frame + frame + frame.substr(0, 1000) + frame + std::string(50, '\0') + frame);
  const std::string command = "local fleet " + file + " --links none --duration 2s -o json";
  const Outcome ran = run(command, "cat '" + path("camera") + "' | ");
  ASSERT_EQ(ran.exit_code, 0) << ran.err;
  const nlohmann::json task = ran.json()["tasks"][0];
  EXPECT_EQ(task["requests"], 4) << task.dump();
  EXPECT_EQ(task["frames"]["bad"], 1) << task.dump();
  EXPECT_EQ(task["frames"]["ended"], true) << task.dump();
  for (const std::string nothing : {"printf '' | ", "printf 'no camera here' | "}) {
    const Outcome none = run(command, nothing);
    EXPECT_EQ(none.exit_code, 3);
    EXPECT_THAT(none.err, testing::HasSubstr("'door' had no frame to send"));
    EXPECT_EQ(none.json()["tasks"][0]["requests"], 0);
  }
}

// A profile that promises what no machine keeps.
TEST_F(FleetCommand, ALocalFleetInWhichNothingIsInTimeIsAnError) {
  ASSERT_EQ(run("zoo squeezenet -o " + path("lenet5.onnx")).exit_code, 0);
  ASSERT_EQ(run("profile " + path("lenet5.onnx") + " --time 0.2s --codecs none --out " + path("digits.profile.json")).exit_code,
            0);
  nlohmann::json profile = nlohmann::json::parse(slurp(path("digits.profile.json")));
  for (nlohmann::json& block : profile["blocks"]) block["time_ms"] = 1e-4;
  write("digits.profile.json", profile.dump());
  const std::string late = fleet("  - {name: door, model: digits, source: gw1, rate: 2/s, deadline: 6ms, keep_on_source: 2}\n");
  const Outcome ran = run("local fleet " + late + " --links none --duration 2s -o json");
  EXPECT_EQ(ran.exit_code, 8) << ran.err;
  EXPECT_THAT(ran.err, testing::HasSubstr("no request met its deadline"));
  EXPECT_GT(ran.json()["tasks"][0]["requests"].get<int>(), 0);
  // Nothing was promised there.
  EXPECT_EQ(run("local fleet " + late + " --links none --duration 2s --policy all-edge --model paper").exit_code, 0);
}

TEST_F(FleetCommand, TheExampleIsAFleet) {
  const Outcome valid = run("config validate -o json " + source_ + "/examples/fleets/gateways.yaml");
  ASSERT_EQ(valid.exit_code, 0) << valid.err;
  EXPECT_EQ(valid.json()["config"]["tasks"].size(), 40u);
}

// Three cameras of the paper: their key frames fit into the link that it names, and every frame of one of them does not.
TEST_F(FleetCommand, ThePapersThreeCamerasArePlanned) {
  const std::string file = source_ + "/examples/fleets/three-cameras.yaml";
  const Outcome valid = run("config validate -o json " + file);
  ASSERT_EQ(valid.exit_code, 0) << valid.err;
  const Outcome planned = run("fleet plan -o json " + file);
  ASSERT_EQ(planned.exit_code, 0) << planned.err;
  const nlohmann::json plan = planned.json();
  EXPECT_EQ(plan["admitted"], 3);
  for (const nlohmann::json& task : plan["tasks"]) {
    const bool is_keys = task["name"].get<std::string>().starts_with("keys");
    EXPECT_EQ(task["admitted"], is_keys) << task.dump();
    // Until the last pooling, what the layers make of a frame is larger than its JPEG.
    if (is_keys) {
      EXPECT_THAT(task["cut"].get<std::string>(), testing::Not(testing::AnyOf("conv1", "pool1", "pool2")));
    }
  }
}

TEST_F(FleetCommand, FramesOnStandardInputAreOneTasks) {
  const auto fleet = [&](const std::string& frames, const std::string& task) {
    return write("live.yaml", "version: 1\ncluster: " + source_ +
                                  "/examples/fleets/gateways-cluster.yaml\nmodels:\n  - {name: live, file: l.onnx, frames: " +
                                  frames + "}\n  - {name: other, file: l.onnx, frames: stdin}\ntasks:\n" + task);
  };
  const std::string one = "  - {name: door, model: other, source: cam1, rate: 5/s, deadline: 1s}\n";
  EXPECT_THAT(run("config validate " + fleet("camera", one)).err, testing::HasSubstr("expected stdin"));
  EXPECT_THAT(run("config validate " + fleet("stdin", one)).err,
              testing::HasSubstr("already reads its frames from standard input"));
  for (const std::string task : {"  - {name: door, model: live, source: cam1, rate: 5/s, deadline: 1s, count: 2}\n",
                                 "  - {name: door, model: live, source: {gw1: 0.5, gw2: 0.5}, rate: 5/s, deadline: 1s}\n",
                                 "  - {name: door, model: live, source: cam1, rate: 5/s, deadline: 1s}\n  - {name: hall, model: "
                                 "live, source: gw1, rate: 5/s, deadline: 1s}\n"}) {
    const std::string file =
        write("live.yaml", "version: 1\ncluster: " + source_ +
                               "/examples/fleets/gateways-cluster.yaml\nmodels:\n  - {name: live, file: l.onnx, frames: "
                               "stdin}\ntasks:\n" +
                               task);
    const Outcome refused = run("config validate " + file);
    EXPECT_EQ(refused.exit_code, 3);
    EXPECT_THAT(refused.err, testing::HasSubstr("one task with one source")) << task;
  }
}

}  // namespace
}  // namespace tideline::e2e
