// Goal: with a deadline requests leave by the exit that the links let answer in time, while the links change and a node dies.
// Method: the real binary on two real nodes, with a link between them whose speed the test turns down and up again. The profile
// says that only the server can run the whole model, so that the link alone decides, however busy this machine is.
#include <gmock/gmock.h>

#include "command_line.h"
#include "core/platform/process.h"
#include "models/zoo/zoo.h"
#include "paced_relay.h"

namespace tideline::e2e {
namespace {

using testing::HasSubstr;

constexpr double kFast = 2'000'000;
constexpr double kSlow = 2'000;

constexpr const char* kExits = R"(accuracy: 0.75
exits:
  - {output: exit1, accuracy: 0.5}
  - {output: exit2, accuracy: 0.625}
)";

class DeadlineCli : public CommandLine {
 protected:
  void SetUp() override {
    CommandLine::SetUp();
    write("model.yaml", kExits);
    const auto onnx = zoo_model("branchy-alexnet", 1);
    ASSERT_TRUE(onnx);
    write("model.onnx", *onnx);
    write_profiles();
  }

  // Blocks behind exit1 take the camera ten minutes, and everything else no time.
  void write_profiles() const {
    const Outcome measured =
        run("profile " + path("model.onnx") + " --config " + path("model.yaml") + " --time 0.3s --codecs none --quiet -o json");
    ASSERT_EQ(measured.exit_code, 0) << measured.err;
    nlohmann::json profile = measured.json();
    const auto after = profile["exits"][0]["after"].get<std::size_t>();
    const auto settle = [](nlohmann::json& part, double time) {
      for (auto& cut : part["cuts"]) cut["start_ms"] = cut["end_ms"] = 0;
      for (auto& block : part["blocks"]) block["time_ms"] = time;
    };
    for (const char* name : {"server", "camera"}) {
      profile["segment_overhead_ms"] = 0;
      settle(profile, 0.01);
      for (auto& exit : profile["exits"]) settle(exit, 0.01);
      if (std::string(name) == "camera")
        for (std::size_t i = after; i < profile["blocks"].size(); ++i) profile["blocks"][i]["time_ms"] = 600'000;
      write(std::string(name) + ".profile.json", profile.dump());
    }
  }

  void start_node(const std::string& name, std::string& address) {
    auto node =
        Process::start({.words = {binary_, "node", "--name", name, "--listen", "127.0.0.1:0", "--store", path("store-" + name)},
                        .pipe_output = true,
                        .error_file = path(name + ".err")});
    ASSERT_TRUE(node) << node.error().message;
    const auto said = node->read_line(std::chrono::steady_clock::now() + std::chrono::seconds(60), CancelToken());
    ASSERT_TRUE(said) << said.error().message;
    address = said->substr(said->rfind(' ') + 1);
    nodes_.push_back(std::move(*node));
  }

  void write_cluster(const std::string& camera, const std::string& server, std::uint16_t link) const {
    write("cluster.yaml", "version: 2\nnodes:\n  - {name: camera, tier: device, address: \"" + camera +
                              "\"}\n  - {name: server, tier: edge, address: \"" + server +
                              "\"}\nlinks:\n  - {from: camera, to: server, bandwidth: 16Mbit/s, rtt: 1ms, address: \"127.0.0.1:" +
                              std::to_string(link) + "\"}\n");
  }

  std::vector<std::string> words(const std::string& deadline, const std::vector<std::string>& rest) const {
    std::vector<std::string> words{"run",        path("model.onnx"),
                                   "--config",   path("model.yaml"),
                                   "--cluster",  path("cluster.yaml"),
                                   "--profile",  "camera=" + path("camera.profile.json"),
                                   "--profile",  "server=" + path("server.profile.json"),
                                   "--deadline", deadline,
                                   "--quiet",    "-o",
                                   "json"};
    words.insert(words.end(), rest.begin(), rest.end());
    return words;
  }

