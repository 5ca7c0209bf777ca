// Goal: a node reads its own camera, and nobody has to be there: every answer reaches the file once and in order, also when the
// coordinator is killed for a while, and the node or the camera is started anew.
// Method: real processes on loopback, a camera with a web server that wants a password.
#include <csignal>

#include <fmt/format.h>
#include <gmock/gmock.h>

#include "command_line.h"
#include "core/platform/process.h"
#include "models/model/test_models.h"

namespace tideline::e2e {
namespace {

using testing::HasSubstr;
using testing::Not;

class NodeCameras : public CommandLine {
 protected:
  using json = nlohmann::json;

  void SetUp() override {
    CommandLine::SetUp();
    const char* packages = std::getenv("TIDELINE_THIRD_PARTY");
    const char* source = std::getenv("TIDELINE_SOURCE_DIR");
    ASSERT_TRUE(packages != nullptr && source != nullptr) << "run this by ctest, which sets its environment";
    if (!std::filesystem::exists(std::filesystem::path(binary_).parent_path() / "tideline-camera"))
      GTEST_SKIP() << "this build reads no cameras: tideline-camera is missing";
    camera_program_ = std::string(source) + "/tests/cameras/http_camera.py";
    photo_ = std::string(packages) + "/photos/china.jpg";
    write_model("lenet5", "input: {size: [32, 32], channels: grey}\noutput: {steps: [softmax, topk: {k: 2}]}\n");
    start_camera();
    write("cameras.yaml", "door: " + with_password(camera_address_) + "/mjpeg\n");
    start_node("gw1", {"--cameras", path("cameras.yaml")});
    start_node("cloud", {});
    write_site();
    write_fleet("door");
  }
  void write_model(const std::string& net, const std::string& config) {
    ASSERT_EQ(run("zoo " + net + " -o " + path("digits.onnx")).exit_code, 0);
    profile(config);
  }
  // Finds one box of that class in the upper left quarter of any frame: fewer than it could.
  void write_detector(std::int64_t side, float of_class, const std::string& labels) {
    onnx::ModelProto model = test::empty_model();
    test::add_input(model, "x", {1, 1, side, side});
    test::add_output(model, "y", {1, 2, 6});
    test::add_weight(model, "zeros", {1, 2, 6}, 0);
    onnx::TensorProto* boxes = test::add_weight(model, "boxes", {1, 2, 6});
    boxes->clear_float_data();
    boxes->clear_raw_data();
    const float half = static_cast<float>(side) / 2;
    for (const float value : {0.F, 0.F, half, half, 0.9F, of_class, 0.F, 0.F, 1.F, 1.F, 0.1F, 0.F}) boxes->add_float_data(value);
    test::add_node(model, "GlobalAveragePool", {"x"}, {"a"});
    test::add_node(model, "Flatten", {"a"}, {"f"});
    test::add_node(model, "Mul", {"f", "zeros"}, {"m"});
    test::add_node(model, "Add", {"m", "boxes"}, {"y"});
    write("digits.onnx", model.SerializeAsString());
    profile(
        fmt::format("input: {{size: [{0}, {0}], channels: grey}}\n"
                    "output: {{steps: [boxes: {{format: detections, score: 0.5}}], labels: {1}}}\n",
                    side, labels));
  }
  void profile(const std::string& config) {
    write("model.yaml", config);
    const Outcome profiled = run("profile " + path("digits.onnx") + " --config " + path("model.yaml") + " --input " + photo_ +
                                 " --time 0.2s --codecs none --out " + path("digits.profile.json"));
    ASSERT_EQ(profiled.exit_code, 0) << profiled.err;
  }
  void write_site(const std::string& of_gateway = "") {
    write("site.yaml", "version: 2\nnodes:\n  - {name: gw1, tier: edge, address: " + address_["gw1"] + of_gateway +
                           "}\n  - {name: cloud, tier: cloud, address: " + address_["cloud"] +
                           "}\nlinks:\n  - {from: gw1, to: cloud, bandwidth: 20Mbit/s, rtt: 2ms, metered: false}\nsource: gw1\n");
  }
  void TearDown() override {
    coordinator_.reset();
    nodes_.clear();
    camera_.reset();
    CommandLine::TearDown();
  }

