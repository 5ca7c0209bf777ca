// Goal: events and retained messages reach a broker through restarts, refusals and limits, and Home Assistant finds the tasks.
// Method: a real mosquitto on loopback that keeps nothing on disk.
#include <arpa/inet.h>
#include <dlfcn.h>
#include <netdb.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <csignal>
#include <cstdio>
#include <fstream>
#include <random>
#include <thread>

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <nlohmann/json.hpp>

#include "core/image/encode.h"
#include "core/platform/wall_time.h"
#include "runtime/sinks/delivery_fixture.h"
#include "runtime/sinks/event_fixture.h"
#include "runtime/sinks/site_id.h"
#include "runtime/sinks/task_states.h"

namespace tideline::answers {
namespace {

using std::chrono::milliseconds;

// A loopback address for this process alone: on 127.0.0.1 another test could take the port while the broker is not running.
std::string own_loopback_address() {
  const pid_t id = ::getpid();
  return fmt::format("127.{}.{}.{}", 128 + (id >> 16), (id >> 8) & 255, id & 255);
}

// How many further lookups of "broker.test" fail.
std::atomic<int>& failing_lookups() {
  static std::atomic<int> count = 0;
  return count;
}

int unused_port(const std::string& host) {
  const int socket = ::socket(AF_INET, SOCK_STREAM, 0);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = ::inet_addr(host.c_str());
  socklen_t size = sizeof(address);
  const bool is_bound = ::bind(socket, reinterpret_cast<const sockaddr*>(&address), size) == 0 &&
                        ::getsockname(socket, reinterpret_cast<sockaddr*>(&address), &size) == 0;
  ::close(socket);
  return is_bound ? ntohs(address.sin_port) : 0;
}

// With the version of MQTT.
class MqttTest : public DeliveryFixture, public testing::WithParamInterface<bool> {
 protected:
  ~MqttTest() override {
    stop_broker();
    if (HasFailure()) ADD_FAILURE() << "the broker's log:\n" << slurp("broker.log");
  }

  void start_broker(const std::string& settings = "") {
    stop_broker();
    std::ofstream(path("broker.conf")) << "user root\nallow_anonymous true\nlistener " << port_ << " " << host_ << "\n"
                                       << settings << "\n";
    broker_ = ::fork();
    if (broker_ == 0) {
      if (std::freopen((folder_.path() + "/broker.log").c_str(), "a", stderr) == nullptr) ::_exit(126);
      ::execlp("mosquitto", "mosquitto", "-c", (folder_.path() + "/broker.conf").c_str(), nullptr);
      ::_exit(127);
    }
  }
  void stop_broker() {
    if (broker_ <= 0) return;
    ::kill(broker_, SIGKILL);
    ::waitpid(broker_, nullptr, 0);
    broker_ = -1;
  }
  // What stands there; empty when nothing does.
  std::string retained(const std::string& topic) const {
    const std::string command = "mosquitto_sub -u test -h " + host_ + " -p " + std::to_string(port_) + " -t '" + topic +
                                "' -C 1 -W 1 --retained-only -N 2>/dev/null";
    std::FILE* const pipe = ::popen(command.c_str(), "re");
    std::string message;
    for (int each = std::fgetc(pipe); each != EOF; each = std::fgetc(pipe)) message += static_cast<char>(each);
    ::pclose(pipe);
    return message;
  }
  // Until half a minute has passed.
  bool stands(const std::string& topic, const std::string& message) const {
    for (const auto until = std::chrono::steady_clock::now() + std::chrono::seconds(30); std::chrono::steady_clock::now() < until;
         std::this_thread::sleep_for(milliseconds(50)))
      if (retained(topic) == message) return true;
    return false;
  }
  AnswerSink sink() const {
    return {.kind = AnswerSink::Kind::kMqtt,
            .target = host_ + ":" + std::to_string(port_),
            .topic = "home/{task}",
            .picture = true,
            .home_assistant = true,
            .mqtt_version = GetParam() ? "" : "3.1.1"};
  }

  AnswerSink plain_sink() const {
    AnswerSink plain = sink();
    plain.picture = plain.home_assistant = false;
    return plain;
  }

