// Goal: an HTTP server gets every event in order, also when it is stopped and started in between, and one that refuses is told of
// and blocks nobody for ever. Method: a real server in Python on loopback, which writes down what it gets.
#include <csignal>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <thread>

#include <gmock/gmock.h>
#include <sys/wait.h>
#include <unistd.h>

#include "runtime/sinks/delivery_fixture.h"
#include "runtime/sinks/destination.h"
#include "runtime/sinks/post_content.h"
#include "runtime/sinks/sink.h"

namespace tideline::answers {
namespace {

using testing::HasSubstr;
using testing::Not;

// Usage: server.py FOLDER PORT. Writes its port to FOLDER/port, bodies to FOLDER/got, heads to FOLDER/heads; refuses bodies that
// are in FOLDER/refuse, with the status that stands there behind them.
constexpr std::string_view kServer = R"(
import http.server, os, sys
folder, port = sys.argv[1], int(sys.argv[2])
class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        refused = dict(line.split() for line in open(folder + "/refuse")) if os.path.exists(folder + "/refuse") else {}
        is_throttled = self.path == "/once" and not os.path.exists(folder + "/heads")
        if is_throttled: refused[body] = 429
        if self.path == "/gone": refused[body] = 404
        if body not in refused:
            with open(folder + "/got", "a") as got: got.write(body + "\n")
        with open(folder + "/heads", "a") as heads: heads.write(self.path + "\n" + str(self.headers))
        self.send_response(429 if self.path == "/later" else int(refused.get(body, 200)))
        if is_throttled: self.send_header("Retry-After", "1")
        if self.path == "/later": self.send_header("Retry-After", "120")
        if self.path == "/quota": self.send_header("RateLimit", '"day";r=9;t=800, "minute"; r=0; t=40')
        self.close_connection = self.path == "/short"
        self.send_header("Content-Length", "5" if self.close_connection else "0")
        self.end_headers()
    def log_message(self, *_): pass
server = http.server.ThreadingHTTPServer(("127.0.0.1", port), Handler)
with open(folder + "/port.part", "w") as out: out.write(str(server.server_port))
os.rename(folder + "/port.part", folder + "/port")
server.serve_forever()
)";

class PostTest : public DeliveryFixture {
 protected:
  PostTest() { std::ofstream(path("server.py")) << kServer; }
  ~PostTest() override { stop_server(); }

  void start_server() {
    std::filesystem::remove(path("port"));
    server_ = ::fork();
    if (server_ == 0) {
      ::execlp("python3", "python3", path("server.py").c_str(), folder_.path().c_str(), port_.c_str(), nullptr);
      ::_exit(127);
    }
    ASSERT_TRUE(eventually([&] { return std::filesystem::exists(path("port")); }));
    port_ = slurp("port");
  }
  void stop_server() {
    if (server_ <= 0) return;
    ::kill(server_, SIGKILL);
    ::waitpid(server_, nullptr, 0);
    server_ = -1;
  }
  AnswerSink sink(const std::string& rest) const {
    return {.kind = AnswerSink::Kind::kPost, .target = "http://127.0.0.1:" + port_ + rest};
  }
  // What the server got, a repeat once.
  std::vector<int> got() const {
    std::vector<int> numbers;
    std::istringstream lines(slurp("got"));
    for (int number = 0; lines >> number;)
      if (numbers.empty() || numbers.back() != number) numbers.push_back(number);
    return numbers;
  }
  static std::vector<int> all(int count) {
    std::vector<int> numbers(static_cast<std::size_t>(count));
    for (int i = 0; i < count; ++i) numbers[static_cast<std::size_t>(i)] = i;
    return numbers;
  }