  void write_fleet(const std::string& camera) {
    file_ = write(
        "fleet.yaml",
        "version: 1\ncluster: site.yaml\nmodels:\n  - {name: digits, file: digits.onnx, config: model.yaml, input: " + photo_ +
            ", profiles: digits.profile.json}\nanswers:\n  - {file: seen.jsonl}\n"
            "tasks:\n  - {name: gate, model: digits, source: gw1, rate: 10/s, deadline: 2s, frames: {camera: " +
            camera + "}}\n");
  }
  Process start_process(std::vector<std::string> words, const std::string& errors) {
    auto process = Process::start({.words = std::move(words), .pipe_output = true, .error_file = path(errors)});
    EXPECT_TRUE(process) << process.error().message;
    return std::move(*process);
  }
  std::string first_line(Process& process) {
    const auto line = process.read_line(std::chrono::steady_clock::now() + std::chrono::seconds(60), CancelToken());
    EXPECT_TRUE(line) << line.error().message;
    return line ? *line : "";
  }
  void start_camera() {
    const std::string port = camera_address_.empty() ? "0" : camera_address_.substr(camera_address_.rfind(':') + 1);
    camera_.reset();
    camera_.emplace(start_process(
        {"python3", camera_program_, "--port", port, "--fps", "10", "--user", "viewer", "--password", "secret", photo_},
        "camera.err"));
    camera_address_ = first_line(*camera_);
  }
  static std::string with_password(std::string address) { return address.insert(7, "viewer:secret@"); }
  // `program`: tideline, or a copy of it.
  void start_node(const std::string& name, const std::vector<std::string>& options, const std::string& program = "") {
    const std::string listen = address_.contains(name) ? address_[name] : "127.0.0.1:0";
    std::vector<std::string> words{
        program.empty() ? binary_ : program, "node", "--name", name, "--listen", listen, "--store", path("store-" + name)};
    words.insert(words.end(), options.begin(), options.end());
    nodes_.erase(name);
    nodes_.emplace(name, start_process(std::move(words), name + ".err"));
    const std::string said = first_line(nodes_.at(name));
    address_[name] = said.substr(said.rfind(' ') + 1);
  }
  void start_coordinator() {
    coordinator_.emplace(start_process({binary_, "fleet", "up", file_}, "up.err"));
    ASSERT_THAT(first_line(*coordinator_), HasSubstr("control at")) << slurp(path("up.err"));
  }
  void end(std::optional<Process>& process, int signal) {
    process->signal(signal);
    ASSERT_TRUE(process->wait(std::chrono::steady_clock::now() + std::chrono::seconds(30)));
    process.reset();
  }
  json node_status(const std::string& name) const {
    const Outcome said = run("status " + path("site.yaml") + " -o json");
    const json status = json::parse(said.out, nullptr, false);
    if (!status.contains("nodes")) return {{"streams", -1}, {"requests_done", 0}, {"cameras_away", json::array()}};
    for (const json& node : status["nodes"])
      if (node["name"] == name) return node;
    return {};
  }
  json gate() const {
    const Outcome said = run("fleet status " + file_ + " -o json");
    return said.exit_code == 0 ? said.json()["tasks"][0] : json();
  }
  // In the file. A repeat has the id of the first one, and counts once.
  std::vector<json> events() const {
    std::vector<json> all;
    std::set<std::string> ids;
    std::istringstream lines(slurp(path("seen.jsonl")));
    for (std::string line; std::getline(lines, line);) {
      json event = json::parse(line, nullptr, false);
      // The last one is being written.
      if (event.is_discarded()) break;
      if (ids.insert(event.at("id")).second) all.push_back(std::move(event));
    }
    return all;
  }
  std::vector<std::uint64_t> numbers() const {
    std::vector<std::uint64_t> numbers;
    for (const json& event : events()) numbers.push_back(event.at("number"));
    return numbers;
  }
  // Programs that a node has started to decode video.
  static std::vector<pid_t> decoders_of(pid_t node) {
    std::vector<pid_t> found;
    std::error_code gone;
    for (const auto& thread : std::filesystem::directory_iterator(fmt::format("/proc/{}/task", node), gone)) {
      std::istringstream children(slurp(thread.path() / "children"));
      for (pid_t child = 0; children >> child;)
        if (slurp(fmt::format("/proc/{}/cmdline", child)).find("--decode") != std::string::npos) found.push_back(child);
    }
    return found;
  }
  // Stops the coordinator, and waits until the node holds at least so many results.
  void build_backlog(std::uint64_t results) {
    end(coordinator_, SIGTERM);
    const std::uint64_t done = node_status("gw1")["requests_done"];
    ASSERT_TRUE(eventually([&] { return node_status("gw1")["requests_done"] >= done + results + 2; }));
  }
  void edit_fleet(const std::string& from, const std::string& to) {
    std::string text = slurp(file_);
    ASSERT_THAT(text, HasSubstr(from));
    write("fleet.yaml", text.replace(text.find(from), from.size(), to));
  }
  bool grows_by(std::size_t count) const {
    const std::size_t before = numbers().size();
    return eventually([&] { return numbers().size() >= before + count; });
  }

