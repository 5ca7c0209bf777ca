// Goal: devices that see the same thing answer together as the whole model does without the missing ones, while devices are
// killed and frozen and the nodes behind them die; from files, and from cameras that the devices read themselves. Method: `local
// up` with six cameras, gateway and server, a real RTSP server and a video; `together --verify` over them.
#include <algorithm>

#include <fmt/format.h>
#include <gmock/gmock.h>

#include "command_line.h"
#include "core/platform/process.h"
#include "core/tensor/npy.h"

namespace tideline::e2e {
namespace {

using testing::HasSubstr;

constexpr int kCameras = 6, kMoments = 5, kPoints = 16;

class TogetherCli : public CommandLine {
 protected:
  void SetUp() override {
    CommandLine::SetUp();
    ASSERT_EQ(run("zoo ddnn -o " + path("ddnn.onnx")).exit_code, 0);
    std::string nodes, links;
    for (int camera = 1; camera <= kCameras; ++camera) {
      nodes += fmt::format("  - {{name: camera-{0}, tier: device, address: \"127.0.0.1:{0}\"}}\n", camera);
      links += fmt::format("  - {{from: gateway, to: camera-{}, bandwidth: 1Gbit/s, rtt: 0}}\n", camera);
      const std::string folder = path(fmt::format("views/camera-{}", camera));
      std::filesystem::create_directories(folder);
      for (int moment = 0; moment < kMoments; ++moment)
        write_view(fmt::format("{}/{}.npy", folder, moment), camera * 31 + moment);
    }
    site_file_ = write("site.yaml", "version: 2\nnodes:\n" + nodes +
                                        "  - {name: gateway, tier: edge, address: \"127.0.0.1:7\"}\n"
                                        "  - {name: server, tier: cloud, address: \"127.0.0.1:8\"}\nlinks:\n" +
                                        links + "  - {from: gateway, to: server, bandwidth: 1Gbit/s, rtt: 0}\nsource: gateway\n");
  }
  void TearDown() override {
    if (site_ > 0) {
      ::kill(site_, SIGTERM);
      int status = 0;
      ::waitpid(site_, &status, 0);
    }
    CommandLine::TearDown();
  }
  void start_site(const std::vector<std::string>& more = {}) {
    std::vector<std::string> words{"local", "up", site_file_, "--links", "none", "--out", path("up.yaml")};
    words.insert(words.end(), more.begin(), more.end());
    site_ = start(words);
    ASSERT_TRUE(eventually([&] { return slurp(path("up.yaml")).find("server") != std::string::npos; })) << slurp(path("stderr"));
    // In the order of the cluster file.
    nodes_ = children_of(site_);
    ASSERT_EQ(nodes_.size(), kCameras + 2U);
  }
  static void write_view(const std::string& file, int seed, int side = kPoints) {
    std::vector<float> points(static_cast<std::size_t>(side * side));
    for (std::size_t i = 0; i < points.size(); ++i)
      points[i] = static_cast<float>((i * 7 + static_cast<std::size_t>(seed) * 13) % 29) / 14 - 1;
    const TensorSpec spec{"", DType::kFloat32, {1, 1, side, side}};
    std::ofstream(file, std::ios::binary) << write_npy({&spec, std::as_bytes(std::span(points))}).value();
  }
  std::string together(const std::string& more) const {
    return "together " + path("ddnn.onnx") + " --cluster " + path("up.yaml") + " --input " + path("views") +
           " --verify -o json " + more;
  }

  // Of the events in the file. A repeat has the id of the first one, and counts once.
  std::vector<std::uint64_t> numbers() const {
    std::vector<std::uint64_t> numbers;
    std::set<std::string> ids;
    std::istringstream lines(slurp(path("seen.jsonl")));
    for (std::string line; std::getline(lines, line);) {
      const auto event = nlohmann::json::parse(line, nullptr, false);
      // The last one is being written.
      if (event.is_discarded()) break;
      if (ids.insert(event.at("id")).second) numbers.push_back(event.at("number"));
    }
    return numbers;
  }

