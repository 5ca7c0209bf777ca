// Goal: a fleet is kept up. What was promised runs, what does not fit is refused, nothing is forgotten by a coordinator that is
// killed, and the tasks of a gateway that dies are said to be down, moved where there is room, and back when it returns.
// Method: real processes on loopback; counted, never timed. The model's profile is made up, so that what fits is known.
#include <csignal>

#include <fcntl.h>
#include <gmock/gmock.h>
#include <sys/stat.h>
#include <unistd.h>

#include "command_line.h"
#include "control/coordinator/store.h"
#include "core/base/frozen_costs_fixture.h"
#include "core/platform/descriptor.h"
#include "core/platform/process.h"
#include "core/tensor/npy.h"

namespace tideline::e2e {
namespace {

using testing::HasSubstr;

class CoordinatorTest : public CommandLine {
  const FrozenCosts frozen_;

 protected:
  using json = nlohmann::json;

  void SetUp() override {
    CommandLine::SetUp();
    ASSERT_NO_FATAL_FAILURE(make_digits("0.2s"));
    // A millisecond for each of its thirteen blocks: ten on the gateways, which are ten times slower.
    json profile = json::parse(slurp(path("digits.profile.json")));
    ASSERT_EQ(profile["blocks"].size(), 13u);
    for (json& block : profile["blocks"]) block["time_ms"] = 1;
    write("digits.profile.json", profile.dump());
    for (const char* name : {"cam1", "gw1", "gw2", "cloud"}) start_node(name, 0);
    write("site.yaml",
          "version: 2\nnodes:\n"
          "  - {name: cam1, tier: device, address: " +
              address_["cam1"] +
              "}\n"
              "  - {name: gw1, tier: edge, address: " +
              address_["gw1"] +
              ", slowdown: 10}\n"
              "  - {name: gw2, tier: edge, address: " +
              address_["gw2"] +
              ", slowdown: 10}\n"
              "  - {name: cloud, tier: cloud, address: " +
              address_["cloud"] +
              "}\n"
              "links:\n"
              "  - {from: cam1, to: gw1, bandwidth: 50Mbit/s, rtt: 1ms}\n"
              "  - {from: cam1, to: gw2, bandwidth: 40Mbit/s, rtt: 1ms}\n"
              "  - {from: gw1, to: cloud, bandwidth: 20Mbit/s, rtt: 2ms, metered: false}\n"
              "  - {from: gw2, to: cloud, bandwidth: 20Mbit/s, rtt: 2ms, metered: false}\n"
              "source: cam1\n");
    file_ = write("fleet.yaml",
                  "version: 1\ncluster: site.yaml\nmodels:\n"
                  "  - {name: digits, file: lenet5.onnx, profiles: digits.profile.json}\n"
                  "tasks:\n"
                  "  - {name: door, model: digits, source: cam1, rate: 10/s, deadline: 2s}\n"
                  "  - {name: hall, model: digits, source: gw2, rate: 5/s, deadline: 2s, keep_on_source: 3}\n"
                  "  - {name: yard, model: digits, source: gw1, rate: 5/s, deadline: 2s, drop: oldest}\n");
  }
  void TearDown() override {
    coordinator_.reset();
    nodes_.clear();
    CommandLine::TearDown();
  }

  Process start_process(std::vector<std::string> words, const std::string& errors) {
    words.insert(words.begin(), binary_);
    auto process = Process::start({.words = std::move(words), .pipe_output = true, .error_file = path(errors)});
    EXPECT_TRUE(process) << process.error().message;
    return std::move(*process);
  }
  std::string first_line(Process& process) {
    const auto line = process.read_line(std::chrono::steady_clock::now() + std::chrono::seconds(60), CancelToken());
    EXPECT_TRUE(line) << line.error().message;
    return line ? *line : "";
  }
  void start_node(const std::string& name, int port, const std::vector<std::string>& options = {}) {
    const std::string listen = address_.contains(name) ? address_[name] : "127.0.0.1:" + std::to_string(port);
    std::vector<std::string> words{"node",      "--name", name, "--listen", listen, "--store", path("store-" + name),
                                   "--threads", "1"};
    words.insert(words.end(), options.begin(), options.end());
    nodes_.insert_or_assign(name, start_process(words, name + ".err"));
    const std::string said = first_line(nodes_.at(name));
    address_[name] = said.substr(said.rfind(' ') + 1);
  }
  // `input`: a file or pipe that is its standard input; empty: the test's own.
  void start_coordinator(const std::string& input = "") {
    if (input.empty()) {
      coordinator_.emplace(start_process({"fleet", "up", file_, "--moves", "1"}, "up.err"));
    } else {
      auto process = Process::start({.words = {"sh", "-c", "exec \"$0\" fleet up \"$1\" < \"$2\"", binary_, file_, input},
                                     .pipe_output = true,
                                     .error_file = path("up.err")});
      ASSERT_TRUE(process) << process.error().message;
      coordinator_.emplace(std::move(*process));
    }
    ready_ = first_line(*coordinator_);
    ASSERT_THAT(ready_, HasSubstr("control at")) << slurp(path("up.err"));
  }
  json status() const {
    const Outcome said = run("fleet status " + file_ + " -o json");
    return said.exit_code == 0 ? said.json() : json();
  }
  static json task(const json& status, const std::string& name) {
    if (status.contains("tasks"))
      for (const json& each : status["tasks"])
        if (each["name"] == name) return each;
    return {{"state", "none"}, {"requests", 0}};
  }
  std::string state_of(const std::string& name) const { return task(status(), name)["state"]; }
  std::uint64_t requests_of(const std::string& name) const { return task(status(), name)["requests"]; }
  bool grows(const std::string& name) const {
    const std::uint64_t before = requests_of(name);
    return eventually([&] { return requests_of(name) >= before + 3; });
  }

