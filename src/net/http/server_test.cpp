// Goal: the server answers well-behaved callers, also many and over kept connections, and bounds what the others cost. Method:
// bytes over sockets on loopback.
#include "net/http/server.h"

#include <arpa/inet.h>
#include <poll.h>
#include <sys/socket.h>

#include <atomic>
#include <latch>
#include <thread>

#include <gmock/gmock.h>

#include "core/base/guard.h"
#include "core/platform/descriptor.h"
#include "net/http/deepstack.h"

namespace tideline::http {
namespace {

using testing::AllOf;
using testing::HasSubstr;
using testing::StartsWith;

constexpr int kPatienceMs = 20'000;

// A caller that sends what it is told to.
class Caller {
 public:
  explicit Caller(const Server& server) : socket_(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(server.address().port);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    EXPECT_EQ(::connect(socket_.get(), reinterpret_cast<const sockaddr*>(&address), sizeof(address)), 0);
  }
  void send(std::string_view bytes) const {
    while (!bytes.empty()) {
      const ssize_t sent = ::send(socket_.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
      if (sent <= 0) return;
      bytes.remove_prefix(static_cast<std::size_t>(sent));
    }
  }
  void finish_sending() const { ::shutdown(socket_.get(), SHUT_WR); }
  bool has_reply(int wait_ms) const {
    pollfd wait{socket_.get(), POLLIN, 0};
    return ::poll(&wait, 1, wait_ms) == 1;
  }
  // What comes until it ends with `end`, or the server closes.
  std::string hear(std::string_view end = {}) const {
    std::string heard;
    pollfd wait{socket_.get(), POLLIN, 0};
    while ((end.empty() || !heard.ends_with(end)) && ::poll(&wait, 1, kPatienceMs) == 1) {
      char bytes[4096];
      const ssize_t got = ::recv(socket_.get(), bytes, sizeof(bytes), 0);
      if (got <= 0) return heard + "(closed)";
      heard.append(bytes, static_cast<std::size_t>(got));
    }
    return heard;
  }

 private:
  Descriptor socket_;
};

std::unique_ptr<Server> serve(ServerSettings settings, Handler handler) {
  settings.listen = {.host = "127.0.0.1", .port = 0};
  auto server = Server::open(settings, std::move(handler));
  EXPECT_TRUE(server) << server.error().message;
  return std::move(*server);
}

Response echo(const Request& request) {
  if (request.path == "/throw") throw std::bad_alloc();
  return {.type = "text/plain",
          .body = request.method + " " + request.path + " " + request.query + " " + std::string(request.header("x-LIKE")) + " " +
                  std::to_string(request.body.size()) + "."};
}

TEST(HttpServer, AnswersOneRequestAfterTheOtherOnAConnection) {
  const auto server = serve({}, echo);
  const Caller caller(*server);
  caller.send("GET /a?b=c HTTP/1.1\r\nHost: x\r\nX-Like: this\r\n\r\n");
  EXPECT_THAT(caller.hear("0."), AllOf(StartsWith("HTTP/1.1 200 OK\r\n"), HasSubstr("GET /a b=c this 0.")));
  // Two at once, the second in pieces.
  caller.send(
      "POST /p HTTP/1.1\r\nContent-Length: 3\r\n\r\nabcPOST /q HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n");
  EXPECT_THAT(caller.hear("3."), HasSubstr("POST /p"));
  caller.send("0\r\n\r\n");
  EXPECT_THAT(caller.hear("2."), HasSubstr("POST /q"));
  const std::uint64_t exceptions = exception_count();
  caller.send("GET /throw HTTP/1.1\r\n\r\n");
  EXPECT_THAT(caller.hear("again\n"), StartsWith("HTTP/1.1 500"));
  EXPECT_EQ(exception_count(), exceptions + 1);
  caller.send("HEAD /h HTTP/1.1\r\nConnection: close\r\n\r\n");
  EXPECT_THAT(caller.hear(), AllOf(HasSubstr("Content-Length: 12\r\n"), testing::EndsWith("\r\n\r\n(closed)")));
}

TEST(HttpServer, OnlyAClientThatHasStoppedReadingAbandonsItsRequest) {
  const std::chrono::milliseconds timeout(kPatienceMs);
  const CancelToken may_respond, was_abandoned;
  const auto server = serve({.listen = {}, .watches_clients = true}, [&](const Request& request) {
    const auto watch = request.abandoned.watch([&] { was_abandoned.cancel(); });
    (request.path == "/gone" ? was_abandoned : may_respond).wait_for(timeout);
    return echo(request);
  });
  const Caller reading(*server);
  reading.send("GET /a HTTP/1.1\r\n\r\n");
  reading.finish_sending();
  EXPECT_TRUE(reading.has_reply(kPatienceMs));
  EXPECT_FALSE(was_abandoned.wait_for(std::chrono::milliseconds(100)));
  may_respond.cancel();
  EXPECT_THAT(reading.hear(), AllOf(StartsWith("HTTP/1.1 200 OK\r\n"), HasSubstr("GET /a")));
  Caller(*server).send("GET /gone HTTP/1.1\r\n\r\n");
  EXPECT_TRUE(was_abandoned.wait_for(timeout));
}

TEST(HttpServer, WhoAsksFirstIsToldToGoOn) {
  const auto server = serve({}, echo);
  const Caller caller(*server);
  caller.send("POST /p HTTP/1.1\r\nContent-Length: 3\r\nExpect: 100-continue\r\n\r\n");
  EXPECT_EQ(caller.hear("\r\n\r\n"), "HTTP/1.1 100 Continue\r\n\r\n");
  caller.send("abc");
  EXPECT_THAT(caller.hear("3."), StartsWith("HTTP/1.1 200"));
}

TEST(HttpServer, WhatIsTooLargeIsRefusedBeforeItIsRead) {
  const auto server = serve({.listen = {}, .body_bytes_max = 1000}, echo);
  const Caller large(*server);
  large.send("POST / HTTP/1.1\r\nContent-Length: 1001\r\n\r\n");
  EXPECT_THAT(large.hear("bytes\n"), AllOf(StartsWith("HTTP/1.1 413"), HasSubstr("a request may have at most 1000 bytes")));
  const Caller chunked(*server);
  chunked.send("POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n");
  for (int i = 0; i < 20; ++i) chunked.send("40\r\n" + std::string(64, 'x') + "\r\n");
  EXPECT_THAT(chunked.hear("bytes\n"), StartsWith("HTTP/1.1 413"));
  const Caller head(*server);
  head.send("GET / HTTP/1.1\r\nX: " + std::string(limits::kHttpHeadBytesMax, 'x') + "\r\n\r\n");
  EXPECT_THAT(head.hear("bytes\n"), StartsWith("HTTP/1.1 431"));
  const Caller noise(*server);
  noise.send("what is this\r\n\r\n");
  EXPECT_THAT(noise.hear("request\n"), StartsWith("HTTP/1.1 400"));
}

TEST(HttpServer, ItsOwnErrorsUseTheConfiguredFormat) {
  const auto server = serve({.listen = {}, .body_bytes_max = 10, .error_reply = DeepStack::error_reply}, echo);
  for (const char* request : {"POST / HTTP/1.1\r\nContent-Length: 11\r\n\r\n", "GET /throw HTTP/1.1\r\n\r\n", "what\r\n\r\n"}) {
    const Caller caller(*server);
    caller.send(request);
    EXPECT_THAT(caller.hear("}"), AllOf(HasSubstr("application/json"), HasSubstr(R"({"success":false,"error":")"),
                                        testing::Not(HasSubstr("[http]"))));
  }
}

TEST(HttpServer, ChunkedUploadsCountWithTheBytesThatArrived) {
  // Each of them may grow to all the memory that there is for bodies.
  const auto server = serve({.listen = {}, .body_bytes_max = limits::kHttpBodiesBytesMax}, echo);
  std::vector<std::unique_ptr<Caller>> callers;
  for (int i = 0; i < 16; ++i) {
    callers.push_back(std::make_unique<Caller>(*server));
    callers.back()->send("POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\nExpect: 100-continue\r\n\r\n");
    ASSERT_THAT(callers.back()->hear("\r\n\r\n"), StartsWith("HTTP/1.1 100"));
  }
  for (std::size_t i = 1; i < callers.size(); ++i) {
    callers[i]->send("3\r\nabc\r\n0\r\n\r\n");
    EXPECT_THAT(callers[i]->hear("3."), StartsWith("HTTP/1.1 200"));
  }
  // When a declared body has taken all of it, the next chunk is refused.
  callers.resize(1);
  const Caller large(*server);
  large.send("POST / HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: " + std::to_string(limits::kHttpBodiesBytesMax - 1000) +
             "\r\n\r\n");
  ASSERT_THAT(large.hear("\r\n\r\n"), StartsWith("HTTP/1.1 100"));
  callers[0]->send("400\r\n" + std::string(0x400, 'x') + "\r\n");
  EXPECT_THAT(callers[0]->hear("again\n"), StartsWith("HTTP/1.1 503"));
}

TEST(HttpServer, AFloodOfOneTargetLeavesRoomForOthers) {
  // By the bytes, and by the 30 connections that requests with a body may have.
  for (const auto& [bytes, granted] : {std::pair<std::uint64_t, int>{limits::kHttpBodiesBytesMax / 9, 6}, {1, 20}}) {
    std::atomic<int> refused = 0;
    const auto screen = [&](const Request& head) { return Screening{.target = head.path, .on_no_room = [&] { ++refused; }}; };
    const auto server = serve({.listen = {}, .connections_max = 32, .screen = screen}, echo);
    std::vector<std::unique_ptr<Caller>> callers;
    const auto announce = [&, length = std::to_string(bytes)](const std::string& path) {
      const Caller& caller = *callers.emplace_back(std::make_unique<Caller>(*server));
      caller.send("POST " + path + " HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: " + length + "\r\n\r\n");
      const std::string reply = caller.has_reply(kPatienceMs) ? caller.hear("\n") : "";
      return reply.substr(0, std::string_view("HTTP/1.1 100").size());
    };
    for (int i = 0; i < granted; ++i) ASSERT_EQ(announce("/busy"), "HTTP/1.1 100");
    EXPECT_EQ(announce("/busy"), "HTTP/1.1 429");
    EXPECT_EQ(refused, 1);
    EXPECT_EQ(announce("/idle"), "HTTP/1.1 100");
    for (int i = 0; i < 32; ++i) announce("/other" + std::to_string(i));
    EXPECT_EQ(announce("/last"), "HTTP/1.1 503");
    const Caller probe(*server);
    probe.send("GET / HTTP/1.1\r\n\r\n");
    EXPECT_THAT(probe.hear("0."), StartsWith("HTTP/1.1 200"));
  }
}

TEST(HttpServer, ARefusalFromTheHeadNeedsNoLargeBodyAndSkipsASmallOne) {
  const auto screen = [](const Request& head) {
    return Screening{.target = {}, .refusal = head.path == "/full" ? std::optional(plain_error(429, "full")) : std::nullopt};
  };
  const auto server = serve({.listen = {}, .screen = screen}, echo);
  const Caller small(*server), large(*server);
  small.send("POST /full HTTP/1.1\r\nContent-Length: 3\r\n\r\nabc");
  EXPECT_THAT(small.hear("full\n"), StartsWith("HTTP/1.1 429"));
  small.send("POST / HTTP/1.1\r\nContent-Length: 3\r\n\r\nabc");
  EXPECT_THAT(small.hear("3."), StartsWith("HTTP/1.1 200"));
  large.send("POST /full HTTP/1.1\r\nContent-Length: 20000000\r\n\r\n");
  EXPECT_THAT(large.hear(), AllOf(StartsWith("HTTP/1.1 429"), testing::EndsWith("(closed)")));
}

TEST(HttpServer, SlowSendersAreClosed) {
  using std::chrono::milliseconds;
  const auto server = serve({.listen = {}, .idle = milliseconds(50), .transfer = milliseconds(50)}, echo);
  const Caller silent(*server), slow(*server), slower(*server);
  slow.send("GET / HT");
  slower.send("POST / HTTP/1.1\r\nContent-Length: 10\r\n\r\nabc");
  EXPECT_EQ(silent.hear(), "(closed)");
  // On a busy machine the time may be over before the first byte.
  for (const Caller* caller : {&slow, &slower})
    EXPECT_THAT(caller->hear(), testing::AnyOf(StartsWith("HTTP/1.1 408"), "(closed)"));
}

TEST(HttpServer, ASteadyUploadOutlastsTheTimeoutAndATrickleDoesNot) {
  const auto server = serve({.listen = {}, .transfer = std::chrono::seconds(2)}, echo);
  const Caller steady(*server), trickle(*server);
  for (const Caller* caller : {&steady, &trickle}) caller->send("POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n");
  const auto send_steadily = [&] { steady.send("1000\r\n" + std::string(0x1000, 'x') + "\r\n"); };
  for (int i = 0; i < 400 && !trickle.has_reply(50); ++i) {
    trickle.send("1\r\nx\r\n");
    send_steadily();
  }
  steady.send("0\r\n\r\n");
  EXPECT_THAT(trickle.hear("slowly\n"), StartsWith("HTTP/1.1 408"));
  EXPECT_THAT(steady.hear("."), StartsWith("HTTP/1.1 200"));
}

TEST(HttpServer, ShutdownFinishesUploadsAndResponses) {
  // More than the sockets hold.
  const std::string large = std::string(20'000'000, 'x') + ".";
  auto server = serve({.listen = {}, .drain = std::chrono::minutes(1)},
                      [&](const Request& request) { return request.method == "GET" ? Response{.body = large} : echo(request); });
  const Caller idle(*server), reader(*server), sender(*server);
  reader.send("GET / HTTP/1.1\r\n\r\n");
  sender.send("POST / HTTP/1.1\r\nContent-Length: 3\r\nExpect: 100-continue\r\n\r\n");
  ASSERT_TRUE(reader.has_reply(kPatienceMs));
  ASSERT_THAT(sender.hear("\r\n\r\n"), StartsWith("HTTP/1.1 100"));
  const std::jthread stopper([&] { server.reset(); });
  EXPECT_EQ(idle.hear(), "(closed)");
  // Longer than the time that remains after the drain.
  EXPECT_FALSE(sender.has_reply(1'200));
  sender.send("abc");
  EXPECT_THAT(sender.hear(), AllOf(StartsWith("HTTP/1.1 200"), HasSubstr("Connection: close")));
  EXPECT_TRUE(reader.hear().ends_with(large + "(closed)"));
}

TEST(HttpServer, ShutdownDoesNotWaitForAStalledClient) {
  auto server = serve({.listen = {}, .transfer = std::chrono::hours(1), .drain = std::chrono::milliseconds(1)}, echo);
  const Caller caller(*server);
  caller.send("POST / HTTP/1.1\r\nContent-Length: 3\r\nExpect: 100-continue\r\n\r\n");
  ASSERT_THAT(caller.hear("\r\n\r\n"), StartsWith("HTTP/1.1 100"));
  server.reset();
  EXPECT_EQ(caller.hear(), "(closed)");
}

TEST(HttpServer, ServesHttp10AndAbsoluteTargets) {
  const auto server = serve({}, [](const Request& request) {
    return Response{.body = std::string(request.header("host")) + " " + request.path + " " + request.query + "."};
  });
  const Caller caller(*server);
  caller.send("GET HTTP://a:1/b?c HTTP/1.0\r\nHost: other\r\nConnection: Keep-Alive\r\n\r\n");
  EXPECT_THAT(caller.hear("."),
              AllOf(HasSubstr("Connection: keep-alive\r\n"), HasSubstr("\na:1 /b c."),
                    testing::ContainsRegex("Date: [A-Z][a-z]{2}, [0-9]{2} [A-Z][a-z]{2} [0-9]{4} [0-9:]{8} GMT")));
  caller.send("GET http://a?c HTTP/1.0\r\n\r\n");
  EXPECT_THAT(caller.hear(), testing::EndsWith("\na / c.(closed)"));
}

TEST(HttpServer, OneMoreCallerTakesThePlaceOfTheIdlest) {
  const auto server = serve({.listen = {}, .connections_max = 2}, echo);
  const Caller first(*server);
  first.send("GET / HTTP/1.1\r\n\r\n");
  EXPECT_THAT(first.hear("0."), StartsWith("HTTP/1.1 200"));
  const Caller second(*server);
  second.send("GET / HTTP/1.1\r\n\r\n");
  EXPECT_THAT(second.hear("0."), StartsWith("HTTP/1.1 200"));
  const Caller third(*server);
  EXPECT_EQ(first.hear(), "(closed)");
  for (const Caller* caller : {&second, &third}) {
    caller->send("GET / HTTP/1.1\r\n\r\n");
    EXPECT_THAT(caller->hear("0."), StartsWith("HTTP/1.1 200"));
  }
}

TEST(HttpServer, HandlersMayWaitForOneAnotherAndAreWaitedFor) {
  constexpr int kCallers = 8;
  std::latch all_are_here(kCallers + 1);
  std::atomic<int> done = 0;
  auto server = serve({}, [&](const Request&) {
    all_are_here.arrive_and_wait();
    ++done;
    return Response{.type = "text/plain", .body = "done"};
  });
  std::vector<std::unique_ptr<Caller>> callers;
  for (int i = 0; i < kCallers; ++i) {
    callers.push_back(std::make_unique<Caller>(*server));
    callers.back()->send("GET / HTTP/1.1\r\n\r\n");
  }
  all_are_here.arrive_and_wait();
  server.reset();
  EXPECT_EQ(done, kCallers);
  for (const auto& caller : callers) EXPECT_THAT(caller->hear("done"), StartsWith("HTTP/1.1 200"));
}

TEST(HttpServer, AnAnswerMayGoOnUntilItsCallerGoes) {
  const auto feed = std::make_shared<Feed>(100'000);
  auto server = serve({}, [&](const Request&) { return Response{.type = "text/event-stream", .body = "first ", .feed = feed}; });
  const auto piece = std::make_shared<const std::string>("second ");
  EXPECT_TRUE(feed->send(piece)) << "what comes too early waits";
  {
    const Caller caller(*server);
    caller.send("GET / HTTP/1.1\r\n\r\n");
    EXPECT_THAT(caller.hear("first second "), AllOf(StartsWith("HTTP/1.1 200"), testing::Not(HasSubstr("Content-Length"))));
    EXPECT_TRUE(feed->send(piece));
    EXPECT_EQ(caller.hear("second "), "second ");
  }
  while (feed->send(piece)) std::this_thread::yield();
  EXPECT_TRUE(feed->is_over());
}

TEST(HttpServer, ACallerWhoDoesNotReadIsLetGo) {
  const auto feed = std::make_shared<Feed>(1'000'000);
  auto server = serve({}, [&](const Request&) { return Response{.type = "text/plain", .body = "", .feed = feed}; });
  const Caller caller(*server);
  caller.send("GET / HTTP/1.1\r\n\r\n");
  const auto piece = std::make_shared<const std::string>(100'000, 'x');
  while (feed->send(piece)) std::this_thread::yield();
  EXPECT_THAT(caller.hear(), testing::EndsWith("(closed)"));
  // And the end of the server is the end of all.
  const auto other = std::make_shared<Feed>(1'000'000);
  auto second = serve({}, [&](const Request&) { return Response{.type = "text/plain", .body = "here", .feed = other}; });
  const Caller reader(*second);
  reader.send("GET / HTTP/1.1\r\n\r\n");
  EXPECT_THAT(reader.hear("here"), HasSubstr("here"));
  second.reset();
  EXPECT_EQ(reader.hear(), "(closed)");
  EXPECT_FALSE(other->send(piece));
}

TEST(HttpServer, AnAddressThatIsTakenIsNamed) {
  const auto server = serve({}, echo);
  const auto second = Server::open({.listen = server->address()}, echo);
  ASSERT_FALSE(second);
  EXPECT_THAT(second.error().message, HasSubstr("cannot listen at 127.0.0.1:"));
  EXPECT_FALSE(Server::open({.listen = {.host = "192.0.2.1", .port = 0}}, echo));
}

}  // namespace
}  // namespace tideline::http