  std::string site_file_;
  pid_t site_ = 0;
  std::vector<pid_t> nodes_;
};

std::vector<std::string> missing_in(const nlohmann::json& answer) {
  std::vector<std::string> names;
  for (const auto& one : answer["missing"]) names.push_back(one["node"]);
  return names;
}

TEST_F(TogetherCli, DevicesAnswerAsTheWholeModelAlsoWhenSomeAreDead) {
  start_site();
  const std::string gates = write("gates.yaml", "gates:\n  - {exit: local, entropy: 0.9}\n  - {exit: edge, entropy: 0.9}\n");
  const Outcome whole = run(together("--patience 20s --config " + gates));
  ASSERT_EQ(whole.exit_code, 0) << whole.err;
  const nlohmann::json all = whole.json();
  EXPECT_EQ(all["verified"], true) << whole.out;
  ASSERT_EQ(all["answers"].size(), static_cast<std::size_t>(kMoments));
  for (const auto& answer : all["answers"]) EXPECT_EQ(missing_in(answer), std::vector<std::string>()) << answer;
  // 4 |C| bytes of each device.
  EXPECT_EQ(all["score_bytes"], kMoments * kCameras * 4 * 10);

  // Photographs go through the input section of the example.
  const char* third_party = std::getenv("TIDELINE_THIRD_PARTY");
  ASSERT_NE(third_party, nullptr);
  for (int camera = 1; camera <= kCameras; ++camera) {
    std::filesystem::create_directories(path(fmt::format("photos/camera-{}", camera)));
    std::filesystem::copy_file(fmt::format("{}/photos/flower.jpg", third_party),
                               path(fmt::format("photos/camera-{}/1.jpg", camera)));
  }
  const Outcome photo =
      run(fmt::format("together {} --cluster {} --input {} --config {}/examples/models/ddnn.yaml --patience 20s "
                      "--verify -o json",
                      path("ddnn.onnx"), path("up.yaml"), path("photos"), source_));
  ASSERT_EQ(photo.exit_code, 0) << photo.err;
  EXPECT_EQ(photo.json()["verified"], true) << photo.out;

  // A moment that one device has not seen.
  std::filesystem::remove(path("views/camera-4/2.npy"));
  ::kill(nodes_[1], SIGKILL);
  ::kill(nodes_[2], SIGSTOP);
  const Outcome some = run(together("--patience 2s -n 12"));
  ::kill(nodes_[2], SIGCONT);
  ASSERT_EQ(some.exit_code, 0) << some.err;
  const nlohmann::json rest = some.json();
  EXPECT_EQ(rest["verified"], true) << some.out;
  for (const auto& answer : rest["answers"]) {
    const std::vector<std::string> missing = missing_in(answer);
    EXPECT_THAT(missing, testing::IsSupersetOf({"camera-2", "camera-3"})) << answer;
    if (answer["moment"] == "2.npy") {
      EXPECT_THAT(missing, testing::Contains("camera-4"));
    }
    EXPECT_EQ(answer["exit"], "cloud") << answer;
  }
}

TEST_F(TogetherCli, TheFirstExitAnswersWhileTheServerIsGoneOrFrozen) {
  start_site();
  const auto ask = [&] {
    const Outcome outcome = run(together("--patience 20s --timeout 20s -n 12"));
    EXPECT_EQ(outcome.exit_code, 0) << outcome.err;
    const nlohmann::json json = outcome.json();
    EXPECT_EQ(json["verified"], true) << outcome.out;
    return json["answers"];
  };
  ::kill(nodes_.back(), SIGSTOP);
  for (const auto& answer : ask()) EXPECT_EQ(answer["exit"], "local") << answer;
  ::kill(nodes_.back(), SIGCONT);
  for (const auto& answer : ask()) EXPECT_EQ(answer["exit"], "cloud") << answer;
  ::kill(nodes_.back(), SIGKILL);
  for (const auto& answer : ask()) {
    EXPECT_EQ(answer["exit"], "local") << answer;
    EXPECT_THAT(answer["behind_failure"].get<std::string>(), testing::Not(testing::IsEmpty()));
  }
}

TEST_F(TogetherCli, DevicesAnswerFromTheirOwnCameras) {
  if (!std::filesystem::exists(std::filesystem::path(binary_).parent_path() / "tideline-camera"))
    GTEST_SKIP() << "this build reads no cameras: tideline-camera is missing";
  const std::string program = source_ + "/tests/cameras/rtsp_camera.py";
  auto camera = Process::start(
      {.words = {program, "--fps", "10", "--seconds", "300"}, .pipe_output = true, .error_file = path("rtsp.err")});
  ASSERT_TRUE(camera) << camera.error().message;
  const auto address = camera->read_line(std::chrono::steady_clock::now() + std::chrono::seconds(60), CancelToken());
  ASSERT_TRUE(address) << slurp(path("rtsp.err"));
  ASSERT_EQ(std::system((program + " --file " + path("clip.mp4")).c_str()), 0);
  const std::string cameras = write("cameras.yaml", "view: " + *address + "\nclip: clip.mp4\n");
  start_site({"--cameras", cameras});
  const auto together = [&](const std::string& more) {
    return run(fmt::format("together {} --config {}/examples/models/ddnn.yaml --cluster {} --recent 60s --timeout 60s -o json {}",
                           path("ddnn.onnx"), source_, path("up.yaml"), more));
  };
  // Opening a camera takes as long as it takes: whoever is late is in a later answer.
  const auto names_of = [](const nlohmann::json& answers) {
    std::set<std::vector<std::string>> names;
    for (const auto& answer : answers) names.insert(missing_in(answer));
    return names;
  };
  const Outcome whole = together("--cameras view --patience 20s --rate 10 -n 6 --verify --answers " + path("seen.jsonl"));
  ASSERT_EQ(whole.exit_code, 0) << whole.err;
  EXPECT_EQ(whole.json()["verified"], true) << whole.out;
  EXPECT_THAT(names_of(whole.json()["answers"]), testing::Contains(testing::IsEmpty())) << whole.out;
  EXPECT_THAT(slurp(path("seen.jsonl")), HasSubstr("\"classes\""));

  ::kill(nodes_[1], SIGKILL);
  ::kill(nodes_[2], SIGSTOP);
  const Outcome some = together("--cameras view --patience 2s --rate 10 -n 12 --verify --answers " + path("some.jsonl"));
  ::kill(nodes_[2], SIGCONT);
  ASSERT_EQ(some.exit_code, 0) << some.err;
  EXPECT_EQ(some.json()["verified"], true) << some.out;
  const nlohmann::json partial = some.json()["answers"];
  EXPECT_EQ(partial.size(), 12U);
  for (const auto& answer : partial) EXPECT_THAT(missing_in(answer), testing::IsSupersetOf({"camera-2", "camera-3"})) << answer;
  EXPECT_THAT(slurp(path("some.jsonl")), HasSubstr("\"missing\":[{\"node\":\"camera-2\""));

  // A run ends with the last video.
  const Outcome over = together("--cameras clip --patience 2s --rate 2");
  // On a busy host its three seconds may pass before the first result, which is an error.
  EXPECT_EQ(over.exit_code, over.err.contains("tideline: node gateway: no node responded") ? 3 : 0) << over.err;
  EXPECT_THAT(over.err, HasSubstr("the video of camera 'clip' has ended"));
  EXPECT_THAT(together("--cameras vew -n 1").err, HasSubstr("has no camera 'vew'; did you mean 'view'?"));
  EXPECT_THAT(together("--cameras view,clip -n 1").err, HasSubstr("2 cameras for 6 devices"));
}

// One RTSP server is everybody's camera.
TEST_F(TogetherCli, AFleetKeepsAGroupUp) {
  if (!std::filesystem::exists(std::filesystem::path(binary_).parent_path() / "tideline-camera"))
    GTEST_SKIP() << "this build reads no cameras: tideline-camera is missing";
  const auto start_camera = [&](const std::string& port) {
    auto camera =
        Process::start({.words = {source_ + "/tests/cameras/rtsp_camera.py", "--fps", "10", "--seconds", "300", "--port", port},
                        .pipe_output = true,
                        .error_file = path("rtsp.err")});
    EXPECT_TRUE(camera) << camera.error().message;
    return std::move(*camera);
  };
  std::optional<Process> camera(start_camera("0"));
  const auto address = camera->read_line(std::chrono::steady_clock::now() + std::chrono::seconds(60), CancelToken());
  ASSERT_TRUE(address) << slurp(path("rtsp.err"));
  start_site({"--cameras", write("cameras.yaml", "view: " + *address + "\n")});
  const std::string devices = "[camera-1, camera-2, camera-3, camera-4, camera-5, camera-6]";
  const auto write_fleet = [&](const std::string& of, const std::string& deadline) {
    return write("fleet.yaml",
                 fmt::format("version: 1\ncluster: up.yaml\nmodels:\n  - {{name: views, file: ddnn.onnx, config: "
                             "{}/examples/models/ddnn.yaml}}\nanswers: [{{file: seen.jsonl}}]\ntasks:\n  - {{name: hall, "
                             "model: views, source: gateway, devices: {}, rate: 4/s, deadline: {}, frames: {{camera: view}}}}\n",
                             source_, of, deadline));
  };
  EXPECT_THAT(run("fleet plan --profile-time 0.1 " + write_fleet("[camera-1, camera-2]", "10s")).err,
              HasSubstr("task 'hall' has 2 devices, but model 'views' expects 6"));
  EXPECT_THAT(run("fleet plan --profile-time 0.1 " + write_fleet(devices, "1us")).err, HasSubstr("its devices alone take"));
  const std::string file = write_fleet(devices, "10s");
  const Outcome planned = run("fleet plan --profile-time 0.1 -o json " + file);
  ASSERT_EQ(planned.exit_code, 0) << planned.err;
  EXPECT_EQ(planned.json()["tasks"][0]["name"], "hall");

  const auto start_coordinator = [&] {
    return Process::start(
        {.words = {binary_, "fleet", "up", "--profile-time", "0.1", file}, .pipe_output = true, .error_file = path("fleet.err")});
  };
  auto coordinator = start_coordinator();
  ASSERT_TRUE(coordinator);
  const auto hall = [&] {
    const Outcome said = run("fleet status -o json " + file);
    return said.exit_code == 0 ? said.json()["tasks"][0] : nlohmann::json{{"state", "none"}, {"why", nullptr}};
  };
  const auto becomes = [&](const std::string& state, const std::string& why) {
    return eventually([&] {
      const nlohmann::json task = hall();
      return task["state"] == state &&
             (task["why"].is_string() ? task["why"].get<std::string>() : "").find(why) != std::string::npos;
    });
  };
  EXPECT_TRUE(becomes("running", "")) << hall() << slurp(path("fleet.err"));
  EXPECT_TRUE(eventually([&] { return slurp(path("seen.jsonl")).find("\"classes\"") != std::string::npos; }));
  // The status may be older than the event.
  EXPECT_TRUE(eventually([&] {
    const nlohmann::json gates = hall()["gates"];
    return !gates.empty() && gates[0]["gate"] == "local" && gates[0]["seen"] > 0;
  })) << hall();
  // The gateway goes on without the coordinator, and keeps the answers for it.
  coordinator->signal(SIGKILL);
  ASSERT_TRUE(coordinator->wait(std::chrono::steady_clock::now() + std::chrono::seconds(30)));
  const auto asked = [&]() -> std::uint64_t {
    const nlohmann::json status = run("status " + path("up.yaml") + " -o json").json();
    for (const nlohmann::json& node : status["nodes"])
      if (node["name"] == "gateway") return node["requests_done"];
    return 0;
  };
  const std::uint64_t before = asked();
  ASSERT_TRUE(eventually([&] { return asked() >= before + 8; }));
  const std::vector<std::uint64_t> told = numbers();
  coordinator = start_coordinator();
  ASSERT_TRUE(coordinator);
  ASSERT_TRUE(eventually([&] { return numbers().size() >= told.size() + 10; })) << slurp(path("fleet.err"));
  const std::vector<std::uint64_t> all = numbers();
  for (std::size_t i = 0; i < all.size(); ++i) ASSERT_EQ(all[i], all[0] + i);
  ::kill(nodes_[1], SIGSTOP);
  EXPECT_TRUE(becomes("running", "without camera-2")) << hall();
  ::kill(nodes_[1], SIGCONT);
  EXPECT_TRUE(eventually([&] { return hall()["why"].is_null(); })) << hall();
  const std::size_t colon = address->rfind(':');
  const std::string port = address->substr(colon + 1, address->find('/', colon) - colon - 1);
  camera.reset();
  EXPECT_TRUE(becomes("away", "camera 'view'")) << hall();
  camera.emplace(start_camera(port));
  EXPECT_TRUE(becomes("running", "")) << hall();
  EXPECT_EQ(run("fleet down " + file).exit_code, 0);
  EXPECT_TRUE(coordinator->wait(std::chrono::steady_clock::now() + std::chrono::seconds(30)));
}

TEST_F(TogetherCli, PlanSaysWhatAQuestionTakesAndWhereTheRestRuns) {
  start_site();
  const std::string config = fmt::format(" --config {}/examples/models/ddnn.yaml", source_);
  const Outcome planned = run("plan " + path("ddnn.onnx") + config + " --cluster " + path("up.yaml") +
                              " --profile-time 0.1 --plan-out " + path("behind.plan.json"));
  ASSERT_EQ(planned.exit_code, 0) << planned.err;
  EXPECT_THAT(planned.err, HasSubstr("multi-view model with 6 devices; this plan covers the upstream part"));
  const Outcome asked = run(together("--patience 20s --plan " + path("behind.plan.json")));
  ASSERT_EQ(asked.exit_code, 0) << asked.err;
  EXPECT_EQ(asked.json()["verified"], true) << asked.out;
}

TEST_F(TogetherCli, BadInputIsASentence) {
  std::filesystem::copy_file(site_file_, path("up.yaml"));
  const auto refused = [&](const std::string& arguments) {
    const Outcome outcome = run(arguments);
    EXPECT_NE(outcome.exit_code, 0) << arguments;
    return outcome.err;
  };
  EXPECT_THAT(refused(together("--devices camera-1,camera-2")),
              HasSubstr("the model is made for 6 devices, not for 2 (camera-1, camera-2)"));
  EXPECT_THAT(refused(together("--devices camera-1,other")), HasSubstr("has no folder 'other' with that device's images"));
  // A camera of another size.
  write_view(path("views/camera-2/0.npy"), 1, 20);
  EXPECT_THAT(refused(together("")), HasSubstr("float32[1,1,20,20]"));
  write_view(path("views/camera-2/0.npy"), 1);
  const std::string gate = write("gate.yaml", "gates:\n  - {exit: device1, entropy: 0.9}\n");
  EXPECT_THAT(refused(together("--config " + gate)),
              HasSubstr("the gate 'device1' is not an exit of the group; its exits are: local, edge"));
  ASSERT_EQ(run("zoo lenet5 -o " + path("digits.onnx")).exit_code, 0);
  EXPECT_THAT(refused("together " + path("digits.onnx") + " --data npy:nowhere"),
              HasSubstr("'digits' is not a multi-view model: it has no tensor 'present'"));
  EXPECT_THAT(refused("together " + path("ddnn.onnx")),
              HasSubstr("give --cluster FILE and --input FOLDER to run on devices, or --data DATA"));
}

}  // namespace
}  // namespace tideline::e2e