  std::map<std::string, Process> nodes_;
  std::map<std::string, std::string> address_;
  std::optional<Process> coordinator_;
  std::string ready_;
  std::string file_;
};

TEST_F(CoordinatorTest, TasksComeAndGoWhileTheOthersRun) {
  const Outcome nobody = run("fleet status " + file_);
  EXPECT_EQ(nobody.exit_code, 5);
  EXPECT_THAT(nobody.err, HasSubstr("tideline fleet up"));
  start_coordinator();
  EXPECT_THAT(ready_, HasSubstr("3 of 3 tasks run"));
  for (const char* name : {"door", "hall", "yard"}) EXPECT_TRUE(grows(name)) << name;
  const json first = status();
  EXPECT_EQ(first["admitted"], 3);
  EXPECT_EQ(first["down"], 0);
  const auto is_counted = [&] {
    const json now = status();
    return std::any_of(now["nodes"].begin(), now["nodes"].end(), [](const json& node) {
      return node["segments"].is_object() && node["segments"]["loaded"] > 0 && node["segments"]["reloaded"] == 0;
    });
  };
  EXPECT_TRUE(eventually(is_counted)) << status()["nodes"].dump();
  for (const json& each : first["tasks"]) {
    EXPECT_EQ(each["failed"], 0) << each.dump();
    EXPECT_GT(each["latency_ms"]["median"].get<double>(), 0) << each.dump();
    EXPECT_GE(each["bound_ms"].get<double>(), each["predicted_ms"].get<double>()) << each.dump();
  }
  // 130 ms on gw2 at four a second: half of it, once and not twice.
  const std::string whole = " --model digits --source gw2 --rate 4/s --deadline 2s --keep-on-source 13";
  const Outcome fits = run("fleet submit " + file_ + " big" + whole + " -o json");
  ASSERT_EQ(fits.exit_code, 0) << fits.err << slurp(path("up.err"));
  EXPECT_EQ(fits.json()["tasks"][0]["cut"], "the output");
  EXPECT_TRUE(grows("big"));
  const json before = status();
  const Outcome full = run("fleet submit " + file_ + " more" + whole + " -o json");
  EXPECT_EQ(full.exit_code, 4);
  EXPECT_EQ(full.json()["tasks"][0]["admitted"], false);
  EXPECT_THAT(full.json()["tasks"][0]["why"].get<std::string>(), HasSubstr("gw2"));
  const json after = status();
  EXPECT_EQ(after["tasks"].size(), 4u);
  for (const json& each : before["tasks"]) EXPECT_EQ(task(after, each["name"])["cut"], each["cut"]);
  // What could not run alone either is said at once, as are names that are taken and words that are none.
  const Outcome hurried = run("fleet submit " + file_ + " mad --model digits --source cam1 --rate 1/s --deadline 1ms");
  EXPECT_EQ(hurried.exit_code, 4);
  EXPECT_THAT(hurried.err, HasSubstr("fastest placement takes"));
  EXPECT_EQ(run("fleet submit " + file_ + " door --model digits --source cam1 --rate 1/s --deadline 1s").exit_code, 3);
  EXPECT_EQ(run("fleet submit " + file_ + " x --model digitz --source cam1 --rate 1/s --deadline 1s").exit_code, 3);
  // What a removed task had is free.
  EXPECT_EQ(run("fleet remove " + file_ + " big").exit_code, 0);
  EXPECT_EQ(run("fleet remove " + file_ + " big").exit_code, 3);
  EXPECT_EQ(run("fleet submit " + file_ + " more" + whole).exit_code, 0);
  EXPECT_TRUE(grows("more"));
  // For people, and as a figure.
  EXPECT_THAT(run("fleet status " + file_).out, HasSubstr("running     4 tasks"));
  const Outcome table = run("fleet report " + file_ + " -o csv --svg " + path("figure.svg"));
  EXPECT_EQ(table.exit_code, 0) << table.err;
  EXPECT_THAT(table.out, HasSubstr("task,state,cut,requests,late,dropped,predicted_ms"));
  EXPECT_THAT(slurp(path("figure.svg")), HasSubstr("share of the deadline"));
  // One coordinator for one fleet, and it ends when it is told.
  EXPECT_EQ(run("fleet up " + file_).exit_code, 7);
  EXPECT_EQ(run("fleet down " + file_).exit_code, 0);
  const auto end = coordinator_->wait(std::chrono::steady_clock::now() + std::chrono::seconds(30));
  ASSERT_TRUE(end);
  EXPECT_TRUE(end->good()) << to_string(*end) << slurp(path("up.err"));
}

TEST_F(CoordinatorTest, AKilledCoordinatorContinuesWhereItWas) {
  start_coordinator();
  ASSERT_EQ(run("fleet submit " + file_ + " gate --model digits --source cam1 --rate 5/s --deadline 2s").exit_code, 0);
  ASSERT_EQ(run("fleet remove " + file_ + " yard").exit_code, 0);
  for (const char* name : {"door", "hall", "gate"}) EXPECT_TRUE(grows(name)) << name;
  const json before = status();
  coordinator_->signal(SIGKILL);
  ASSERT_TRUE(coordinator_->wait(std::chrono::steady_clock::now() + std::chrono::seconds(10)));
  start_coordinator();
  const json after = status();
  EXPECT_EQ(after["tasks"].size(), 3u);
  EXPECT_EQ(after["admitted"], 3);
  EXPECT_GE(after["up_s"].get<double>(), before["up_s"].get<double>());
  for (const char* name : {"door", "hall", "gate"}) {
    EXPECT_EQ(task(after, name)["state"], "running") << name;
    EXPECT_EQ(task(after, name)["cut"], task(before, name)["cut"]) << name;
    for (const char* counter : {"requests", "late", "dropped", "failed"})
      EXPECT_GE(task(after, name)[counter].get<std::uint64_t>(), task(before, name)[counter].get<std::uint64_t>())
          << name << counter;
    EXPECT_TRUE(grows(name)) << name;
  }
}

TEST_F(CoordinatorTest, TheTasksOfADeadGatewayAreDownMovedAndBack) {
  start_coordinator();
  for (const char* name : {"door", "hall", "yard"}) EXPECT_TRUE(grows(name)) << name;
  const std::string first = task(status(), "door")["gateways"][0];
  const std::string second = first == "gw1" ? "gw2" : "gw1";
  const std::string own = first == "gw1" ? "yard" : "hall", other = first == "gw1" ? "hall" : "yard";
  nodes_.at(first).signal(SIGKILL);
  // Its own source's task is down; the camera has a link to the other gateway.
  EXPECT_TRUE(eventually([&] { return state_of(own) == "down"; }));
  EXPECT_THAT(task(status(), own)["why"].get<std::string>(), HasSubstr("'" + first + "' cannot be reached"));
  // The camera's way to it is asked by itself, and may be heard from a moment later.
  EXPECT_TRUE(eventually([&] { return status()["silent_nodes"] == json::array({first}); })) << status().dump();
  EXPECT_TRUE(eventually([&] { return state_of("door") == "running"; }));
  EXPECT_EQ(task(status(), "door")["gateways"][0], second);
  for (const char* name : {"door", other.c_str()}) EXPECT_TRUE(grows(name)) << name;
  start_node(first, 0);
  EXPECT_TRUE(eventually([&] {
    const json now = status();
    return task(now, own)["state"] == "running" && task(now, "door")["state"] == "running" &&
           task(now, "door")["gateways"][0] == first;
  }));
  for (const char* name : {"door", "hall", "yard"}) EXPECT_TRUE(grows(name)) << name;
  EXPECT_TRUE(eventually([&] { return status()["silent_nodes"] == json::array(); })) << status().dump();
}

// A gateway that freezes keeps its connections, and says nothing: nobody but its own tasks notices.
TEST_F(CoordinatorTest, AFrozenGatewayHoldsUpNobody) {
  write("fleet.yaml",
        "version: 1\ncluster: site.yaml\nmodels:\n"
        "  - {name: digits, file: lenet5.onnx, profiles: digits.profile.json}\n"
        "tasks:\n"
        "  - {name: door, model: digits, source: cam1, rate: 1/s, deadline: 2s, count: 12}\n"
        "  - {name: hall, model: digits, source: gw2, rate: 2/s, deadline: 2s}\n");
  start_coordinator();
  EXPECT_THAT(ready_, HasSubstr("13 of 13 tasks run"));
  const auto on = [&](const std::string& gateway) {
    const json now = status();
    return std::count_if(now["tasks"].begin(), now["tasks"].end(),
                         [&](const json& each) { return each["gateways"] == json::array({gateway}); });
  };
  const auto at_first = on("gw1");
  ASSERT_GE(at_first, 4);
  nodes_.at("gw1").signal(SIGSTOP);
  EXPECT_TRUE(eventually([&] { return on("gw2") == 13; })) << status().dump(1);
  EXPECT_TRUE(eventually([&] { return status()["silent_nodes"] == json::array({"gw1"}); })) << status().dump();
  EXPECT_EQ(status()["silent"][0]["tasks"].size(), static_cast<std::size_t>(at_first));
  for (const char* name : {"door-1", "door-12", "hall"}) EXPECT_TRUE(grows(name)) << name;
  // `requests` also counts those that fail or are dropped.
  const auto results = [](const json& each) {
    return each["requests"].get<std::int64_t>() - each["failed"].get<std::int64_t>() - each["dropped"].get<std::int64_t>();
  };
  const json moved = status();
  const auto all_have_results = [&] {
    const json now = status();
    return std::all_of(moved["tasks"].begin(), moved["tasks"].end(),
                       [&](const json& before) { return results(task(now, before["name"])) >= results(before) + 3; });
  };
  EXPECT_TRUE(eventually(all_have_results)) << status().dump(1);
  nodes_.at("gw1").signal(SIGCONT);
  EXPECT_TRUE(eventually([&] { return on("gw1") == at_first; })) << status().dump(1);
  EXPECT_TRUE(grows("door-7"));
}

// A task that cannot follow the plan must release its shares, however often the fleet is planned again meanwhile.
TEST_F(CoordinatorTest, NewPlansDoNotProlongAFailingDeployment) {
  // Too little for the whole model.
  nodes_.erase("gw2");
  start_node("gw2", 0, {"--memory", "100kB"});
  write("fleet.yaml",
        "version: 1\ncluster: site.yaml\nmodels:\n"
        "  - {name: digits, file: lenet5.onnx, profiles: digits.profile.json}\n"
        "tasks:\n"
        "  - {name: hall, model: digits, source: gw2, rate: 2/s, deadline: 2s}\n");
  start_coordinator();
  ASSERT_TRUE(grows("hall")) << status().dump(1);
  nodes_.at("cloud").signal(SIGKILL);
  const auto is_down_after_a_new_plan = [&] {
    EXPECT_EQ(
        run("fleet submit " + file_ + " yard --model digits --source gw1 --rate 1/s --deadline 2s --keep-on-source 13").exit_code,
        0);
    EXPECT_EQ(run("fleet remove " + file_ + " yard").exit_code, 0);
    return state_of("hall") == "down";
  };
  EXPECT_TRUE(eventually(is_down_after_a_new_plan)) << status().dump(1);
}

// Without the cloud gateways run whole what they can; the others are down, and say why; all is as before when it is back.
TEST_F(CoordinatorTest, TheTasksOfADeadCloudRunOnTheirGatewaysAtTheRateThatFits) {
  start_coordinator();
  for (const char* name : {"door", "hall", "yard"}) EXPECT_TRUE(grows(name)) << name;
  const json before = status();
  nodes_.at("cloud").signal(SIGKILL);
  EXPECT_TRUE(eventually([&] { return status()["silent_nodes"] == json::array({"cloud"}); }));
  // 130 ms of a gateway five times a second fit, ten times do not.
  EXPECT_TRUE(eventually([&] { return state_of("yard") == "running" && task(status(), "yard")["cut"] == "the output"; }));
  EXPECT_EQ(task(status(), "yard")["nodes"], json::array({"gw1"}));
  EXPECT_TRUE(grows("yard"));
  EXPECT_TRUE(grows("hall"));
  EXPECT_TRUE(grows("door"));
  // Together they would need 2.6 gateways.
  const auto is_lowered_for_the_cloud = [](const json& each) {
    return !each["lowered_rate_hz"].is_null() && each["notes"].dump().find("'cloud' cannot be reached") != std::string::npos;
  };
  EXPECT_TRUE(eventually([&] {
    const json tasks = status()["tasks"];
    return std::any_of(tasks.begin(), tasks.end(), is_lowered_for_the_cloud);
  })) << status().dump(1);
  EXPECT_THAT(run("fleet status " + file_).out, HasSubstr("unreachable cloud (silent for "));
  EXPECT_THAT(slurp(path("up.err")), HasSubstr("node cloud cannot be reached"));
  start_node("cloud", 0);
  for (const char* name : {"door", "hall", "yard"}) {
    EXPECT_TRUE(eventually([&] {
      const json now = task(status(), name);
      return now["state"] == "running" && now["cut"] == task(before, name)["cut"] && now["lowered_rate_hz"].is_null();
    })) << name
        << status().dump(1);
    EXPECT_TRUE(grows(name)) << name;
  }
  EXPECT_TRUE(eventually([&] { return status()["silent"] == json::array(); })) << status().dump();
}

// Stored state never overrides an edit: after each kind of edit the fleet runs as `fleet plan` says.
TEST_F(CoordinatorTest, AfterAnEditTheFleetRunsAsPlanned) {
  json slower = json::parse(slurp(path("digits.profile.json")));
  slower["blocks"][0]["time_ms"] = 30;
  const std::string kDoor = "  - {name: door,";
  const struct {
    std::string file, from, to;
  } edits[] = {
      {"fleet.yaml", kDoor, "  - {name: gate, model: digits, source: gw1, rate: 1/s, deadline: 2s, count: 2}\n" + kDoor},
      {"fleet.yaml", "count: 2", "count: 3"},
      {"fleet.yaml", "name: yard", "name: garden"},
      {"fleet.yaml", "keep_on_source: 3", "keep_on_source: 13"},
      {"fleet.yaml", "keep_on_source: 13", "keep_on_source: 13, count: 2"},  // one is refused
      {"fleet.yaml", "rate: 5/s, deadline: 2s, keep_on_source: 13", "rate: 1/s, deadline: 2s"},
      {"site.yaml", "to: cloud, bandwidth: 20Mbit/s", "to: cloud, bandwidth: 200kbit/s"},
      {"site.yaml", "bandwidth: 200kbit/s", "bandwidth: 20Mbit/s"},
      {"digits.profile.json", slurp(path("digits.profile.json")), slower.dump()},
      {"fleet.yaml", kDoor, "#"},
  };
  start_coordinator();
  std::set<std::string> cuts;
  for (const auto& edit : edits) {
    SCOPED_TRACE(edit.file + ": " + edit.to.substr(0, 80));
    ASSERT_EQ(run("fleet down " + file_).exit_code, 0);
    ASSERT_TRUE(coordinator_->wait(std::chrono::steady_clock::now() + std::chrono::seconds(30)));
    std::string text = slurp(path(edit.file));
    ASSERT_THAT(text, HasSubstr(edit.from));
    write(edit.file, text.replace(text.find(edit.from), edit.from.size(), edit.to));
    start_coordinator();
    const json plan = run("fleet plan " + file_ + " -o json").json();
    const auto as_planned = [&] {
      const json now = status();
      return now["tasks"].size() == plan["tasks"].size() &&
             std::all_of(plan["tasks"].begin(), plan["tasks"].end(), [&](const json& planned) {
               const json found = task(now, planned["name"]);
               return found["admitted"] == planned["admitted"] &&
                      (planned["admitted"] == false || found["cut"] == planned["cut"]);
             });
    };
    EXPECT_TRUE(eventually(as_planned)) << status()["tasks"].dump() << "\n" << plan["tasks"].dump();
    for (const json& planned : plan["tasks"]) cuts.insert(planned["cut"].dump());
  }
  EXPECT_GE(cuts.size(), 3U);
}

// 42 ms at 20 requests a second are 84 % of the cloud, and a quarter more is more than it has.
TEST_F(CoordinatorTest, WhatIsAdmittedToANearlyFullCloudRuns) {
  json profile = json::parse(slurp(path("digits.profile.json")));
  profile["blocks"][0]["time_ms"] = 30;
  write("digits.profile.json", profile.dump());
  std::string text = slurp(file_);
  write("fleet.yaml", text.replace(text.find("keep_on_source: 3"), 17, "keep_on_source: 0"));
  start_coordinator();
  EXPECT_THAT(ready_, HasSubstr("3 of 3 tasks run"));
  const json nodes = status()["nodes"];
  EXPECT_TRUE(std::any_of(nodes.begin(), nodes.end(), [](const json& node) {
    return node["name"] == "cloud" && node["reserved_cores"] > 0.8;
  })) << nodes.dump();
}

TEST_F(CoordinatorTest, TasksThatStartedWithoutTheirCloudOrGatewayRunWhenItIsBack) {
  write("fleet.yaml",
        "version: 1\ncluster: site.yaml\nmodels:\n  - {name: digits, file: lenet5.onnx, profiles: digits.profile.json}\ntasks:\n"
        "  - {name: hall, model: digits, source: gw2, rate: 2/s, deadline: 2s}\n"
        "  - {name: yard, model: digits, source: gw1, rate: 2/s, deadline: 2s}\n");
  nodes_.erase("cloud");
  nodes_.erase("gw2");
  start_coordinator();
  EXPECT_TRUE(grows("yard"));
  start_node("cloud", 0);
  EXPECT_TRUE(eventually([&] { return status()["silent_nodes"] == json::array({"gw2"}); }));
  EXPECT_TRUE(grows("yard")) << task(status(), "yard").dump();
  // The state has a cut for one of the two.
  coordinator_.reset();
  start_node("gw2", 0);
  start_coordinator();
  EXPECT_THAT(ready_, HasSubstr("2 of 2 tasks run"));
}

TEST_F(CoordinatorTest, StatusCountsEventsOfEachSinkAcrossARestart) {
  write("fleet.yaml", slurp(file_) + "answers:\n  - {file: seen.jsonl}\n  - {mqtt: \"127.0.0.1:1\"}\n");
  start_coordinator();
  json sinks;
  ASSERT_TRUE(eventually([&] {
    sinks = status()["sinks"];
    return sinks.size() == 2 && sinks[0]["delivered"] >= 20 && sinks[1]["queued"] >= 20 && sinks[1]["error"].is_string();
  })) << sinks.dump();
  EXPECT_EQ(sinks[0]["error"], nullptr);
  EXPECT_THAT(run("fleet status " + file_).out, testing::AllOf(HasSubstr("1 with an error"), HasSubstr("seen.jsonl")));
  for (int start = 0; start < 2; ++start) {
    if (start > 0) start_coordinator();
    ASSERT_EQ(run("fleet down " + file_).exit_code, 0);
    ASSERT_TRUE(coordinator_->wait(std::chrono::steady_clock::now() + std::chrono::seconds(30)));
  }
  const std::string lines = slurp(path("seen.jsonl"));
  const fleet::StoredFleet state = fleet::FleetStore::open(file_ + ".state").value()->load().value();
  std::uint64_t delivered = 0;
  for (const auto& [id, counters] : state.sinks) {
    delivered += counters.delivered;
    EXPECT_EQ(counters.lost, 0U);
  }
  EXPECT_EQ(delivered, static_cast<std::uint64_t>(std::count(lines.begin(), lines.end(), '\n')));
}

TEST_F(CoordinatorTest, CountersStayWithTheirSinkWhenSinksOfOneNameChangePlaces) {
  const std::string tasks = slurp(file_) + "answers:\n";
  const std::string good = "  - {command: 'sh -c \"cat > /dev/null\"'}\n", bad = "  - {command: 'sh -c false'}\n";
  write("fleet.yaml", tasks + good + bad);
  start_coordinator();
  ASSERT_TRUE(eventually([&] { return status()["sinks"][0]["delivered"] >= 10; }));
  coordinator_.reset();
  write("fleet.yaml", tasks + bad + good);
  start_coordinator();
  const json sinks = status()["sinks"];
  EXPECT_EQ(sinks[0]["delivered"], 0) << sinks.dump();
  EXPECT_GE(sinks[1]["delivered"], 10) << sinks.dump();
}

// The disk is full: what is refused has no effect, and whoever asks is answered.
TEST_F(CoordinatorTest, WhatCannotBeStoredIsRefused) {
  // No file may grow beyond that; SQLite is told so as it is of a full disk.
  auto process =
      Process::start({.words = {"sh", "-c", "trap '' XFSZ; ulimit -f 200; exec \"$0\" fleet up \"$1\"", binary_, file_},
                      .pipe_output = true,
                      .error_file = path("up.err")});
  ASSERT_TRUE(process) << process.error().message;
  coordinator_.emplace(std::move(*process));
  ready_ = first_line(*coordinator_);
  EXPECT_TRUE(eventually([&] { return status()["state_error"].is_string(); }));
  const Outcome submitted = run("fleet submit " + file_ + " gate --model digits --source cam1 --rate 1/s --deadline 2s");
  EXPECT_EQ(submitted.exit_code, 3);
  EXPECT_THAT(submitted.err, HasSubstr("state file"));
  const Outcome removed = run("fleet remove " + file_ + " yard");
  EXPECT_EQ(removed.exit_code, 3);
  EXPECT_EQ(state_of("gate"), "none");
  EXPECT_EQ(status()["tasks"].size(), 3u);
  EXPECT_TRUE(grows("yard"));
  EXPECT_THAT(run("fleet status " + file_).out, HasSubstr("state error"));
}

// Every option of `fleet submit`, in every form that its help and docs/guides/fleets.md name.
TEST_F(CoordinatorTest, SubmitTakesWhatTheFileTakes) {
  ASSERT_EQ(
      run("profile " + path("lenet5.onnx") + " --time 0.2s --codecs int8c+zstd --out " + path("digits.profile.json")).exit_code,
      0);
  start_coordinator();
  const auto submit = [&](const std::string& words) {
    const Outcome said = run("fleet submit " + file_ + " " + words + " --model digits --rate 6/min --deadline 2s -o json");
    EXPECT_EQ(said.exit_code, 0) << words << ": " << said.err << said.out;
    return said.exit_code == 0 ? said.json()["tasks"] : json::array();
  };
  submit("both --source gw1=0.6,gw2=0.4");
  EXPECT_EQ(task(status(), "both")["gateways"], json::array({"gw1", "gw2"}));
  submit("spaced --source 'gw1=0.5, gw2=0.5'");
  submit("coded --source gw1 --codec int8c+zstd --tolerance 0.1");
  submit("plain --source cam1 --codec raw --drop oldest --priority -5");
  submit("kept --source gw2 --keep-on-source 3 --drop newest --priority 7 --moves 2 --evictions 1");
  EXPECT_EQ(submit("many --source cam1 --drop none --count 3").size(), 3u);
  EXPECT_EQ(task(status(), "kept")["priority"], 7);
  EXPECT_EQ(status()["admitted"], 11);
  for (const std::string wrong : {"gw1=", "gw1=x", "gw1=0.5,gw2", "gw1=0.5,gw1=0.5", "=1", "gw1=0.5,,gw2=0.5"}) {
    const Outcome refused = run("fleet submit " + file_ + " bad --model digits --rate 1/s --deadline 2s --source " + wrong);
    EXPECT_EQ(refused.exit_code, 3) << wrong;
    EXPECT_THAT(refused.err, HasSubstr("gw1=0.6,gw2=0.4")) << wrong;
  }
  EXPECT_EQ(run("fleet submit " + file_ + " bad --model digits --rate 1/s --deadline 2s --source gw1=0.6,gw2=0.6").exit_code, 3);
  // They are there after a crash too, as they were asked for.
  coordinator_->signal(SIGKILL);
  ASSERT_TRUE(coordinator_->wait(std::chrono::steady_clock::now() + std::chrono::seconds(10)));
  start_coordinator();
  EXPECT_EQ(status()["admitted"], 11);
  EXPECT_EQ(task(status(), "both")["gateways"], json::array({"gw1", "gw2"}));
}

// Of a cluster whose first gateway is dead: its cloud is asked by another way, or at its own address.
TEST_F(CoordinatorTest, StatusOfANodeIsNotThatOfItsWay) {
  nodes_.at("gw1").signal(SIGKILL);
  const auto up = [&] {
    const json said = run("status " + path("site.yaml") + " -o json").json();
    std::map<std::string, bool> answers;
    for (const json& node : said["nodes"]) answers[node["name"]] = node["up"];
    return answers;
  };
  EXPECT_EQ(up(), (std::map<std::string, bool>{{"cam1", true}, {"gw1", false}, {"gw2", true}, {"cloud", true}}));
  nodes_.at("gw2").signal(SIGKILL);
  EXPECT_EQ(up()["cloud"], true);
  nodes_.at("cloud").signal(SIGKILL);
  const Outcome gone = run("status " + path("site.yaml"));
  EXPECT_EQ(gone.exit_code, 5);
  EXPECT_THAT(gone.out, HasSubstr("unknown: gw1 is down"));
}

// A cloud that starts anew has forgotten every plan, and so has a gateway that was away too shortly to be missed.
TEST_F(CoordinatorTest, WhatARestartedNodeHasLostIsInstalledAgain) {
  start_coordinator();
  for (const char* name : {"door", "hall", "yard"}) EXPECT_TRUE(grows(name)) << name;
  for (const char* node : {"cloud", "gw2"}) {
    nodes_.at(node).signal(SIGKILL);
    nodes_.at(node).wait(std::chrono::steady_clock::now() + std::chrono::seconds(10));
    start_node(node, 0);
    for (const char* name : {"door", "hall", "yard"}) {
      const auto answered = [&] {
        const json now = task(status(), name);
        return now["requests"].get<std::uint64_t>() - now["failed"].get<std::uint64_t>() - now["dropped"].get<std::uint64_t>();
      };
      const std::uint64_t before = answered();
      EXPECT_TRUE(eventually([&] { return answered() >= before + 3; })) << name << " after " << node << ": " << status().dump(1);
    }
  }
}

TEST_F(CoordinatorTest, TheNameOfARemovedTaskIsFree) {
  start_coordinator();
  ASSERT_EQ(run("fleet remove " + file_ + " yard").exit_code, 0);
  const Outcome again = run("fleet submit " + file_ + " yard --model digits --source gw1 --rate 2/s --deadline 3s -o json");
  ASSERT_EQ(again.exit_code, 0) << again.err;
  EXPECT_TRUE(grows("yard"));
  EXPECT_EQ(task(status(), "yard")["rate_hz"], 2.0);
  EXPECT_EQ(status()["tasks"].size(), 3u);
  // It is that one after a crash too, and when it goes, the file's stays removed.
  const auto crash = [&] {
    coordinator_->signal(SIGKILL);
    ASSERT_TRUE(coordinator_->wait(std::chrono::steady_clock::now() + std::chrono::seconds(10)));
    start_coordinator();
  };
  crash();
  EXPECT_EQ(task(status(), "yard")["rate_hz"], 2.0);
  EXPECT_EQ(status()["tasks"].size(), 3u);
  ASSERT_EQ(run("fleet remove " + file_ + " yard").exit_code, 0);
  crash();
  EXPECT_EQ(status()["tasks"].size(), 2u);
}

// A submitted task says its model by name. When the file calls that model otherwise, the others go on, and it waits.
TEST_F(CoordinatorTest, ATaskWhoseModelTheFileHasNoMoreWaitsForIt) {
  start_coordinator();
  ASSERT_EQ(run("fleet submit " + file_ + " gate --model digits --source cam1 --rate 5/s --deadline 2s").exit_code, 0);
  EXPECT_TRUE(grows("gate"));
  const auto restart_with = [&](const std::string& text) {
    coordinator_->signal(SIGKILL);
    ASSERT_TRUE(coordinator_->wait(std::chrono::steady_clock::now() + std::chrono::seconds(10)));
    write("fleet.yaml", text);
    start_coordinator();
  };
  const std::string text = slurp(file_);
  std::string renamed = text;
  for (std::size_t at = 0; (at = renamed.find("digits,", at)) != std::string::npos;) renamed.replace(at, 6, "numbers");
  restart_with(renamed);
  EXPECT_THAT(ready_, HasSubstr("3 of 4 tasks run"));
  const json waiting = task(status(), "gate");
  EXPECT_EQ(waiting["state"], "down");
  EXPECT_EQ(waiting["model"], "digits");
  EXPECT_GE(waiting["requests"], 3);
  EXPECT_THAT(waiting["why"].get<std::string>(), HasSubstr("'digits'"));
  EXPECT_EQ(status()["down"], 1);
  EXPECT_EQ(run("fleet status " + file_).exit_code, 0);
  EXPECT_TRUE(grows("door"));
  restart_with(text);
  EXPECT_TRUE(grows("gate"));
  restart_with(renamed);
  ASSERT_EQ(run("fleet remove " + file_ + " gate").exit_code, 0);
  EXPECT_EQ(status()["tasks"].size(), 3u);
}

TEST_F(CoordinatorTest, ADeletedStateIsWrittenAnew) {
  start_coordinator();
  ASSERT_EQ(run("fleet submit " + file_ + " gate --model digits --source cam1 --rate 5/s --deadline 2s").exit_code, 0);
  for (const char* end : {"", "-wal"}) std::filesystem::remove(file_ + ".state" + end);
  ASSERT_EQ(status()["admitted"], 4);
  const std::string log = file_ + ".state-wal";
  ASSERT_TRUE(eventually([&] { return std::filesystem::exists(log) && slurp(log).find("gate") != std::string::npos; }));
  coordinator_->signal(SIGKILL);
  ASSERT_TRUE(coordinator_->wait(std::chrono::steady_clock::now() + std::chrono::seconds(10)));
  start_coordinator();
  EXPECT_THAT(ready_, HasSubstr("4 of 4 tasks run"));
}

// Of two cameras at one gateway one dies: the other one's task goes on.
TEST_F(CoordinatorTest, AGatewayBehindADeadCameraLives) {
  start_node("cam2", 0);
  const std::string site = slurp(path("site.yaml"));
  const std::string links = "links:\n";
  const auto at = site.find(links);
  write("site.yaml", site.substr(0, at) + "  - {name: cam2, tier: device, address: " + address_["cam2"] + "}\n" + links +
                         "  - {from: cam2, to: gw1, bandwidth: 50Mbit/s, rtt: 1ms}\n" + site.substr(at + links.size()));
  write("fleet.yaml",
        "version: 1\ncluster: site.yaml\nmodels:\n"
        "  - {name: digits, file: lenet5.onnx, profiles: digits.profile.json}\n"
        "tasks:\n"
        "  - {name: one, model: digits, source: cam1, rate: 5/s, deadline: 2s}\n"
        "  - {name: two, model: digits, source: cam2, rate: 5/s, deadline: 2s}\n");
  start_coordinator();
  for (const char* name : {"one", "two"}) EXPECT_TRUE(grows(name)) << name;
  nodes_.at("cam1").signal(SIGKILL);
  // On a busy host others may be silent for a moment too.
  EXPECT_TRUE(eventually([&] { return status()["silent_nodes"] == json::array({"cam1"}) && state_of("one") == "down"; }));
  const json now = status();
  EXPECT_EQ(task(now, "two")["state"], "running");
  EXPECT_EQ(task(now, "two")["gateways"][0], "gw1");
  EXPECT_TRUE(grows("two"));
}

// A camera's program writes frames into the coordinator, and then something else.
TEST_F(CoordinatorTest, FramesComeOnStandardInput) {
  write("fleet.yaml",
        "version: 1\ncluster: site.yaml\nmodels:\n"
        "  - {name: digits, file: lenet5.onnx, profiles: digits.profile.json}\n"
        "  - {name: live, file: lenet5.onnx, profiles: digits.profile.json, frames: stdin}\n"
        "tasks:\n"
        "  - {name: door, model: live, source: cam1, rate: 20/s, deadline: 2s}\n"
        "  - {name: yard, model: digits, source: gw1, rate: 5/s, deadline: 2s}\n");
  const std::string fifo = path("frames");
  ASSERT_EQ(::mkfifo(fifo.c_str(), 0600), 0);
  Descriptor camera(::open(fifo.c_str(), O_RDWR | O_CLOEXEC));
  ASSERT_TRUE(camera);
  start_coordinator(fifo);
  EXPECT_THAT(ready_, HasSubstr("2 of 2 tasks run"));
  EXPECT_TRUE(grows("yard"));
  EXPECT_EQ(requests_of("door"), 0u) << "no frame has come";
  const TensorSpec spec{"x", DType::kFloat32, {1, 1, 32, 32}};
  const std::vector<float> pixels(32 * 32, 0.5f);
  const std::string frame = *write_npy({&spec, std::as_bytes(std::span(pixels))});
  const TensorSpec other{"x", DType::kFloat32, {1, 1, 14, 14}};
  const std::string wrong = *write_npy({&other, std::as_bytes(std::span(pixels).first(14 * 14))});
  for (const std::string& bytes : {frame, frame, wrong, frame})
    ASSERT_EQ(::write(camera.get(), bytes.data(), bytes.size()), static_cast<ssize_t>(bytes.size()));
  EXPECT_TRUE(eventually([&] { return requests_of("door") == 3; })) << status().dump(1);
  json door = task(status(), "door");
  EXPECT_EQ(door["failed"], 0);
  EXPECT_EQ(door["frames"]["read"], 4);
  EXPECT_EQ(door["frames"]["bad"], 1);
  EXPECT_EQ(door["frames"]["ended"], false);
  EXPECT_THAT(door["frames"]["why"].get<std::string>(), HasSubstr("14"));
  // What is no frame at all costs nothing but itself.
  const std::string noise = "GIF89a\x80\x90" + frame;
  ASSERT_EQ(::write(camera.get(), noise.data(), noise.size()), static_cast<ssize_t>(noise.size()));
  EXPECT_TRUE(eventually([&] { return requests_of("door") == 4; })) << status().dump(1);
  EXPECT_EQ(task(status(), "door")["frames"]["bad"], 2);
  EXPECT_EQ(state_of("door"), "running");
  camera.reset();
  EXPECT_TRUE(eventually([&] { return state_of("door") == "ended"; }));
  door = task(status(), "door");
  EXPECT_EQ(door["frames"]["ended"], true);
  EXPECT_THAT(door["why"].get<std::string>(), HasSubstr("ended after 6 frames"));
  EXPECT_EQ(status()["ended"], 1);
  EXPECT_TRUE(eventually([&] { return slurp(path("up.err")).find("no more requests are sent") != std::string::npos; }));
  EXPECT_TRUE(grows("yard"));
  EXPECT_EQ(requests_of("door"), 4u);
  // One task for one standard input.
  const Outcome second = run("fleet submit " + file_ + " gate --model live --source cam1 --rate 1/s --deadline 2s");
  EXPECT_EQ(second.exit_code, 3);
  EXPECT_THAT(second.err, HasSubstr("one task with one source"));
}

// A state of a thousand tasks in forty groups, of which nobody can run: one screen for people, everything for programs.
TEST_F(CoordinatorTest, AThousandTasksAreOneScreen) {
  std::string tasks;
  fleet::StoredFleet stored{.file_sha256 = "another", .seconds = 3600, .used = {}, .tasks = {}};
  for (int group = 0; group < 40; ++group) {
    tasks += "  - {name: group" + std::to_string(group) + ", model: digits, source: " + (group % 2 == 0 ? "cam1" : "gw2") +
             ", rate: 1/min, deadline: 2s, count: 25}\n";
    for (int n = 1; n <= 25; ++n) {
      stored.tasks.push_back({.name = "group" + std::to_string(group) + "-" + std::to_string(n), .counters = {}});
      stored.tasks.back().counters.requests = static_cast<std::uint64_t>(100 * group + n);
      stored.tasks.back().counters.late = static_cast<std::uint64_t>(group);
      for (int k = 0; k < 3; ++k) stored.tasks.back().counters.latencies.add(10.0 * n);
    }
  }
  write("fleet.yaml",
        "version: 1\ncluster: site.yaml\nmodels:\n"
        "  - {name: digits, file: lenet5.onnx, profiles: digits.profile.json}\n"
        "tasks:\n" +
            tasks);
  {
    auto store = fleet::FleetStore::open(file_ + ".state");
    ASSERT_TRUE(store) << store.error().message;
    ASSERT_TRUE((*store)->save(stored));
  }
  nodes_.clear();
  start_coordinator();
  EXPECT_THAT(ready_, HasSubstr("0 of 1000 tasks run"));
  const json now = status();
  ASSERT_EQ(now["tasks"].size(), 1000u);
  EXPECT_EQ(now["down"], 1000);
  const json one = task(now, "group7-9");
  EXPECT_EQ(one["requests"], 709);
  EXPECT_EQ(one["late"], 7);
  EXPECT_NEAR(one["latency_ms"]["median"].get<double>(), 90, 1);
  const std::string screen = run("fleet status " + file_).out;
  EXPECT_LE(std::count(screen.begin(), screen.end(), '\n'), 42) << screen;
  // The latest come first; all requests of a group together.
  EXPECT_THAT(screen, HasSubstr("group39 (25 tasks)           down"));
  EXPECT_THAT(screen, HasSubstr(std::to_string(25 * 3900 + 25 * 26 / 2)));
  EXPECT_THAT(screen, HasSubstr("and 24 more groups of 600 tasks"));
}

}  // namespace
}  // namespace tideline::e2e
