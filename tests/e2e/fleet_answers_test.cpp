// Goal: a site tells people what it sees: every answer of a fleet arrives in a file and at an MQTT broker, also when the broker
// is stopped and started in between. Method: the real program, a real mosquitto on loopback with a subscriber that keeps its
// session.
#include <set>

#include <gmock/gmock.h>

#include "command_line.h"

namespace tideline::e2e {
namespace {

using testing::HasSubstr;

class FleetAnswers : public CommandLine {
 protected:
  void SetUp() override {
    CommandLine::SetUp();
    ASSERT_NO_FATAL_FAILURE(make_digits("1s"));
    write("site.yaml",
          "version: 2\nnodes:\n"
          "  - {name: gw1, tier: edge, address: 127.0.0.1:7502}\n"
          "  - {name: cloud, tier: cloud, address: 127.0.0.1:7504}\n"
          "links:\n  - {from: gw1, to: cloud, bandwidth: 20Mbit/s, rtt: 2ms, metered: false}\nsource: gw1\n");
    port_ = free_port();
    std::filesystem::create_directory(path("broker"));
    std::filesystem::permissions(path("broker"), std::filesystem::perms::all);
    write("broker.conf", "listener " + std::to_string(port_) +
                             " 127.0.0.1\nallow_anonymous true\npersistence true\npersistence_location " + path("broker") +
                             "/\nuser root\n");
  }
  void TearDown() override {
    for (const pid_t child : {subscriber_, broker_}) end(child);
    for (const pid_t child : others_) end(child);
    CommandLine::TearDown();
  }

  static pid_t spawn(const std::string& command) {
    const pid_t child = ::fork();
    if (child != 0) return child;
    ::execl("/bin/sh", "sh", "-c", ("exec " + command).c_str(), nullptr);
    ::_exit(127);
  }
  static void end(pid_t child) {
    if (child <= 0) return;
    ::kill(child, SIGTERM);
    ::waitpid(child, nullptr, 0);
  }
  void start_broker() {
    broker_ = spawn("mosquitto -c " + path("broker.conf") + " >>" + path("broker.log") + " 2>&1");
    EXPECT_TRUE(eventually([&] {
      return std::system(("mosquitto_pub -h 127.0.0.1 -p " + std::to_string(port_) + " -t up -m 1 2>/dev/null").c_str()) == 0;
    })) << slurp(path("broker.log"));
  }
  std::set<std::string> ids_in(const std::string& file) const {
    std::set<std::string> ids;
    std::istringstream lines(slurp(path(file)));
    for (std::string line; std::getline(lines, line);) ids.insert(nlohmann::json::parse(line).at("id"));
    return ids;
  }