  std::string camera_program_, photo_, camera_address_, file_;
  std::map<std::string, Process> nodes_;
  std::map<std::string, std::string> address_;
  std::optional<Process> camera_, coordinator_;
};

TEST_F(NodeCameras, EveryAnswerIsThereOnceAlsoWhenTheCoordinatorWasKilled) {
  start_coordinator();
  ASSERT_TRUE(grows_by(10)) << slurp(path("up.err")) << slurp(path("gw1.err"));
  const std::string event = slurp(path("seen.jsonl")).substr(0, 2000);
  EXPECT_THAT(event, HasSubstr("\"source\":\"gw1\""));
  EXPECT_THAT(event, HasSubstr("\"classes\""));
  end(coordinator_, SIGKILL);
  const std::size_t before = numbers().size();
  const std::uint64_t done = node_status("gw1")["requests_done"];
  ASSERT_TRUE(eventually([&] { return node_status("gw1")["requests_done"] >= done + 20; }));
  EXPECT_EQ(node_status("gw1")["streams"], 1);
  EXPECT_EQ(numbers().size(), before);
  start_coordinator();
  ASSERT_TRUE(eventually([&] { return numbers().size() >= before + 25; })) << slurp(path("up.err"));
  // A node that ends in peace goes on where it was.
  nodes_.at("gw1").signal(SIGTERM);
  ASSERT_TRUE(nodes_.at("gw1").wait(std::chrono::steady_clock::now() + std::chrono::seconds(30)));
  start_node("gw1", {"--cameras", path("cameras.yaml")});
  ASSERT_TRUE(grows_by(10)) << slurp(path("gw1.err"));
  const std::vector<std::uint64_t> all = numbers();
  for (std::size_t i = 0; i < all.size(); ++i) ASSERT_EQ(all[i], i + 1) << "of " << all.size();
  // Taken down, it leaves the camera alone.
  EXPECT_EQ(run("fleet down " + file_).exit_code, 0);
  EXPECT_TRUE(coordinator_->wait(std::chrono::steady_clock::now() + std::chrono::seconds(30)));
  EXPECT_TRUE(eventually([&] { return node_status("gw1")["streams"] == 0; }));
  for (const char* log : {"gw1.err", "up.err", "cloud.err"}) EXPECT_THAT(slurp(path(log)), Not(HasSubstr("secret"))) << log;
}

TEST_F(NodeCameras, StoredDetectionsKeepTheLabelsAndGeometryOfTheirModel) {
  write_detector(32, 1, "[car, person]");
  start_coordinator();
  ASSERT_TRUE(grows_by(3)) << slurp(path("up.err")) << slurp(path("gw1.err"));
  build_backlog(5);
  edit_fleet("10/s", "9/s");
  start_coordinator();
  ASSERT_TRUE(grows_by(8)) << slurp(path("up.err"));
  build_backlog(5);
  const std::size_t before = events().size();
  write_detector(64, 2, "[car, cat, person]");
  start_coordinator();
  const auto box = [](const json& event) { return event["answer"]["boxes"].at(0); };
  ASSERT_TRUE(eventually([&] { return box(events().back())["class"] == 2; })) << slurp(path("up.err"));
  const std::vector<json> all = events();
  std::size_t of_first = 0;
  while (box(all[of_first])["class"] == 1) ++of_first;
  EXPECT_GE(of_first, before + 5);
  for (std::size_t i = 0; i < all.size(); ++i) {
    SCOPED_TRACE(all[i].dump());
    EXPECT_EQ(all[i]["number"], i < of_first ? i + 1 : i + 1 - of_first) << "each once, and in order";
    EXPECT_EQ(box(all[i])["class"], i < of_first ? 1 : 2);
    EXPECT_EQ(box(all[i])["label"], "person");
    EXPECT_EQ(box(all[i])["x2"], all[i]["answer"]["picture"]["width"].get<double>() / 2);
  }
  EXPECT_EQ(gate()["lost"], 0);
  EXPECT_EQ(node_status("gw1")["streams"], 1);
}

TEST_F(NodeCameras, ResultsOfARenamedTaskAreCountedAsLost) {
  start_coordinator();
  ASSERT_TRUE(grows_by(3)) << slurp(path("up.err")) << slurp(path("gw1.err"));
  build_backlog(5);
  edit_fleet("name: gate", "name: door");
  start_coordinator();
  ASSERT_TRUE(eventually([&] { return run("fleet status " + file_ + " -o json").json()["lost"] >= 5; })) << slurp(path("up.err"));
  EXPECT_TRUE(eventually([&] { return slurp(path("up.err")).find("are lost: the task is no longer") != std::string::npos; }));
  EXPECT_EQ(gate()["lost"], 0);
}

// The gateway hands an IP camera's H.264 to the cloud, whose decoder dies once. A node without decoders has JPEGs.
TEST_F(NodeCameras, VideoTravelsToWhereItIsDecoded) {
  Process camera = start_process({std::string(std::getenv("TIDELINE_SOURCE_DIR")) + "/tests/cameras/rtsp_camera.py", "--fps",
                                  "20", "--key-frames", "20", "--seconds", "300"},
                                 "rtsp.err");
  write("cameras.yaml", "door: " + first_line(camera) + "\n");
  start_node("gw1", {"--cameras", path("cameras.yaml")});
  // What was measured in a moment may say anything of a block.
  json profile = json::parse(slurp(path("digits.profile.json")));
  for (json& block : profile["blocks"]) block["time_ms"] = block["name"] == "decode" ? 5 : 0.1;
  write("digits.profile.json", profile.dump());
  write_site(", slowdown: 1000");
  write_fleet("door, video: 2Mbit/s");
  const json plan = run("fleet plan -o json " + file_).json()["tasks"][0];
  EXPECT_EQ(plan["cut"], "the input");
  EXPECT_EQ(plan["codec"], "video");
  EXPECT_EQ(plan["carriages"].size(), 3U) << plan.dump();
  start_coordinator();
  ASSERT_TRUE(grows_by(10)) << slurp(path("up.err")) << slurp(path("gw1.err"));
  EXPECT_THAT(slurp(path("seen.jsonl")), HasSubstr("\"nodes\":[\"gw1\",\"cloud\"]"));
  const std::vector<pid_t> decoders = decoders_of(nodes_.at("cloud").id());
  ASSERT_EQ(decoders.size(), 1U);
  EXPECT_EQ(::kill(decoders.front(), SIGKILL), 0);
  ASSERT_TRUE(grows_by(10)) << slurp(path("up.err")) << slurp(path("cloud.err"));
  EXPECT_EQ(run("fleet down " + file_).exit_code, 0);
  EXPECT_TRUE(eventually([&] { return decoders_of(nodes_.at("cloud").id()).empty(); }));
  EXPECT_TRUE(coordinator_->wait(std::chrono::steady_clock::now() + std::chrono::seconds(30)));

  std::filesystem::copy_file(binary_, path("alone"));
  start_node("cloud", {}, path("alone"));
  start_coordinator();
  EXPECT_TRUE(grows_by(10)) << slurp(path("up.err")) << slurp(path("cloud.err"));
  EXPECT_THAT(slurp(path("up.err")), HasSubstr("task 'gate': its frames are sent as JPEG"));
}

// The camera sees the same picture for ever. Only one is computed, by the exit on the gateway, and the cloud is not needed.
TEST_F(NodeCameras, GatesAnswerWhereTheCameraIs) {
  write_model("branchy-lenet",
              "input: {size: [28, 28], channels: grey}\ngates:\n  - {exit: exit1, entropy: 1}\n"
              "  - {filter: motion, max_age: 1h}\n");
  write_fleet("door");
  start_coordinator();
  ASSERT_TRUE(grows_by(10)) << slurp(path("up.err")) << slurp(path("gw1.err"));
  nodes_.at("cloud").signal(SIGKILL);
  ASSERT_TRUE(nodes_.at("cloud").wait(std::chrono::steady_clock::now() + std::chrono::seconds(30)));
  EXPECT_TRUE(grows_by(5));
  json gates;
  ASSERT_TRUE(eventually([&] {
    gates = gate()["gates"];
    return gates.size() == 2 && gates[1]["answered"] >= 10;
  })) << gate().dump();
  EXPECT_EQ(gates[0]["gate"], "exit1");
  EXPECT_EQ(gates[0]["seen"], gates[0]["answered"]) << gates.dump();
  EXPECT_EQ(gates[1]["gate"], "filter motion");
  EXPECT_GT(gates[1]["seen"], gates[1]["answered"]);
  // A coordinator that was started anew has the answers of gates before it knows the plan.
  end(coordinator_, SIGKILL);
  std::this_thread::sleep_for(std::chrono::seconds(1));
  start_coordinator();
  ASSERT_TRUE(grows_by(15)) << slurp(path("up.err"));
  const std::vector<std::uint64_t> all = numbers();
  for (std::size_t i = 0; i < all.size(); ++i) ASSERT_EQ(all[i], i + 1) << "of " << all.size();
  std::size_t repeated = 0;
  std::istringstream lines(slurp(path("seen.jsonl")));
  std::string line;
  for (std::size_t i = 0; i < all.size() && std::getline(lines, line); ++i) {
    const json event = json::parse(line);
    EXPECT_EQ(event.value("exit", ""), "exit1") << line;
    // A result that no node has computed is marked.
    EXPECT_EQ(event.value("gate", "") == "filter motion" && event.contains("age_ms"), event["nodes"].empty()) << line;
    repeated += event.value("repeated", false) ? 1 : 0;
  }
  EXPECT_GE(repeated, 10U);
}

TEST_F(NodeCameras, ACameraThatIsGoneIsNamedAndComesBack) {
  start_coordinator();
  ASSERT_TRUE(grows_by(5)) << slurp(path("up.err")) << slurp(path("gw1.err"));
  end(camera_, SIGKILL);
  ASSERT_TRUE(eventually([&] { return node_status("gw1")["cameras_away"].size() == 1; }));
  const json away = node_status("gw1")["cameras_away"][0];
  EXPECT_EQ(away["camera"], "door");
  EXPECT_THAT(away["trouble"].get<std::string>(), Not(HasSubstr("secret")));
  EXPECT_THAT(run("status " + path("site.yaml")).out, HasSubstr("camera 'door' of gw1"));
  start_camera();
  EXPECT_TRUE(grows_by(5));
}

TEST_F(NodeCameras, WhatTheOperatorHasNotNamedIsOneSentence) {
  write_fleet("dor");
  start_coordinator();
  ASSERT_TRUE(eventually([&] { return gate()["state"] == "down"; }));
  EXPECT_THAT(gate()["why"].get<std::string>(), HasSubstr("has no camera 'dor'; did you mean 'door'?"));
  end(coordinator_, SIGTERM);
  start_node("gw1", {});
  start_coordinator();
  EXPECT_TRUE(eventually([&] {
    return gate()["why"].is_string() && gate()["why"].get<std::string>().find("--cameras FILE") != std::string::npos;
  })) << gate().dump();
  // On one machine the file is named, and the local nodes get it.
  const std::string local = "local fleet " + file_ + " --links none --duration 1s -o json";
  EXPECT_THAT(run(local).err, HasSubstr("--cameras cameras.yaml"));
  EXPECT_THAT(run(local + " --cameras " + path("cameras.yaml")).err, HasSubstr("has no camera 'dor'; did you mean 'door'?"));
  write_fleet("door");
  const Outcome ran = run(local + " --cameras " + path("cameras.yaml"));
  ASSERT_EQ(ran.exit_code, 0) << ran.err;
  EXPECT_GT(ran.json()["tasks"][0]["requests"], 0);
}

}  // namespace
}  // namespace tideline::e2e
