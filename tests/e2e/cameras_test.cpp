// Goal: a fleet's tasks see with cameras of their own. One that dies stops its task alone, which says so and goes on when the
// camera is back; `run` answers for a camera or a video until it has been told enough; no password is seen anywhere. Method: the
// real program, real RTSP servers on loopback that are stopped and started (tests/cameras); waited for, never timed.
#include <csignal>
#include <map>
#include <set>
#include <sstream>

#include <gmock/gmock.h>
#include <turbojpeg.h>

#include "command_line.h"
#include "core/platform/process.h"

namespace tideline::e2e {
namespace {

using testing::HasSubstr;
using testing::Not;

constexpr const char* kSecret = "n0t-to-be-seen";

// Each one is another, as those of a sensor are.
std::string noisy_jpeg(int seed) {
  constexpr int kSide = 64;
  std::string pixels(std::size_t{3} * kSide * kSide, '\0');
  std::uint32_t noise = static_cast<std::uint32_t>(seed) + 1;
  for (char& each : pixels) each = static_cast<char>((noise = noise * 1'664'525 + 1'013'904'223) >> 24);
  const tjhandle handle = tjInitCompress();
  unsigned char* bytes = nullptr;
  unsigned long size = 0;
  EXPECT_EQ(tjCompress2(handle, reinterpret_cast<const unsigned char*>(pixels.data()), kSide, 0, kSide, TJPF_RGB, &bytes, &size,
                        TJSAMP_420, 80, 0),
            0);
  std::string jpeg(reinterpret_cast<const char*>(bytes), size);
  tjFree(bytes);
  tjDestroy(handle);
  return jpeg;
}

class Cameras : public CommandLine {
 protected:
  using json = nlohmann::json;

  void SetUp() override {
    CommandLine::SetUp();
    write("digits.yaml", "input:\n  size: [32, 32]\n  channels: grey\n");
    write("photo.jpg", noisy_jpeg(0));
    ASSERT_EQ(run("zoo lenet5 -o " + path("lenet5.onnx")).exit_code, 0);
    const Outcome profile = run("profile " + path("lenet5.onnx") + " --config " + path("digits.yaml") + " --input " +
                                path("photo.jpg") + " --time 0.2s --codecs none --out " + path("digits.profile.json"));
    ASSERT_EQ(profile.exit_code, 0) << profile.err;
  }
  void TearDown() override {
    processes_.clear();
    CommandLine::TearDown();
  }

  Process& start_process(const std::string& name, std::vector<std::string> words) {
    auto process = Process::start({.words = std::move(words), .pipe_output = true, .error_file = path(name + ".err")});
    EXPECT_TRUE(process) << process.error().message;
    return processes_.insert_or_assign(name, std::move(*process)).first->second;
  }
  std::string first_line(const std::string& name) {
    const auto line = processes_.at(name).read_line(std::chrono::steady_clock::now() + std::chrono::seconds(60), CancelToken());
    EXPECT_TRUE(line) << line.error().message << slurp(path(name + ".err"));
    return line ? *line : "";
  }
  // Its address, without user and password.
  std::string start_camera(const std::string& name, const std::string& port = "0", std::vector<std::string> more = {}) {
    std::vector<std::string> words{source_ + "/tests/cameras/rtsp_camera.py", "--port", port, "--codec", "mjpeg"};
    words.insert(words.end(), more.begin(), more.end());
    start_process(name, std::move(words));
    return first_line(name);
  }
  static std::string port_of(const std::string& address) {
    const std::size_t colon = address.rfind(':');
    return address.substr(colon + 1, address.find('/', colon) - colon - 1);
  }
  // Its address.
  std::string start_node(const std::string& name, const std::string& listen) {
    start_process(name,
                  {binary_, "node", "--name", name, "--listen", listen, "--store", path("store-" + name), "--threads", "1"});
    const std::string said = first_line(name);
    return said.substr(said.rfind(' ') + 1);
  }
  void start_site() {
    std::string nodes;
    for (const auto& [name, tier] : {std::pair{"gw1", "edge"}, {"cloud", "cloud"}}) {
      address_[name] = start_node(name, "127.0.0.1:0");
      nodes += std::string("  - {name: ") + name + ", tier: " + tier + ", address: " + address_[name] + "}\n";
    }
    write("site.yaml", "version: 2\nnodes:\n" + nodes +
                           "links:\n  - {from: gw1, to: cloud, bandwidth: 100Mbit/s, rtt: 1ms, metered: false}\nsource: gw1\n");
  }
  std::string fleet_of(const std::string& tasks) const {
    return write("fleet.yaml",
                 "version: 1\ncluster: site.yaml\nmodels:\n"
                 "  - {name: digits, file: lenet5.onnx, config: digits.yaml, profiles: digits.profile.json}\n"
                 "answers:\n  - {file: seen.jsonl}\ntasks:\n" +
                     tasks);
  }
  std::size_t events_of(const std::string& task) const {
    std::istringstream lines(slurp(path("seen.jsonl")));
    std::size_t count = 0;
    for (std::string line; std::getline(lines, line);) count += line.find("\"task\":\"" + task + "\"") != std::string::npos;
    return count;
  }
  bool grows(const std::string& task) const {
    const std::size_t before = events_of(task);
    return eventually([&] { return events_of(task) >= before + 3; });
  }
  json task(const std::string& name) const {
    const Outcome said = run("fleet status " + path("fleet.yaml") + " -o json");
    const json status = said.json();
    if (said.exit_code == 0)
      for (const json& each : status["tasks"])
        if (each["name"] == name) return each;
    return {{"state", "none"}, {"why", said.err}};
  }

  // Waits until it takes messages. What it has for readers that are away outlives it.
  void start_broker(const std::string& port) {
    if (!std::filesystem::exists(path("broker"))) {
      std::filesystem::create_directory(path("broker"));
      std::filesystem::permissions(path("broker"), std::filesystem::perms::all);
      write("broker.conf", "listener " + port + " 127.0.0.1\nallow_anonymous true\npersistence true\npersistence_location " +
                               path("broker") + "/\nuser root\n");
    }
    start_process("broker", {"mosquitto", "-c", path("broker.conf")});
    EXPECT_TRUE(eventually([&] {
      return std::system(("mosquitto_pub -h 127.0.0.1 -t up -m 1 -p " + port + " 2>/dev/null").c_str()) == 0;
    })) << slurp(path("broker.err"));
  }
  // A file has each event once; a reader of a broker may get one twice.
  std::multiset<std::string> ids_in(const std::string& file) const {
    std::multiset<std::string> ids;
    std::istringstream lines(slurp(path(file)));
    for (std::string line; std::getline(lines, line);)
      if (const json event = json::parse(line, nullptr, false); event.is_object()) ids.insert(event.at("id"));
    return ids;
  }

  std::map<std::string, Process> processes_;
  std::map<std::string, std::string> address_;  // of nodes
};

TEST_F(Cameras, OneThatDiesStopsItsTaskAloneUntilItIsBack) {
  start_site();
  const std::string door = start_camera("door", "0", {"--user", "viewer", "--password", kSecret});
  const std::string yard = start_camera("yard");
  ASSERT_EQ(::setenv("TIDELINE_TEST_DOOR", kSecret, 1), 0);
  const std::string fleet = fleet_of(
      "  - {name: door, model: digits, source: gw1, rate: 5/s, deadline: 5s, count: 2, frames: "
      "\"rtsp://viewer:${TIDELINE_TEST_DOOR}@" +
      door.substr(std::string("rtsp://").size()) +
      "\"}\n"
      "  - {name: yard, model: digits, source: gw1, rate: 5/s, deadline: 5s, frames: \"" +
      yard + "\"}\n");
  Process& up = start_process("up", {binary_, "fleet", "up", fleet});
  EXPECT_THAT(first_line("up"), HasSubstr("of 3 tasks run"));
  for (const char* name : {"door-1", "door-2", "yard"})
    ASSERT_TRUE(grows(name)) << name << task(name).dump(1) << slurp(path("up.err"));
  EXPECT_EQ(children_of(up.id()).size(), 2U) << "tasks with the same camera share it";

  processes_.at("yard").end(std::chrono::seconds(5));
  ASSERT_TRUE(eventually([&] { return task("yard")["state"] == "away"; })) << task("yard").dump(1) << slurp(path("up.err"));
  const json away = task("yard");
  EXPECT_THAT(away["why"].get<std::string>(), HasSubstr("no frames since 20"));
  EXPECT_TRUE(away["frames"]["away_since"].is_string());
  EXPECT_EQ(away["late"], 0) << "nobody waits for an answer";
  EXPECT_TRUE(grows("door-1"));
  EXPECT_THAT(run("fleet status " + fleet).out, HasSubstr("away        1"));

  start_camera("yard", port_of(yard));
  EXPECT_TRUE(grows("yard"));
  EXPECT_TRUE(eventually([&] { return task("yard")["state"] == "running"; }));
  EXPECT_TRUE(eventually([&] { return slurp(path("up.err")).find("yard: running") != std::string::npos; }));
  const std::string said = slurp(path("up.err"));
  EXPECT_THAT(said, HasSubstr("yard: away: no frames since"));
  EXPECT_EQ(said.find("yard: away"), said.rfind("yard: away")) << "once for each change";

  std::string seen = said + run("fleet status " + fleet + " -o json").out + run("config validate -o json " + fleet).out +
                     slurp(path("fleet.yaml.state")) + slurp(path("fleet.yaml.state-wal"));
  for (const pid_t child : children_of(up.id())) seen += slurp("/proc/" + std::to_string(child) + "/cmdline");
  EXPECT_THAT(seen, Not(HasSubstr(kSecret)));
  EXPECT_EQ(run("fleet down " + fleet).exit_code, 0);
  EXPECT_TRUE(up.wait(std::chrono::steady_clock::now() + std::chrono::seconds(30)));
}

// examples/fleets/home.yaml as docs/start/first-camera.md has it: six cameras, nothing measured before, and a message from each
// at the broker. Only addresses are others, and the model is a small one.
TEST_F(Cameras, TheExampleOfAHomeGetsToItsMessages) {
  start_site();
  std::string home = slurp(source_ + "/examples/fleets/home.yaml");
  const auto put = [&home](const std::string& old, const std::string& now) {
    std::size_t count = 0;
    for (std::size_t at = home.find(old); at != std::string::npos; at = home.find(old, at + now.size()), ++count)
      home.replace(at, old.size(), now);
    return count;
  };
  const std::string port = std::to_string(free_port());
  EXPECT_EQ(put("home-cluster.yaml", "site.yaml"), 1U);
  EXPECT_EQ(put("file: yolov8n.onnx, config: ../models/yolov8.yaml", "file: lenet5.onnx, config: digits.yaml"), 1U);
  EXPECT_EQ(put("127.0.0.1:1883", "127.0.0.1:" + port), 1U);
  EXPECT_EQ(put("source: gateway", "source: gw1"), 6U);
  const std::string camera =
      start_camera("cameras", "0", {"--user", "viewer", "--password", kSecret}).substr(std::string("rtsp://").size());
  for (int n = 1; n <= 6; ++n) EXPECT_EQ(put("192.0.2.3" + std::to_string(n) + "/stream2", camera), 1U);
  start_broker(port);
  start_process("reader", {"sh", "-c", "exec mosquitto_sub -h 127.0.0.1 -v -t 'home/#' -p " + port + " >" + path("heard")});
  ASSERT_EQ(::setenv("CAMERA_PASSWORD", kSecret, 1), 0);
  start_process("up", {binary_, "fleet", "up", write("home.yaml", home)});
  EXPECT_THAT(first_line("up"), HasSubstr("6 of 6 tasks run")) << slurp(path("up.err"));
  for (const char* name : {"door", "drive", "garden", "garage", "hall", "cellar"})
    EXPECT_TRUE(eventually([&] {
      return slurp(path("heard")).find("home/" + std::string(name) + " {\"id\":") != std::string::npos;
    })) << name
        << slurp(path("heard")) << slurp(path("up.err"));
  EXPECT_THAT(slurp(path("heard")), HasSubstr("home/status online"));
  EXPECT_EQ(run("fleet down " + path("home.yaml")).exit_code, 0);
}

// A camera, the broker, both nodes and the coordinator, one after the other: each event is in the file once, and at the broker.
TEST_F(Cameras, EverythingMayBeStartedAnewAndNoEventIsLost) {
  start_site();
  const std::string port = std::to_string(free_port());
  start_broker(port);
  start_process("reader",
                {"sh", "-c", "exec mosquitto_sub -h 127.0.0.1 -p " + port + " -q 1 -c -i reader -t 'home/+' >" + path("heard")});
  std::string tasks;
  std::map<std::string, std::string> cameras;
  for (const std::string name : {"door", "hall", "yard"}) {
    cameras[name] = start_camera(name);
    tasks += "  - {name: " + name + ", model: digits, source: gw1, rate: 5/s, deadline: 5s, frames: \"" + cameras[name] + "\"}\n";
  }
  std::string text = slurp(fleet_of(tasks));
  text.insert(text.find("tasks:"), "  - {mqtt: \"127.0.0.1:" + port + "\", topic: \"home/{task}\"}\n");
  const std::string fleet = write("fleet.yaml", text);
  const auto start_up = [&] {
    start_process("up", {binary_, "fleet", "up", fleet});
    EXPECT_THAT(first_line("up"), HasSubstr("of 3 tasks run")) << slurp(path("up.err"));
  };
  const auto all_grow = [&](const std::string& after) {
    for (const auto& [name, camera] : cameras) EXPECT_TRUE(grows(name)) << name << " after " << after << task(name).dump(1);
  };
  const auto end = [&](const std::string& name) { processes_.at(name).end(std::chrono::seconds(20)); };
  start_up();
  all_grow("the start");
  end("door");
  start_camera("door", port_of(cameras["door"]));
  all_grow("a camera");
  end("broker");
  EXPECT_TRUE(grows("hall")) << "nobody waits for the broker";
  start_broker(port);
  all_grow("the broker");
  for (const std::string node : {"gw1", "cloud"}) {
    end(node);
    start_node(node, address_[node]);
    all_grow(node);
  }
  end("up");
  start_up();
  all_grow("the coordinator");
  end("up");
  const std::multiset<std::string> written = ids_in("seen.jsonl");
  const std::set<std::string> once(written.begin(), written.end());
  EXPECT_EQ(once.size(), written.size());
  // What still waited when the coordinator ended goes out when it is up again.
  start_up();
  EXPECT_TRUE(eventually([&] {
    const std::multiset<std::string> heard = ids_in("heard");
    return std::includes(heard.begin(), heard.end(), once.begin(), once.end());
  })) << ids_in("heard").size()
      << " heard, " << once.size() << " written";
}

// What ends is started again, and what is no picture costs itself.
TEST_F(Cameras, ACommandWritesFrames) {
  write("site.yaml",
        "version: 2\nnodes:\n  - {name: gw1, tier: edge, address: 127.0.0.1:1}\n  - {name: cloud, tier: cloud, address: "
        "127.0.0.1:2}\nlinks:\n  - {from: gw1, to: cloud, bandwidth: 100Mbit/s, rtt: 1ms, metered: false}\nsource: gw1\n");
  for (const int n : {1, 2}) write("frame" + std::to_string(n), noisy_jpeg(n));
  const std::string fleet =
      fleet_of("  - {name: door, model: digits, source: gw1, rate: 10/s, deadline: 5s, frames: {command: \"echo x; cat " +
               path("frame1") + "; sleep 0.5; cat " + path("frame2") + "; sleep 0.2\"}}\n");
  const Outcome outcome = run("local fleet " + fleet + " --duration 6s --links none -o json");
  ASSERT_EQ(outcome.exit_code, 0) << outcome.err;
  const json door = outcome.json()["tasks"][0];
  EXPECT_GE(door["requests"], 3) << "more than one life of the command has";
  EXPECT_EQ(door["failed"], 0);
  EXPECT_EQ(events_of("door"), door["requests"].get<std::size_t>());
}

TEST_F(Cameras, ASourceWithoutUsableFramesIsAwayAndSaysWhy) {
  start_site();
  start_process("mute", {source_ + "/tests/cameras/http_camera.py", path("photo.jpg"), "--silent"});
  // An array is a frame, but none for a model that takes pictures.
  std::string header = "{'descr': '<f4', 'fortran_order': False, 'shape': (1,), }";
  header.resize(117, ' ');
  write("array.npy", std::string("\x93NUMPY\x01\x00\x76\x00", 10) + header + "\n1234");
  const std::map<std::string, std::pair<std::string, std::string>> sources{
      {"mute", {"address: \"" + first_line("mute") + "/\"", "has not responded"}},
      {"text", {"command: \"while echo 1,2,3; do sleep 0.2; done\"", "the command writes no frame"}},
      {"arrays", {"command: \"while cat " + path("array.npy") + "; do sleep 0.1; done\"", "the model cannot use its frames"}}};
  std::string tasks;
  for (const auto& [name, source] : sources)
    tasks += "  - {name: " + name + ", model: digits, source: gw1, rate: 5/s, deadline: 5s, frames: {" + source.first +
             ", timeout: 500ms}}\n";
  const std::string fleet = fleet_of(tasks);
  start_process("up", {binary_, "fleet", "up", fleet});
  EXPECT_THAT(first_line("up"), HasSubstr("of 3 tasks run")) << slurp(path("up.err"));
  for (const auto& source : sources) {
    const std::string& name = source.first;
    EXPECT_TRUE(eventually([&] {
      const json seen = task(name);
      return seen["state"] == "away" && seen["why"].get<std::string>().find(source.second.second) != std::string::npos;
    })) << task(name).dump(1);
    EXPECT_TRUE(eventually([&] { return slurp(path("up.err")).find(name + ": away") != std::string::npos; }))
        << slurp(path("up.err"));
  }
  EXPECT_EQ(run("fleet down " + fleet).exit_code, 0);
}

TEST_F(Cameras, WhatCannotBeReadIsSaidAtOnce) {
  start_site();
  const auto refusal = [&](const std::string& frames) {
    return run("fleet up " +
               fleet_of("  - {name: door, model: digits, source: gw1, rate: 5/s, deadline: 5s, frames: " + frames + "}\n"))
        .err;
  };
  EXPECT_THAT(refusal("none.mp4"), HasSubstr("task 'door': there is no video file"));
  EXPECT_THAT(refusal("\"rtsp://a:${TIDELINE_TEST_NONE}@192.0.2.30/\""),
              HasSubstr("an address uses the environment variable TIDELINE_TEST_NONE"));
}

TEST_F(Cameras, RunAnswersForACameraAndAVideo) {
  write("cluster.yaml", kThreeNodes);
  const std::string command = "local run " + path("cluster.yaml") + " " + path("lenet5.onnx") + " --config " +
                              path("digits.yaml") + " --profile " + path("digits.profile.json") +
                              " --links none -o json --input ";
  const Outcome camera = run(command + start_camera("door") + " -n 5 --verify");
  ASSERT_EQ(camera.exit_code, 0) << camera.err;
  EXPECT_EQ(camera.json()["requests"], 5);
  EXPECT_EQ(camera.json()["verified"], true);
  Process& made = start_process("clip", {source_ + "/tests/cameras/rtsp_camera.py", "--file", path("clip.mp4")});
  ASSERT_TRUE(made.wait(std::chrono::steady_clock::now() + std::chrono::seconds(60)));
  const Outcome clip = run(command + path("clip.mp4"));
  ASSERT_EQ(clip.exit_code, 0) << clip.err;
  EXPECT_GE(clip.json()["requests"], 5) << "until it is over";
  EXPECT_EQ(clip.json()["complete"], true);
}

}  // namespace
}  // namespace tideline::e2e
