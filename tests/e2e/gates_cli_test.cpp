// Goal: requests leave early where model.yaml says so, over real nodes, and every figure about them is right. Method: the real
// binary on the zoo's B-AlexNet and pictures made here; which picture leaves by which exit is worked out from the exits' own
// outputs, and nodes are frozen and killed while a run goes on.
#include <cmath>
#include <map>
#include <numeric>
#include <set>
#include <sstream>

#include <gmock/gmock.h>

#include "command_line.h"
#include "control/api/deployment.h"
#include "core/image/encode.h"
#include "core/tensor/npy.h"
#include "models/load/compare.h"
#include "models/zoo/zoo.h"

namespace tideline::e2e {
namespace {

using testing::HasSubstr;

constexpr const char* kInput = R"(input: {size: [32, 32], resize: stretch}
accuracy: 0.75
exits:
  - {output: exit1, accuracy: 0.5}
  - {output: exit2, accuracy: 0.625}
)";
constexpr int kPictures = 10;

class GatesCli : public CommandLine {
 protected:
  void SetUp() override {
    CommandLine::SetUp();
    write("cluster.yaml", kThreeNodes);
    write("model.onnx", *zoo_model("branchy-alexnet", 1));
    std::filesystem::create_directory(path("pictures"));
    for (int i = 0; i < kPictures; ++i) write_picture("pictures/" + name_of(i), i);
  }
  static std::string name_of(int i) { return "p" + std::to_string(i) + ".jpg"; }
  // Two colours that meet at a place and in a direction of the picture's own.
  void write_picture(const std::string& name, int number) const {
    constexpr std::uint32_t kSide = 48;
    std::vector<std::uint8_t> pixels;
    for (std::uint32_t y = 0; y < kSide; ++y)
      for (std::uint32_t x = 0; x < kSide; ++x)
        for (int channel = 0; channel < 3; ++channel)
          pixels.push_back(static_cast<std::uint8_t>(
              127 + 120 * std::sin(number + channel * (number % 3) + 0.05 * x * (1 + number % 4) + 0.07 * y * (number % 5))));
    const auto file = encode_jpeg({kSide, kSide, 3, pixels.data()}, 95).value();
    write(name, {reinterpret_cast<const char*>(file.data()), file.size()});
  }
  std::string local(const std::string& yaml, const std::string& rest) const {
    write("model.yaml", yaml);
    return "local run " + path("cluster.yaml") + " " + path("model.onnx") + " --config " + path("model.yaml") +
           " --links none --warmup 1 --quiet -o json " + rest;
  }
  // What the exit says of each picture: probabilities.
  std::vector<std::vector<double>> answers_of(const std::string& exit) const {
    const std::string folder = path("answers-" + exit);
    const Outcome outcome = run(local(kInput, "--cuts 8,8 --exit " + exit + " -n " + std::to_string(kPictures) + " --input " +
                                                  path("pictures") + " --save-output " + folder));
    EXPECT_EQ(outcome.exit_code, 0) << outcome.err;
    std::vector<std::vector<double>> answers;
    for (int i = 0; i < kPictures; ++i) {
      const auto tensor = parse_npy(slurp(folder + "/" + name_of(i) + "/output0.npy"), "x");
      EXPECT_TRUE(tensor);
      const auto* numbers = reinterpret_cast<const float*>(tensor->data.data());
      const std::size_t count = tensor->data.size() / sizeof(float);
      answers.emplace_back(numbers, numbers + count);
    }
    return answers;
  }
};

double entropy(const std::vector<double>& shares) {
  double sum = 0;
  for (const double share : shares) sum -= share * std::log(share);
  return sum / std::log(static_cast<double>(shares.size()));
}

// A threshold with room on both sides, so that about half of the values lie below.
double between(std::vector<double> values) {
  std::sort(values.begin(), values.end());
  std::size_t best = 2;
  for (std::size_t i = 2; i + 2 < values.size(); ++i)
    if (values[i + 1] - values[i] > values[best + 1] - values[best]) best = i;
  return (values[best] + values[best + 1]) / 2;
}

// What `evaluate` measures of some pictures is what a run over the same pictures does, and plans count with it.
TEST_F(GatesCli, ALimitOnAccuracyChoosesWhoLeaves) {
  for (const char* label : {"a", "b"}) std::filesystem::create_directories(path("classes/" + std::string(label)));
  for (int i = 0; i < kPictures; ++i)
    std::filesystem::copy_file(path("pictures/" + name_of(i)),
                               path("classes/" + std::string(i % 2 == 0 ? "a/" : "b/") + name_of(i)));
  write("exits.yaml", kInput);
  const Outcome measured =
      run("evaluate " + path("model.onnx") + " --config " + path("exits.yaml") + " --data images:" + path("classes") +
          " --exits --by probability --curve " + path("exits.json") + " -o json");
  ASSERT_EQ(measured.exit_code, 0) << measured.err;
  const nlohmann::json curve = measured.json();
  EXPECT_EQ(nlohmann::json::parse(slurp(path("exits.json"))), curve);
  // Of the thresholds with the best accuracy the one at which most leave.
  nlohmann::json loosest;
  const auto leaving = [](const nlohmann::json& point) {
    return point["exits"][0]["left"]["value"].get<double>() + point["exits"][1]["left"]["value"].get<double>();
  };
  for (const auto& point : curve["thresholds"]) {
    const double accuracy = point["accuracy"]["value"];
    const double known = loosest.is_null() ? -1 : loosest["accuracy"]["value"].get<double>();
    if (accuracy > known || (accuracy == known && leaving(point) > leaving(loosest))) loosest = point;
  }
  const std::string gates = "gates:\n  - {exit: exit1, entropy: 0}\n  - {exit: exit2, entropy: 0}\nexit_curve: exits.json\n";
  const std::string limit = "--limit accuracy=" + loosest["accuracy"]["value"].dump();
  const Outcome outcome =
      run(local(kInput + gates, limit + " --verify -n " + std::to_string(kPictures) + " --input " + path("pictures")));
  ASSERT_EQ(outcome.exit_code, 0) << outcome.err << outcome.out;
  const auto json = outcome.json();
  EXPECT_EQ(json["verified"], true);
  for (int exit = 0; exit < 2; ++exit)
    EXPECT_NEAR(json["gates"][exit]["answered"].get<double>() / kPictures, loosest["exits"][exit]["left"]["value"].get<double>(),
                1e-9);
  EXPECT_THAT(run(local(kInput + gates, "--limit accuracy=1 --input " + path("pictures"))).err,
              HasSubstr("no plan meets accuracy"));
}

TEST_F(GatesCli, EachPictureLeavesByTheExitThatItsNumbersSay) {
  const auto first = answers_of("exit1");
  const auto second = answers_of("exit2");
  std::vector<double> entropies;
  std::vector<double> largest;
  for (int i = 0; i < kPictures; ++i) {
    entropies.push_back(entropy(first[i]));
    largest.push_back(*std::max_element(second[i].begin(), second[i].end()));
  }
  const double most = between(entropies);
  const double least = between(largest);
  std::vector<nlohmann::json> expected;
  std::map<std::string, int> counts;
  for (int i = 0; i < kPictures; ++i) {
    expected.push_back(entropies[i] <= most ? nlohmann::json("exit1") : largest[i] >= least ? "exit2" : nlohmann::json(nullptr));
    ++counts[expected.back().is_null() ? "" : expected.back().get<std::string>()];
  }
  ASSERT_GT(counts["exit1"], 0);
  const std::string gates = "gates:\n  - {exit: exit2, probability: " + std::to_string(least) +
                            "}\n  - {exit: exit1, entropy: " + std::to_string(most) + "}\n";
  // The first on the camera; both on the gateway; everything on the server.
  for (const char* cuts : {"8,8", "4,14", "0,0"}) {
    const std::string folder = path("gated");
    const Outcome outcome =
        run(local(kInput + gates, std::string("--verify --cuts ") + cuts + " -n " + std::to_string(kPictures) + " --input " +
                                      path("pictures") + " --save-output " + folder));
    ASSERT_EQ(outcome.exit_code, 0) << outcome.err << outcome.out;
    const auto json = outcome.json();
    EXPECT_EQ(json["verified"], true);
    for (int i = 0; i < kPictures; ++i)
      EXPECT_EQ(nlohmann::json::parse(slurp(folder + "/" + name_of(i) + "/answer.json"))["exit"], expected[i])
          << cuts << " " << i;
    ASSERT_EQ(json["gates"].size(), 2u);
    const auto& late = json["gates"][0];
    const auto& early = json["gates"][1];
    EXPECT_EQ(early["gate"], "exit1");
    EXPECT_EQ(early["seen"], kPictures);
    EXPECT_EQ(early["answered"], counts["exit1"]);
    EXPECT_EQ(early["checked"], counts["exit1"]);
    EXPECT_EQ(late["gate"], "exit2");
    EXPECT_EQ(late["seen"], kPictures - counts["exit1"]);
    EXPECT_EQ(late["answered"], counts["exit2"]);
    EXPECT_LE(early["wrong"], early["checked"]);
    // On the server nothing is left to be saved.
    EXPECT_EQ(early["bytes_saved"].get<std::int64_t>() > 0, std::string(cuts) != "0,0");
  }
}

// A fleet's tasks keep to the gates of their model: each camera's picture that has not changed is answered by its last answer,
// and what the exit is sure of goes no further than the gateway.
TEST_F(GatesCli, TasksOfAFleetLeaveEarlyToo) {
  const std::string model =
      std::string(kInput) + "gates:\n  - {filter: motion, least: 0.001, max_age: 1h}\n  - {exit: exit1, entropy: 1}\n";
  write("model.yaml", model);
  std::filesystem::create_directory(path("still"));
  write("again.yaml", std::string(kInput) + "gates: [{cache: features, at: 8, max_age: 1h}]\n");
  write_picture("still/a.jpg", 1);
  write_picture("still/b.jpg", 1);
  write("fleet.yaml",
        "version: 1\ncluster: cluster.yaml\nmodels:\n"
        "  - {name: moving, file: model.onnx, config: model.yaml, input: pictures}\n"
        "  - {name: still, file: model.onnx, config: model.yaml, input: still}\n"
        "  - {name: again, file: model.onnx, config: again.yaml, input: still}\n"
        "tasks:\n"
        "  - {name: gate, model: again, source: camera, rate: 5/s, deadline: 5s}\n"
        "  - {name: door, model: moving, source: camera, rate: 5/s, deadline: 5s}\n"
        "  - {name: yard, model: still, source: camera, rate: 5/s, deadline: 5s}\n");
  const Outcome ran =
      run("local fleet " + path("fleet.yaml") + " --links none --duration 3s --profile-time 1 --verify --quiet -o json");
  ASSERT_EQ(ran.exit_code, 0) << ran.err << ran.out;
  auto tasks = ran.json()["tasks"];
  // Wherever the plan has the blocks up to there, their node knows all but the first.
  const auto& cache = tasks[0]["gates"][0];
  EXPECT_EQ(tasks[0]["verified"], true);
  EXPECT_GT(cache["answered"], 0);
  EXPECT_GE(cache["answered"], cache["seen"].get<int>() - 1);
  tasks.erase(0);
  for (const auto& task : tasks) {
    EXPECT_EQ(task["verified"], true) << task;
    ASSERT_EQ(task["gates"].size(), 2u) << task;
    const auto& motion = task["gates"][0];
    const auto& exit = task["gates"][1];
    EXPECT_EQ(motion["gate"], "filter motion");
    EXPECT_EQ(exit["seen"], motion["seen"].get<int>() - motion["answered"].get<int>());
    // At this threshold every picture leaves.
    EXPECT_EQ(exit["answered"], exit["seen"]);
    EXPECT_GT(exit["answered"], 0);
  }
  EXPECT_EQ(tasks[0]["gates"][0]["answered"], 0);
  // All but the first, which the warm-up has sent.
  EXPECT_EQ(tasks[1]["gates"][0]["answered"], tasks[1]["gates"][0]["seen"].get<int>() - 1);
}

class LosingTheServer : public GatesCli {
 protected:
  void TearDown() override {
    if (nodes_ > 0) {
      ::kill(nodes_, SIGTERM);
      ::waitpid(nodes_, nullptr, 0);
    }
    GatesCli::TearDown();
  }
  // Sixty requests with that gate on the gateway; once that picture is answered the server is frozen, and in another run killed.
  void goes_on(const std::string& gate, const std::string& picture, int answered) {
    write("model.yaml", std::string(kInput) + "gates: [" + gate + "]\n");
    nodes_ = start({"local", "up", path("cluster.yaml"), "--links", "none", "--quiet", "--out", path("local.yaml")});
    ASSERT_TRUE(eventually([&] { return std::filesystem::exists(path("local.yaml")) && children_of(nodes_).size() == 3; }));
    const pid_t server = children_of(nodes_).back();
    // Its pictures appear one by one.
    for (const int signal : {SIGSTOP, SIGKILL}) {
      const std::string folder = path("run" + std::to_string(signal));
      const pid_t caller = start({"run",       path("model.onnx"),
                                  "--config",  path("model.yaml"),
                                  "--cluster", path("local.yaml"),
                                  "--cuts",    "4,14",
                                  "--input",   path("pictures"),
                                  "-n",        "60",
                                  "--rate",    "20",
                                  "--warmup",  "1",
                                  "--timeout", "5s",
                                  "--quiet",   "-o",
                                  "json",      "--save-output",
                                  folder});
      ASSERT_TRUE(eventually([&] { return std::filesystem::exists(folder + "/" + picture + "/answer.json"); }));
      EXPECT_FALSE(std::filesystem::exists(folder + "/" + name_of(9) + "/again5"));
      ::kill(server, signal);
      const Outcome outcome = wait_for(caller);
      if (signal == SIGSTOP) ::kill(server, SIGCONT);
      ASSERT_EQ(outcome.exit_code, 0) << outcome.err << outcome.out;
      const auto json = outcome.json();
      EXPECT_EQ(json["complete"], true);
      EXPECT_EQ(json["requests"], 60);
      EXPECT_EQ(json["gates"][0]["seen"], 60);
      EXPECT_EQ(json["gates"][0]["answered"], answered);
    }
  }
  pid_t nodes_ = 0;
};

TEST_F(LosingTheServer, TheGatewaysExitGoesOnAnswering) { goes_on("{exit: exit2, entropy: 1}", name_of(5), 60); }

// The warm-up has brought the first picture's answer, the first round the other nine.
TEST_F(LosingTheServer, WhatTheGatewayHasAnsweredItGoesOnAnswering) {
  goes_on("{cache: features, at: 8, max_age: 1h}", name_of(9), 51);
}

TEST_F(LosingTheServer, AnAdaptiveDeploymentGoesOnWithoutIt) {
  write("model.yaml", kInput);
  const std::string model = path("model.onnx") + " --config " + path("model.yaml") + " --input " + path("pictures/" + name_of(0));
  ASSERT_EQ(run("profile " + model + " --time 0.1s --codecs none --quiet --out " + path("profile.json")).exit_code, 0);
  nodes_ = start({"local", "up", path("cluster.yaml"), "--links", "none", "--quiet", "--out", path("local.yaml")});
  ASSERT_TRUE(eventually([&] { return std::filesystem::exists(path("local.yaml")) && children_of(nodes_).size() == 3; }));
  const auto deployment = Deployment::open({.model = path("model.onnx"),
                                            .config = path("model.yaml"),
                                            .sample = path("pictures/" + name_of(0)),
                                            .cluster = path("local.yaml"),
                                            .cuts = {4, 14},
                                            .profiles = {path("profile.json")},
                                            .adapt = true},
                                           {});
  ASSERT_TRUE(deployment) << deployment.error().message;
  ::kill(children_of(nodes_).back(), SIGKILL);
  const auto answer = deployment->run(deployment->sample(), {});
  ASSERT_TRUE(answer) << answer.error().message;
  EXPECT_TRUE(
      compare(deployment->run_unsplit(deployment->sample()).value()[0], answer->outputs[0], DType::kFloat32).is_within_tolerance);
  EXPECT_TRUE(eventually(
      [&] { return !deployment->switches().empty() && deployment->switches().back().to.find("server") == std::string::npos; }));
}

TEST_F(LosingTheServer, ADeploymentSaysByWhichGateAnAnswerCame) {
  write("model.yaml", std::string(kInput) + "gates: [{filter: motion, least: 0.001, max_age: 1h}, {exit: exit2, entropy: 1}]\n");
  nodes_ = start({"local", "up", path("cluster.yaml"), "--links", "none", "--quiet", "--out", path("local.yaml")});
  ASSERT_TRUE(eventually([&] { return std::filesystem::exists(path("local.yaml")); }));
  const auto deployment = Deployment::open({.model = path("model.onnx"),
                                            .config = path("model.yaml"),
                                            .sample = path("pictures/" + name_of(0)),
                                            .cluster = path("local.yaml"),
                                            .cuts = {4, 14}},
                                           {});
  ASSERT_TRUE(deployment) << deployment.error().message;
  for (const char* gate : {"exit2", "filter motion"}) {
    const auto answer = deployment->run(deployment->sample(), {});
    ASSERT_TRUE(answer) << answer.error().message;
    EXPECT_EQ(answer->left_by, gate);
    EXPECT_EQ(answer->exit, "exit2");
    EXPECT_EQ(answer->is_repeated, answer->left_by != "exit2");
    EXPECT_EQ(answer->age.has_value(), answer->is_repeated);
  }
  const auto frame = [&](std::uint64_t number) {
    return deployment->read(path("pictures/" + name_of(static_cast<int>(number))));
  };
  std::vector<std::string> gates;
  const auto note = [&](std::uint64_t, const Deployment::Answer& answer) {
    gates.push_back(answer.left_by);
    return Status();
  };
  const auto stream = deployment->stream({.in_flight = 1, .frames = 3}, frame, note, {});
  ASSERT_TRUE(stream) << stream.error().message;
  EXPECT_THAT(gates, testing::ElementsAre("filter motion", "exit2", "exit2"));
}

// Each picture three times in a row: what is sent is the first of the three, and answers repeat it.
TEST_F(GatesCli, NothingIsSentWhereNothingMoves) {
  std::filesystem::create_directory(path("camera"));
  for (int i = 0; i < 12; ++i) write_picture("camera/f" + std::to_string(10 + i) + ".jpg", i / 3);
  const auto frames = [&](const std::string& gates, const std::string& rest) {
    const Outcome outcome = run(local(
        kInput + gates, "--cuts 0,0 -n 24 --input " + path("camera") + " --verify --save-output " + path("seen") + " " + rest));
    EXPECT_EQ(outcome.exit_code, 0) << outcome.err << outcome.out;
    return outcome.json();
  };
  for (const char* rest : {"", "--in-flight 4"}) {
    SCOPED_TRACE(rest);
    const auto moved = frames("gates: [{filter: motion, least: 0.0001, max_age: 1h}]\n", rest)["gates"][0];
    EXPECT_EQ(moved["gate"], "filter motion");
    EXPECT_EQ(moved["seen"], 24);
    EXPECT_EQ(moved["answered"], 16);
    EXPECT_EQ(moved["checked"], 16);
    EXPECT_EQ(moved["wrong"], 0);
    EXPECT_GT(moved["bytes_saved"], 0);
    for (int i = 0; i < 12; i += 3)
      for (const int repeat : {1, 2})
        EXPECT_EQ(slurp(path("seen/f" + std::to_string(10 + i) + ".jpg/output0.npy")),
                  slurp(path("seen/f" + std::to_string(10 + i + repeat) + ".jpg/output0.npy")));
    EXPECT_EQ(nlohmann::json::parse(slurp(path("seen/f11.jpg/answer.json")))["gate"], "filter motion");
    // The cache knows all four pictures the second time; a filter in front of it sees what it would not send.
    const auto cached = frames("gates: [{cache: picture, max_age: 1h}]\n", rest)["gates"][0];
    EXPECT_EQ(cached["answered"], 20);
    const auto both =
        frames("gates: [{filter: motion, least: 0.0001, max_age: 1h}, {cache: picture, size: 2, max_age: 1h}]\n", rest)["gates"];
    EXPECT_EQ(both[0]["answered"], 16);
    EXPECT_EQ(both[1]["seen"], 8);
    EXPECT_EQ(both[1]["answered"], 0) << "two of four pictures fit, and come in turn";
    // Without a difference that is enough, every picture is sent.
    EXPECT_EQ(frames("gates: [{filter: motion, least: 0}]\n", rest)["gates"][0]["answered"], 0);
  }
  // Half of the hits are computed all the same; without --verify nothing else is.
  const Outcome outcome = run(local(std::string(kInput) + "gates: [{cache: picture, check: 0.5, max_age: 1h}]\n",
                                    "--cuts 0,0 -n 24 --input " + path("camera")));
  const auto half = outcome.json()["gates"][0];
  EXPECT_EQ(half["answered"].get<int>() + half["checked"].get<int>(), 20);
  EXPECT_NEAR(half["checked"].get<int>(), 10, 2);
  EXPECT_EQ(half["wrong"], 0);
}

// Wherever the blocks before the cut run; the second round repeats the first.
TEST_F(GatesCli, TheSameFeaturesAreComputedNoFurther) {
  for (const char* cuts : {"8,8", "4,14", "0,0"}) {
    SCOPED_TRACE(cuts);
    const auto counted = [&](const std::string& gate, const std::string& rest) {
      const Outcome outcome = run(local(kInput + ("gates: [" + gate + "]\n"),
                                        std::string("--cuts ") + cuts + " -n 20 --input " + path("pictures") + " " + rest));
      EXPECT_EQ(outcome.exit_code, 0) << outcome.err << outcome.out;
      return outcome.json()["gates"];
    };
    const auto cached = counted("{cache: features, at: 8, max_age: 1h}", "--verify --save-output " + path("cached"))[0];
    EXPECT_EQ(cached["gate"], "cache features at 8");
    EXPECT_EQ(cached["seen"], 20);
    EXPECT_EQ(cached["answered"], 11);
    EXPECT_EQ(cached["checked"], 11);
    EXPECT_EQ(cached["wrong"], 0);
    EXPECT_EQ(cached["bytes_saved"].get<std::int64_t>() > 0, std::string(cuts) != "0,0");
    EXPECT_EQ(nlohmann::json::parse(slurp(path("cached/p3.jpg/again1/answer.json")))["gate"], "cache features at 8");
    EXPECT_EQ(slurp(path("cached/p3.jpg/again1/output0.npy")), slurp(path("cached/p3.jpg/output0.npy")));
    // Where an exit in front of it answers, it is never asked.
    const auto both = counted("{cache: features, at: 14, check: 1}, {exit: exit1, entropy: 1}", "");
    EXPECT_EQ(both[0]["seen"], 0);
    EXPECT_EQ(both[1]["answered"], 20);
    const auto checked = counted("{cache: features, at: 8, distance: 3, check: 1, evict: lfu, max_age: 1h}", "")[0];
    EXPECT_EQ(checked["answered"], 0);
    EXPECT_GE(checked["checked"], 11);
  }
}

TEST_F(GatesCli, EventsMarkRepeatedResults) {
  const auto events_with = [&](const std::string& gate, const std::string& rest) {
    std::filesystem::remove(path("events.jsonl"));
    const Outcome outcome = run(local(kInput + ("gates: [" + gate + ", {exit: exit2, entropy: 1}]\n"),
                                      "--cuts 0,0 -n 3 --input " + path("pictures/p1.jpg") + " --answers " +
                                          path("events.jsonl") + " --save-output " + path("marked") + rest));
    EXPECT_EQ(outcome.exit_code, 0) << outcome.err;
    std::vector<nlohmann::json> events;
    std::istringstream lines(slurp(path("events.jsonl")));
    for (std::string line; std::getline(lines, line);) events.push_back(nlohmann::json::parse(line));
    return events;
  };
  const std::map<std::string, std::string> gates{{"{filter: motion", "filter motion"},
                                                 {"{cache: picture", "cache picture"},
                                                 {"{cache: features, at: 2, distance: 8", "cache features at 2"}};
  for (const auto& [gate, name] : gates) {
    SCOPED_TRACE(name);
    const auto events = events_with(gate + ", max_age: 1h}", "");
    ASSERT_EQ(events.size(), 3U);
    for (const nlohmann::json& last : {events[2], nlohmann::json::parse(slurp(path("marked/again2/answer.json")))}) {
      EXPECT_EQ(last.value("exit", ""), "exit2");
      EXPECT_EQ(last.value("gate", ""), name);
      EXPECT_TRUE(last.value("repeated", false));
      EXPECT_GE(last.value("age_ms", -1), 0);
    }
    // Only a result younger than the maximum age is repeated; these frames are due 100 ms apart.
    for (const nlohmann::json& event : events_with(gate + ", max_age: 1ms}", " --rate 10")) {
      EXPECT_EQ(event.value("exit", ""), "exit2");
      EXPECT_EQ(event.value("age_ms", 0), 0);
      EXPECT_EQ(event.contains("gate"), event.contains("age_ms"));
    }
  }
}

TEST_F(GatesCli, OneSentenceSaysWhatIsWrong) {
  const auto refused = [&](const std::string& yaml, const std::string& sentence, const std::string& rest = "") {
    const Outcome outcome = run(local(yaml, "-n 1 --cuts 0,0 --input " + path("pictures/p1.jpg") + " " + rest));
    EXPECT_EQ(outcome.exit_code, 3) << yaml << outcome.out;
    EXPECT_THAT(outcome.err, HasSubstr(sentence));
    EXPECT_EQ(std::count(outcome.err.begin(), outcome.err.end(), '\n'), 1) << outcome.err;
  };
  const std::string input = "input: {size: [32, 32]}\n";
  refused(input + "gates: [{exit: exit1, entropy: 1.5}]\n", "a threshold must be 0 to 1, found 1.5");
  refused(input + "gates: [{exit: exit9, entropy: 0.5}]\n", "an exit is 'exit9', but the outputs are: exit1, exit2, prob");
  refused(input + "gates: [{cache: picture, size: 1000000000}]\n", "a cache holds 1 to 1000000 results");
  refused(input + "gates: [{cache: features, at: nowhere}]\n", "no such cut; a cache can be placed after: decode, resize");
  refused(input + "gates: [{cache: features, at: 8}]\n", "cannot be used with --result-to", "--result-to gateway");
  refused(input + "gates: [{exit: exit1, entropy: 0.5}]\n", "cannot be used with --result-to", "--result-to gateway");
  refused(input + "gates: [{cache: picture}]\n", "cannot be used with --result-to", "--result-to gateway");
}

}  // namespace
}  // namespace tideline::e2e