  // By which output the latest answer left; "whole": by none. Frames that were dropped have no folder.
  std::string latest_exit() const {
    int latest = 0;
    std::error_code ignored;
    for (const auto& entry : std::filesystem::directory_iterator(path("answers"), ignored)) {
      const std::string name = entry.path().filename();
      if (name.starts_with("again") && std::filesystem::exists(entry.path() / "answer.json"))
        latest = std::max(latest, std::stoi(name.substr(5)));
    }
    const std::string folder = path("answers") + (latest == 0 ? "" : "/again" + std::to_string(latest));
    const auto json = nlohmann::json::parse(slurp(folder + "/answer.json"), nullptr, false);
    if (!json.is_object()) return "";
    return json["exit"].is_null() ? "whole" : json["exit"].get<std::string>();
  }

  std::vector<Process> nodes_;
};

TEST_F(DeadlineCli, AnswersLeaveEarlierWhileTheLinkIsSlow) {
  std::string camera;
  std::string server;
  start_node("camera", camera);
  start_node("server", server);
  PacedRelay link(static_cast<std::uint16_t>(std::stoi(server.substr(server.rfind(':') + 1))), kFast);
  write_cluster(camera, server, link.port());
  const pid_t process = start(words("2s", {"-n", "1000000", "--rate", "20", "--in-flight", "1", "--drop", "oldest", "--verify",
                                           "--save-output", path("answers")}));
  EXPECT_TRUE(eventually([&] { return latest_exit() == "whole"; })) << slurp(path("stderr"));
  link.set_speed(kSlow);
  EXPECT_TRUE(eventually([&] { return latest_exit() == "exit1"; })) << slurp(path("stderr"));
  link.set_speed(kFast);
  EXPECT_TRUE(eventually([&] { return latest_exit() == "whole"; })) << slurp(path("stderr"));
  // Without the server the camera still answers by itself.
  nodes_.back().signal(SIGKILL);
  EXPECT_TRUE(eventually([&] { return latest_exit() == "exit1"; })) << slurp(path("stderr"));
  ::kill(process, SIGINT);
  const Outcome outcome = wait_for(process);
  EXPECT_EQ(outcome.exit_code, 130) << outcome.err;
  const nlohmann::json json = outcome.json();
  ASSERT_TRUE(json.is_object()) << outcome.out;
  EXPECT_EQ(json["verified"], true);
  const nlohmann::json& deadline = json["deadline"];
  EXPECT_EQ(deadline["deadline_ms"], 2000);
  int answered = 0;
  int in_time = 0;
  std::vector<nlohmann::json> exits;
  for (const auto& plan : deadline["plans"]) {
    answered += plan["answered"].get<int>();
    in_time += plan["in_time"].get<int>();
    exits.push_back(plan["exit"]);
  }
  EXPECT_EQ(answered, json["requests"]);
  EXPECT_EQ(in_time, deadline["in_time"]);
  EXPECT_THAT(exits, testing::Contains(nlohmann::json(nullptr)));
  EXPECT_THAT(exits, testing::Contains(nlohmann::json("exit1")));
  EXPECT_EQ(deadline["links"].size(), 1u);
}

TEST_F(DeadlineCli, SaysWhatDoesNotGoTogether) {
  write_cluster("127.0.0.1:1", "127.0.0.1:2", 3);
  const auto refused = [&](const std::string& rest, int exit_code, const std::string& sentence) {
    const Outcome outcome =
        run("local run " + path("cluster.yaml") + " " + path("model.onnx") + " --config " + path("model.yaml") + " --profile " +
            path("server.profile.json") + " --links none -n 1 --quiet " + rest);
    EXPECT_EQ(outcome.exit_code, exit_code) << rest << outcome.err;
    EXPECT_THAT(outcome.err, HasSubstr(sentence));
  };
  refused("--deadline 0ms", 3, "--deadline: must be above 0");
  refused("--deadline 100", 3, "unit");
  refused("--deadline 1s --exit exit1", 2, "--exit");
  refused("--deadline 1s --result-to server", 3, "cannot be used with --result-to");
  write("model.yaml", std::string(kExits) + "gates: [{exit: exit1, entropy: 0.5}]\n");
  refused("--deadline 1s", 3, "it chooses the exit itself");
}

}  // namespace
}  // namespace tideline::e2e