  std::string port_ = "0";
  pid_t server_ = -1;
};

TEST_F(PostTest, NothingIsLostWhileTheServerIsAway) {
  start_server();
  {
    const auto outlet = open({sink("/{task}/{source}")});
    publish(*outlet, 0, 50);
    ASSERT_TRUE(delivers(*outlet, 10));
    stop_server();
    publish(*outlet, 50, 100);
    EXPECT_TRUE(reports(*outlet, "cannot post"));
    EXPECT_GT(status(*outlet).queued, 0U);
    start_server();
    EXPECT_TRUE(delivers(*outlet, 100));
    EXPECT_TRUE(eventually([&] { return status(*outlet).error.empty(); }));
    stop_server();
    publish(*outlet, 100, 120);
  }
  // The spool outlives the program, and belongs to its sink wherever that is listed.
  start_server();
  const auto outlet = open({sink("/other"), sink("/{task}/{source}")});
  EXPECT_TRUE(delivers(*outlet, 20, 1));
  EXPECT_EQ(got(), all(120));
  EXPECT_THAT(slurp("heads"), HasSubstr("/door/cam1"));
  EXPECT_THAT(slurp("heads"), Not(HasSubstr("/other")));
  EXPECT_THAT(slurp("heads"), HasSubstr("Content-Type: application/json"));
}

TEST_F(PostTest, TheEndOfARunWaitsForADelayThatTheServerAsksFor) {
  start_server();
  publish(*open({sink("/once")}), 0, 5);
  EXPECT_EQ(got(), all(5));
}

TEST_F(PostTest, RepliesAreClassified) {
  start_server();
  std::ofstream(path("refuse")) << "204 204\n308 308\n400 400\n401 401\n404 404\n413 413\n429 429\n500 500\n503 503\n";
  const auto post = [&](const std::string& resource, const std::string& body) {
    const Event event{.line = body};
    SinkHealth health("hook", "post");
    return (*open_post_sink(sink(resource), health))->send(std::vector{&event}, CancelToken()).at(0);
  };
  using enum Reply::Kind;
  for (const auto& [code, kind] : std::map<std::string, Reply::Kind>{{"204", kAccepted},
                                                                     {"308", kSuspect},
                                                                     {"400", kRejected},
                                                                     {"401", kSuspect},
                                                                     {"404", kSuspect},
                                                                     {"413", kRejected},
                                                                     {"429", kRetry},
                                                                     {"500", kSuspect},
                                                                     {"503", kRetry}})
    EXPECT_EQ(post("/", code).kind, kind) << code;
  EXPECT_EQ(post("/short", "taken").kind, kAccepted);
  EXPECT_EQ(post("/later", "429").retry_after, std::chrono::seconds(120));
  EXPECT_EQ(post("/quota", "429").retry_after, std::chrono::seconds(40));
  EXPECT_EQ(post("/quota", "503").retry_after, std::chrono::seconds(0));
}

TEST_F(PostTest, ANotificationWaitsNoLongerThanTheBackOff) {
  start_server();
  AnswerSink phone = sink("/later");
  phone.format = AnswerSink::Format::kNtfy;
  SinkHealth health("phone", "post");
  const Event event{.task = "door"};
  EXPECT_EQ(open_post_sink(phone, health).value()->send(std::vector{&event}, CancelToken::none()).at(0).retry_after,
            std::chrono::seconds(10));
}

TEST_F(PostTest, OnlyAChatGivesUpOnADeletedWebhook) {
  start_server();
  SinkHealth health("phone", "post");
  const Event event{.task = "door"};
  for (const AnswerSink::Format format : {AnswerSink::Format::kChat, AnswerSink::Format::kNtfy}) {
    AnswerSink phone = sink("/gone");
    phone.format = format;
    EXPECT_EQ(open_post_sink(phone, health).value()->send(std::vector{&event}, CancelToken::none()).at(0).kind,
              format == AnswerSink::Format::kChat ? Reply::Kind::kRejected : Reply::Kind::kSuspect);
  }
}

TEST_F(PostTest, OldNotificationsRingOnceForEachSubject) {
  start_server();
  const auto event = [](const char* task, const std::string& year, const std::string& rest) {
    return Event{.task = task, .line = R"({"time":")" + year + R"(-01-01T00:00:00Z",)" + rest + "}"};
  };
  const std::string person = R"("answer":{"boxes":[{"label":"person"}]})";
  const Event late = event("door", "2020", person), fresh = event("door", "2999", person), yard = event("yard", "2020", person),
              car = event("door", "2020", R"("answer":{"boxes":[{"label":"car"}]})"),
              start = event("pump", "2020", R"("alarms":[{"type":"start","field":"flow"}])"),
              heat = event("pump", "2020", R"("alarms":[{"type":"start","field":"heat"}])"),
              end = event("pump", "2020", R"("alarms":[{"type":"end","field":"flow"}])");
  const std::vector queue{&late, &late, &car, &yard, &end, &start, &late, &heat, &fresh, &fresh};
  AnswerSink phone = sink("/once");
  phone.format = AnswerSink::Format::kNtfy;
  SinkHealth health("phone", "post");
  const auto opened = open_post_sink(phone, health).value();
  ASSERT_TRUE(opened->send(queue, CancelToken::none()).at(0).needs_retry()) << "one that was refused has not rung";
  std::string rings;
  for (const Event* each : queue) {
    const std::size_t before = slurp("heads").size();
    ASSERT_EQ(opened->send(std::vector{each}, CancelToken::none()).at(0).kind, Reply::Kind::kAccepted);
    rings += slurp("heads").find("X-Priority: low", before) == std::string::npos ? '+' : '-';
  }
  EXPECT_EQ(rings, "+-++-+--++");
  constexpr std::int64_t kFiveMinutesLaterMs = 1'577'837'100'000;
  Event punctual = start;
  EXPECT_NE(subject_if_old(punctual, kFiveMinutesLaterMs), "");
  punctual.usual_pause = std::chrono::minutes(3);
  EXPECT_EQ(subject_if_old(punctual, kFiveMinutesLaterMs), "");
}

TEST_F(PostTest, WebhooksOfOneHostAreNamedByWhatTheyGet) {
  port_ = "81";
  AnswerSink people = sink("/hidden");
  people.format = AnswerSink::Format::kNtfy;
  people.filter.classes = {"person"};
  const std::string host = sink("").target;
  EXPECT_THAT(distinct_sink_names({sink("/a"), people, sink("/b"), sink("/a")}, path("store")),
              testing::ElementsAre(host, host + " (ntfy, person)", host + " #2", host));
}

TEST_F(PostTest, CredentialsGoToTheServerAlone) {
  start_server();
  std::ofstream(path("password")) << "hidden1\n";
  std::ofstream(path("token")) << " hidden2 \r\n";
  AnswerSink by_name = sink("/hidden3?key=hidden4");
  by_name.user = "me";
  by_name.password_file = path("password");
  AnswerSink by_token = sink("/");
  by_token.token_file = path("token");
  // The server doubles as the proxy: a request through it would have a whole URL as its path.
  ASSERT_EQ(::setenv("http_proxy", sink("").target.c_str(), 1), 0);
  ::unsetenv("no_proxy");
  ::unsetenv("NO_PROXY");
  auto outlet = open({by_name, by_token});
  for (const std::size_t index : {0U, 1U}) {
    publish(*outlet, 7, 8, index);
    EXPECT_TRUE(delivers(*outlet, 1, index));
  }
  EXPECT_THAT(slurp("heads"), HasSubstr("Authorization: Basic bWU6aGlkZGVuMQ=="));
  EXPECT_THAT(slurp("heads"), HasSubstr("Authorization: Bearer hidden2"));
  EXPECT_THAT(slurp("heads"), Not(HasSubstr("http://")));
  stop_server();
  publish(*outlet, 8, 9);
  EXPECT_TRUE(reports(*outlet, "cannot post"));
  EXPECT_THAT(status(*outlet).error + status(*outlet).name, Not(HasSubstr("hidden")));
  outlet.reset();
  ::unsetenv("http_proxy");
  ASSERT_EQ(files_named("store").size(), 1U) << "one event is queued";
  EXPECT_THAT(slurp(files_named("store")[0]), Not(HasSubstr("hidden")));
}

}  // namespace
}  // namespace tideline::answers