  const OutletOptions site_{.is_site = true, .routes = {{.task = "door", .source = "cam1", .period_ms = 200}}};
  const std::string host_ = own_loopback_address();
  const int port_ = unused_port(host_);
  pid_t broker_ = -1;
};

TEST_P(MqttTest, HomeAssistantFindsTasksAndKeepsThemWhenTheBrokerIsStartedAnew) {
  start_broker();
  auto outlet = Outlet::open({sink()}, path("store"), site_);
  ASSERT_TRUE(outlet) << outlet.error().message;
  EXPECT_TRUE(stands("home/door/status", "offline"));
  const std::vector<std::uint8_t> pixels(std::size_t{3} * 320 * 240, 128);
  const auto jpeg = encode_jpeg({320, 240, 3, pixels.data()}, 90);
  (*outlet)->publish(0, with_result({.task = "door", .source = "cam1", .taken_ms = 1'000}, one_frame({box_named("past", 0.9)})));
  ASSERT_TRUE(delivers(**outlet, 1));
  EXPECT_EQ(retained("home/door/state"), "") << "an old event is no state";
  (*outlet)->publish(
      0, with_result({.task = "door",
                      .source = "cam1",
                      .taken_ms = wall_ms(),
                      .picture = std::make_shared<const std::string>(reinterpret_cast<const char*>(jpeg->data()), jpeg->size())},
                     one_frame({box_named("T\xc3\xbcr \"A\"", 0.9)})));
  const std::string state = R"({"count":1,"seen":"T)"
                            "\xc3\xbc"
                            R"(r \"A\"","classes":{"T)"
                            "\xc3\xbc"
                            R"(r \"A\"":1}})";
  for (int round = 0; round < 2; ++round) {
    EXPECT_TRUE(stands("home/door/state", state)) << retained("home/door/state");
    EXPECT_TRUE(stands("home/door/status", "online"));
    EXPECT_TRUE(stands("home/status", "online"));
    EXPECT_EQ(retained("home/door/picture").substr(0, 2), "\xff\xd8");
    const auto found = nlohmann::json::parse(retained("homeassistant/sensor/tideline_home_door/count/config"), nullptr, false);
    ASSERT_TRUE(found.is_object());
    EXPECT_EQ(found["state_topic"], "home/door/state");
    EXPECT_EQ(found["availability"][0]["topic"], "home/status");
    EXPECT_EQ(found["availability"][1]["topic"], "home/door/status");
    EXPECT_EQ(found["device"]["identifiers"][0], "tideline_home_door");
    const auto image = nlohmann::json::parse(retained("homeassistant/image/tideline_home_door/picture/config"), nullptr, false);
    EXPECT_EQ(image["image_topic"], "home/door/picture");
    EXPECT_EQ(retained("home/door"), "") << "events are no states";
    if (round > 0) break;
    stop_broker();
    start_broker();
  }
  outlet->reset();
  EXPECT_TRUE(stands("home/status", "offline"));
  EXPECT_TRUE(stands("home/door/status", "offline"));
}

TEST_P(MqttTest, ReconnectsAfterRefusalsAndTlsErrors) {
  const std::string make_certificates =
      "cd '" + folder_.path() +
      "' && for name in right wrong; do openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=$name "
      "-addext subjectAltName=IP:" +
      host_ + " -keyout $name.key -out $name.pem 2>/dev/null || exit; done";
  ASSERT_EQ(std::system(make_certificates.c_str()), 0);
  const auto tls = [&](const std::string& name) {
    return "certfile " + path(name + ".pem") + "\nkeyfile " + path(name + ".key");
  };
  AnswerSink secure = plain_sink();
  secure.ca_file = path("right.pem");
  start_broker(tls("wrong"));
  const auto outlet = open({secure}, site_);
  publish(*outlet, 0, 1);
  EXPECT_TRUE(reports(*outlet, "certificate verify failed")) << status(*outlet).error;
  start_broker(tls("right"));
  EXPECT_TRUE(delivers(*outlet, 1)) << status(*outlet).error;
  start_broker(tls("right") + "\nallow_anonymous false");
  publish(*outlet, 1, 1'000);
  EXPECT_TRUE(reports(*outlet, "refused the connection")) << status(*outlet).error;
  start_broker(tls("right"));
  EXPECT_TRUE(delivers(*outlet, 1'000)) << status(*outlet).error;
}

TEST_P(MqttTest, TlsTriesEachAddressAndVerifiesTheName) {
  const std::string make_certificates =
      "cd '" + folder_.path() +
      "' && for pair in right/DNS:broker.test foreign/DNS:broker.test misnamed/DNS:other.test,IP:" + host_ +
      "; do name=${pair%/*}; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=$name -addext "
      "subjectAltName=${pair#*/} -keyout $name.key -out $name.pem 2>/dev/null || exit; done; cat right.pem misnamed.pem > ca.pem";
  ASSERT_EQ(std::system(make_certificates.c_str()), 0);
  AnswerSink secure = plain_sink();
  secure.target = fmt::format("broker.test:{}", port_);
  secure.ca_file = path("ca.pem");
  for (const std::string name : {"foreign", "misnamed", "right"}) {
    start_broker("certfile " + path(name + ".pem") + "\nkeyfile " + path(name + ".key"));
    const auto outlet = open({secure}, site_);
    publish(*outlet, 0, 1);
    EXPECT_TRUE(name == "right" ? delivers(*outlet, 3) : reports(*outlet, "certificate verify failed"))
        << name << ": " << status(*outlet).error;
  }
}

TEST_P(MqttTest, AdaptsToABrokerWithFewFeatures) {
  start_broker("allow_zero_length_clientid false\nretain_available false\nmax_qos 0");
  const auto outlet = open({plain_sink()}, site_);
  publish(*outlet, 0, 3);
  EXPECT_TRUE(delivers(*outlet, 3)) << status(*outlet).error;
  EXPECT_THAT(outlet->take_news(), testing::Contains(testing::HasSubstr("only QoS 0")));
}

TEST_P(MqttTest, APacketLimitCostsOnlyTheEventsAboveIt) {
  start_broker("max_packet_size 20000");
  const auto outlet = open({sink()}, site_);
  publish(*outlet, 0, 1);
  ASSERT_TRUE(delivers(*outlet, 1));
  for (int i = 0; i < 5; ++i) outlet->publish(0, {.task = "door", .source = "cam1", .line = std::string(30'000, 'x')});
  std::vector<std::uint8_t> noise(std::size_t{3} * 240 * 180);
  std::generate(noise.begin(), noise.end(),
                [random = std::minstd_rand(1)]() mutable { return static_cast<std::uint8_t>(random()); });
  const auto jpeg = encode_jpeg({240, 180, 3, noise.data()}, 90);
  ASSERT_GT(jpeg->size(), 30'000U);
  outlet->publish(0, {.task = "door",
                      .source = "cam1",
                      .taken_ms = wall_ms(),
                      .line = "{}",
                      .picture = std::make_shared<const std::string>(reinterpret_cast<const char*>(jpeg->data()), jpeg->size())});
  EXPECT_TRUE(delivers(*outlet, 2)) << status(*outlet).error;
  EXPECT_EQ(status(*outlet).lost, 5U);
  EXPECT_TRUE(eventually([&] { return retained("home/door/picture").starts_with("\xff\xd8"); }));
}

// A broker of MQTT 3.1.1 acknowledges what it denies.
class Mqtt5Test : public MqttTest {};
INSTANTIATE_TEST_SUITE_P(Version, Mqtt5Test, testing::Values(true), [](const auto&) { return "Mqtt5"; });

TEST_P(Mqtt5Test, ADeniedEventIsKept) {
  std::ofstream(path("acl")) << "topic readwrite home/status\n";
  start_broker("acl_file " + path("acl"));
  const auto outlet = open({plain_sink()}, site_);
  publish(*outlet, 0, 3);
  EXPECT_TRUE(reports(*outlet, "Not authorized")) << status(*outlet).error;
  EXPECT_EQ(status(*outlet).delivered, 0U);
  start_broker();
  EXPECT_TRUE(delivers(*outlet, 3));
}

TEST_P(Mqtt5Test, ADeniedTaskIsKeptWhileTheOthersAreDelivered) {
  std::ofstream(path("acl")) << "topic readwrite home/status\ntopic readwrite home/door\n";
  start_broker("acl_file " + path("acl"));
  const auto outlet = open({plain_sink()}, site_);
  for (int i = 0; i < 20; ++i) publish(*outlet, i, i + 1, 0, i % 2 == 0 ? "yard" : "door");
  ASSERT_TRUE(delivers(*outlet, 10));
  EXPECT_TRUE(reports(*outlet, "home/yard")) << status(*outlet).error;
  start_broker();
  EXPECT_TRUE(delivers(*outlet, 20));
  EXPECT_EQ(status(*outlet).lost, 0U);
}

TEST_P(MqttTest, ASiteDeliversToABrokerThatKeepsOneConnectionOfALogin) {
  start_broker("use_username_as_clientid true");
  std::ofstream(path(kSiteIdFile)) << "barn";
  AnswerSink login = sink();
  login.user = "site";
  OutletOptions options = site_;
  options.folder = folder_.path();
  auto outlet = open({login}, options);
  publish(*outlet, 0, 3);
  ASSERT_TRUE(
      eventually([&] { return testing::Value(outlet->take_news(), testing::Contains(testing::HasSubstr("one connection"))); }));
  EXPECT_TRUE(eventually([&] { return status(*outlet).queued == 0; }));
  EXPECT_EQ(status(*outlet).lost, 0U);
  const std::array statuses{"home/status", "home/sites/barn/status"};
  for (const char* topic : statuses) EXPECT_TRUE(stands(topic, "online")) << topic;
  EXPECT_TRUE(stands("home/sites/barn/door/status", "offline"));
  outlet.reset();
  for (const char* topic : statuses) EXPECT_TRUE(stands(topic, "offline")) << topic;
}

TEST_P(MqttTest, OtherProgramsDoNotLeaveASiteOffline) {
  start_broker();
  {
    const auto run = open({plain_sink()});
    publish(*run, 0, 1);
    ASSERT_TRUE(delivers(*run, 1));
    EXPECT_TRUE(stands("home/status", "online"));
  }
  EXPECT_EQ(retained("home/status"), "offline");
  const auto site = open({plain_sink()}, site_);
  ASSERT_TRUE(stands("home/status", "online"));
  {
    const auto run = Outlet::open({plain_sink()}, path("run"));
    publish(**run, 0, 1);
    ASSERT_TRUE(delivers(**run, 1));
  }
  EXPECT_EQ(retained("home/status"), "online");
  {
    const auto other = Outlet::open({plain_sink()}, path("other"), site_);
    publish(**other, 0, 1);
    ASSERT_TRUE(delivers(**other, 1));
  }
  EXPECT_TRUE(stands("home/status", "online"));
  const auto clash = Outlet::open({plain_sink()}, path("other"), {.is_site = true, .routes = {{.task = "status"}}});
  ASSERT_FALSE(clash);
  EXPECT_THAT(clash.error().message, testing::HasSubstr("rename the task"));
}

TEST_P(MqttTest, ARunKeepsItsStatusWhenTheBrokerAppearsBetweenTwoAttempts) {
  start_broker();
  {
    const auto site = open({plain_sink()}, site_);
    ASSERT_TRUE(stands("home/status", "online"));
  }
  ASSERT_TRUE(stands("home/status", "offline"));
  AnswerSink named = plain_sink();
  named.target = fmt::format("broker.test:{}", port_);
  failing_lookups() = 2;  // those of one attempt: ours and libmosquitto's
  const auto run = open({named});
  publish(*run, 0, 1);
  ASSERT_TRUE(delivers(*run, 1));
  EXPECT_TRUE(stands("home/status", "online"));
}

TEST_P(MqttTest, ARunDoesWithoutAWillThatTheBrokerRefuses) {
  start_broker("message_size_limit 3\nlog_type all");
  const auto run = open({plain_sink()});
  publish(*run, 0, 1);
  EXPECT_TRUE(delivers(*run, 1)) << status(*run).error;
  EXPECT_THAT(slurp("broker.log"), testing::HasSubstr("too large Will"));
}

TEST_P(MqttTest, ASiteDoesWithoutARefusedWillAndSaysSo) {
  start_broker("message_size_limit 3");
  const auto site = open({plain_sink()}, {.is_site = true});
  publish(*site, 0, 1);
  EXPECT_TRUE(delivers(*site, 1)) << status(*site).error;
  EXPECT_THAT(status(*site).last_error, testing::HasSubstr("refuses the will"));
}

TEST(DiscoveryIds, AreDistinctAndKeptWhereTheyAre) {
  DiscoveryIds ids({"home/yard.1", "home/yard_1", "home/door.2"});
  EXPECT_EQ(ids.id_of("home/yard_1"), "tideline_home_yard_1");
  EXPECT_EQ(ids.id_of("home/door.2"), "tideline_home_door_2");
  EXPECT_NE(ids.id_of("home/yard.1"), ids.id_of("home/yard_1"));
  EXPECT_EQ(ids.id_of("home/yard.1"), DiscoveryIds({"home/yard_1", "home/yard.1"}).id_of("home/yard.1"));
}

INSTANTIATE_TEST_SUITE_P(Version, MqttTest, testing::Values(false, true),
                         [](const auto& version) { return version.param ? "Mqtt5" : "Mqtt311"; });

// A camera is away when none of its answers has come for long, and a task with another camera is not.
TEST(TaskStates, ZonesAreEmptyBeforeTheFirstResult) {
  TaskStates states({.kind = AnswerSink::Kind::kMqtt, .topic = "home/{task}"}, "home/status");
  states.set_routes({{.task = "door", .source = "gateway", .has_zones = true}}, {});
  EXPECT_EQ(states.take_new()["home/door/zones"], "{}");
}

TEST(TaskStates, ATaskIsOnlineWhileOneOfItsCamerasIs) {
  TaskStates states({.kind = AnswerSink::Kind::kMqtt, .topic = "home/{task}"}, "home/status");
  const TaskStates::Time start{};
  const auto see = [&](const std::string& source, const std::vector<Detection>& boxes, TaskStates::Time now) {
    states.see(with_result({.task = "yard", .source = source}, one_frame(boxes)), now);
  };
  see("cam1", {box_named("car", 1)}, start);
  see("cam2", {box_named("car", 1), box_named("dog", 1)}, start);
  EXPECT_EQ(states.take_new()["home/yard/state"], R"({"count":3,"seen":"2 car, dog","classes":{"car":2,"dog":1}})");
  see("cam2", {box_named("car", 1), box_named("dog", 1)}, start + std::chrono::seconds(25));
  states.look(start + std::chrono::seconds(50));
  EXPECT_TRUE(states.take_new().empty());
  states.look(start + std::chrono::seconds(60));
  EXPECT_EQ(states.take_new(), (std::map<std::string, std::string>{{"home/yard/status", "offline"}}));
}

}  // namespace
}  // namespace tideline::answers

// Replaces the C library's: "broker.test" has two addresses, and the tests' broker listens on the second.
extern "C" int getaddrinfo(const char* name, const char* service, const addrinfo* wanted, addrinfo** found) {
  static const auto resolve = reinterpret_cast<decltype(&getaddrinfo)>(::dlsym(RTLD_NEXT, "getaddrinfo"));
  if (name == nullptr || std::string_view(name) != "broker.test") return resolve(name, service, wanted, found);
  if (std::atomic<int>& failing = tideline::answers::failing_lookups(); failing > 0) {
    --failing;
    return EAI_AGAIN;
  }
  const std::string second = tideline::answers::own_loopback_address();
  // No process id leads to this range.
  const std::string first = "127.127" + second.substr(second.find('.', 4));
  if (const int failure = resolve(first.c_str(), service, wanted, found); failure != 0) return failure;
  return resolve(second.c_str(), service, wanted, &(*found)->ai_next);
}