  int port_ = 0;
  pid_t broker_ = -1;
  pid_t subscriber_ = -1;
  std::vector<pid_t> others_;
};

TEST_F(FleetAnswers, ArriveInAFileAndAtABrokerThatIsStartedAnew) {
  start_broker();
  const std::string at = " -h 127.0.0.1 -p " + std::to_string(port_);
  subscriber_ = spawn("mosquitto_sub" + at + " -q 1 -c -i reader -t 'home/door' >" + path("heard.jsonl") + " 2>/dev/null");
  const std::string fleet =
      write("fleet.yaml",
            "version: 1\ncluster: site.yaml\nmodels:\n  - {name: digits, file: lenet5.onnx, profiles: digits.profile.json}\n"
            "answers:\n  - {file: seen.jsonl}\n  - {mqtt: \"127.0.0.1:" +
                std::to_string(port_) +
                "\", topic: \"home/{task}\"}\n"
                "tasks:\n  - {name: door, model: digits, source: gw1, rate: 20/s, deadline: 2s}\n");
  const pid_t running = start({"local", "fleet", fleet, "--duration", "8s", "--links", "none"});
  ASSERT_TRUE(eventually([&] { return std::filesystem::exists(path("seen.jsonl")) && ids_in("seen.jsonl").size() > 20; }));
  end(broker_);
  std::this_thread::sleep_for(std::chrono::seconds(1));
  start_broker();
  const Outcome outcome = wait_for(running);
  EXPECT_EQ(outcome.exit_code, 0) << outcome.err;
  const std::set<std::string> seen = ids_in("seen.jsonl");
  EXPECT_GT(seen.size(), 60U);
  // What still waited when the run ended goes out with the next one.
  EXPECT_EQ(run("local fleet " + fleet + " --duration 2s --links none").exit_code, 0);
  const auto is_heard = [&] {
    const std::set<std::string> heard = ids_in("heard.jsonl");
    return std::includes(heard.begin(), heard.end(), seen.begin(), seen.end());
  };
  EXPECT_TRUE(eventually(is_heard)) << ids_in("heard.jsonl").size() << " of " << seen.size();

  std::istringstream lines(slurp(path("seen.jsonl")));
  std::string line;
  std::getline(lines, line);
  const auto event = nlohmann::json::parse(line);
  EXPECT_EQ(event["task"], "door");
  EXPECT_EQ(event["source"], "gw1");
  EXPECT_TRUE(event["time"].get<std::string>().ends_with("Z"));
  EXPECT_EQ(event["answer"]["outputs"][0]["values"].size(), 10U);
}

// The site's result_to: the cloud has each answer in its folder, and who is told here reads it from there.
TEST_F(FleetAnswers, AreKeptAtTheNodeThatWantsThem) {
  std::string site = "version: 2\nnodes:\n";
  for (const auto& [name, tier] : std::map<std::string, std::string>{{"cloud", "cloud"}, {"gw1", "edge"}}) {
    const std::string address = "127.0.0.1:" + std::to_string(free_port());
    site += "  - {name: " + name + ", tier: " + tier + ", address: \"" + address + "\"}\n";
    others_.push_back(spawn("'" + binary_ + "' node --name " + name + " --listen " + address + " --store " +
                            path("store-" + name) + " --answers " + path("kept-" + name) + " >" + path(name + ".log") + " 2>&1"));
    const std::string said = path(name + ".log");
    EXPECT_TRUE(eventually([&] { return slurp(said).find(address) != std::string::npos; }));
  }
  write("site.yaml",
        site +
            "links:\n  - {from: gw1, to: cloud, bandwidth: 20Mbit/s, rtt: 2ms, metered: false}\nsource: gw1\nresult_to: cloud\n");
  const std::string models = "models:\n  - {name: digits, file: lenet5.onnx, profiles: digits.profile.json}\n";
  const std::string tasks = "tasks:\n  - {name: door, model: digits, source: gw1, rate: 10/s, deadline: 2s}\n";
  const std::string fleet =
      write("fleet.yaml", "version: 1\ncluster: site.yaml\nanswers: [{file: seen.jsonl}]\n" + models + tasks);
  others_.push_back(spawn("'" + binary_ + "' fleet up " + fleet + " >" + path("up.log") + " 2>&1"));
  const auto kept = [&] {
    std::size_t count = 0;
    for (const auto& folder : std::filesystem::directory_iterator(path("kept-cloud")))
      count += std::filesystem::exists(folder.path() / "event.json") ? 1 : 0;
    return count;
  };
  EXPECT_TRUE(eventually([&] { return ids_in("seen.jsonl").size() > 5 && kept() > 5; })) << slurp(path("up.log"));
  const std::string line = slurp(path("seen.jsonl")).substr(0, slurp(path("seen.jsonl")).find('\n'));
  EXPECT_EQ(nlohmann::json::parse(line)["answer"]["outputs"][0]["values"].size(), 10U);
  EXPECT_TRUE(std::filesystem::is_empty(path("kept-gw1")));
}

TEST_F(FleetAnswers, AnUnknownPlaceIsNamedWithItsLine) {
  const std::string fleet =
      write("fleet.yaml",
            "version: 1\ncluster: site.yaml\nanswers:\n  - {mqqt: x}\nmodels:\n  - {name: digits, file: lenet5.onnx}\n"
            "tasks:\n  - {name: door, model: digits, source: gw1, rate: 20/s, deadline: 2s}\n");
  const Outcome outcome = run("fleet plan " + fleet);
  EXPECT_EQ(outcome.exit_code, 3);
  EXPECT_THAT(outcome.err, HasSubstr("fleet.yaml:4"));
  EXPECT_THAT(outcome.err, HasSubstr("one of file, command, mqtt"));
}

}  // namespace
}  // namespace tideline::e2e
