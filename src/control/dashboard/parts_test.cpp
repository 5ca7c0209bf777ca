// Goal: what a page is made of holds by itself: whose requests are answered, what has changed, the last minutes, the newest
// answers.
#include <random>

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "control/dashboard/guard.h"
#include "control/dashboard/limits.h"
#include "control/dashboard/newest_answers.h"
#include "control/dashboard/past.h"
#include "control/dashboard/patch.h"
#include "runtime/sinks/event_fixture.h"

namespace tideline::page {
namespace {

using nlohmann::json;

http::Request from(std::string host, std::string origin = "") {
  http::Request request{.method = "GET", .path = "/", .headers = {{"Host", std::move(host)}}};
  if (!origin.empty()) request.headers.emplace_back("Origin", std::move(origin));
  return request;
}

TEST(PageGuard, AnswersItsOwnPageAndNobodyElses) {
  for (const char* host : {"127.0.0.1:7300", "localhost:7300", "LOCALHOST", "192.0.2.7:80", "[::1]:7300", "gateway.lan:7300"}) {
    EXPECT_FALSE(refuse_stranger(from(host), "gateway.lan")) << host;
    EXPECT_FALSE(refuse_stranger(from(host, std::string("http://") + host), "gateway.lan")) << host;
    for (const char* origin : {"http://example.org", "null", "http://localhost:7301", "http://localhost:7300.example.org"})
      EXPECT_TRUE(refuse_stranger(from(host, origin), "gateway.lan")) << host << " " << origin;
  }
  // Any of these may lead here by somebody else's DNS.
  for (const char* host : {"", "example.org", "127.0.0.1.example.org:7300", "localhost.example.org", "[::1", "127.1", "1", "["})
    EXPECT_TRUE(refuse_stranger(from(host), "127.0.0.1")) << host;
  http::Request twice = from("localhost:7300");
  twice.headers.emplace_back("host", "example.org");
  EXPECT_TRUE(refuse_stranger(twice, ""));
  EXPECT_TRUE(refuse_stranger({}, ""));
}

TEST(PageGuard, AnswersItsPublicUrlBehindAProxy) {
  const PublicUrl proxy = parse_exposure("https://Site.example.org:443/").value().proxy;
  // The proxy passes the browser's Host on, or sends its own.
  for (const char* host : {"site.example.org", "site.example.org:443", "127.0.0.1:7300"}) {
    EXPECT_FALSE(refuse_stranger(from(host), "127.0.0.1", proxy)) << host;
    EXPECT_FALSE(refuse_stranger(from(host, "https://site.example.org"), "127.0.0.1", proxy)) << host;
    for (const char* origin : {"https://example.org", "https://site.example.org:8443", "https://site.example.org.test", "null"})
      EXPECT_TRUE(refuse_stranger(from(host, origin), "127.0.0.1", proxy)) << host << " " << origin;
  }
  EXPECT_TRUE(refuse_stranger(from("example.org", "https://site.example.org"), "127.0.0.1", proxy));
  EXPECT_TRUE(refuse_stranger(from("127.0.0.1:7300", "https://site.example.org"), "127.0.0.1"));
}

TEST(PageGuard, APublicUrlIsAnOriginAndAPath) {
  EXPECT_EQ(parse_exposure("http://gateway.lan:8080").value().proxy.origin, "http://gateway.lan:8080");
  EXPECT_EQ(parse_exposure("HTTP://[2001:db8::1]:80/").value().proxy.origin, "http://[2001:db8::1]");
  EXPECT_EQ(parse_exposure("https://a/").value().path, "");
  EXPECT_EQ(parse_exposure("https://a/tideline").value().path, "/tideline");
  EXPECT_EQ(parse_exposure("https://a:8443/sites/Barn_2/").value().path, "/sites/Barn_2");
  EXPECT_EQ(parse_exposure("https://a:8443/sites/Barn_2/").value().proxy.origin, "https://a:8443");
  for (const char* path : {"//", "//b", "/b//", "/../b", "/b?c", "/b#c", "/b c", "/b\r\nc", "/sensors", "/visits/all/"})
    EXPECT_FALSE(parse_exposure(std::string("https://a") + path)) << path;
  for (const char* url : {"gateway.lan", "ftp://gateway.lan", "https://", "https://:8443", "https://a?b", "https://a:0",
                          "https://a:70000", "https://a:", "https://[::1", "https://a b"})
    EXPECT_FALSE(parse_exposure(url)) << url;
  for (const char* url : {"https://me:secret@a", "https://me:secret/1@a"})
    EXPECT_THAT(parse_exposure(url).error().message, testing::Not(testing::HasSubstr("secret")));
}

TEST(PageGuard, OnlyTheNamedOriginsMayFrameIt) {
  const auto policy = [](const char* origins) {
    return safe_headers(parse_exposure("", origins).value().embedders).at(0).second;
  };
  EXPECT_THAT(policy(""), testing::EndsWith("; frame-ancestors 'none'"));
  EXPECT_THAT(policy("https://home.example.org:443/, http://192.0.2.7:8123"),
              testing::EndsWith("; frame-ancestors https://home.example.org http://192.0.2.7:8123"));
  for (const char* origins : {"*", "https://*", "https://*.example.org", "home.example.org", "https://a/b", "https://a;b", ",",
                              "https://a https://b", "http://[::1]:8123", "https://me:secret@a"})
    EXPECT_FALSE(parse_exposure("", origins)) << origins;
}

json random_document(std::mt19937& random, int depth) {
  if (depth == 0 || random() % 3 == 0) return random() % 4 == 0 ? json{random() % 3, nullptr} : json(random() % 4);
  json object = json::object();
  for (auto i = random() % 5; i > 0; --i)
    object[std::string(1, static_cast<char>('a' + random() % 6))] = random_document(random, depth - 1);
  return object;
}

TEST(PagePatch, MakesTheLaterDocumentOfTheEarlierOne) {
  std::mt19937 random(2018);
  for (int i = 0; i < 2'000; ++i) {
    json before{{"x", random_document(random, 4)}, {"y", random_document(random, 3)}};
    const json after{{"x", random_document(random, 4)}, {"z", random_document(random, 3)}};
    EXPECT_EQ(patch_between(before, before), std::nullopt);
    const auto patch = patch_between(before, after);
    ASSERT_TRUE(patch);
    before.merge_patch(*patch);
    EXPECT_EQ(before, after) << patch->dump();
  }
}

// A fleet with one task, at one moment.
fleet::FleetView view_with(std::uint64_t requests, double ms, double bytes, const std::string& name = "door") {
  const auto stored = std::make_shared<fleet::StoredFleet>();
  fleet::TaskCounters counters{.requests = requests, .late = requests / 10, .dropped = 0, .failed = 0, .latencies = {}};
  for (std::uint64_t i = 0; i < requests; ++i) counters.latencies.add(ms);
  stored->tasks.push_back({.name = name, .spec = "", .blocks = {}, .removed = false, .counters = std::move(counters)});
  stored->used["gw1 -> cloud"] = bytes;
  fleet::FleetView view{.stored = stored};
  view.tasks.push_back({.stored = 0});
  view.tasks.back().task.name = name;
  return view;
}

TEST(PagePast, HasEachPartByItself) {
  Past past;
  const SteadyTime begin{std::chrono::hours(1)};
  past.look(view_with(100, 5, 1000), begin);
  past.look(view_with(120, 5, 3000), begin + kPart / 2);
  EXPECT_TRUE(past.of("door").empty());
  EXPECT_DOUBLE_EQ(past.use_of("gw1 -> cloud"), 2000 / 5.0);
  past.look(view_with(150, 5, 6000), begin + kPart);
  ASSERT_EQ(past.of("door").size(), 1u);
  const PartFigures first = past.of("door").begin()->second;
  EXPECT_EQ(first.requests, 50u);
  EXPECT_EQ(first.missed, 5u);
  EXPECT_NEAR(first.median_ms, 5, 0.05);
  // Another one with that name begins from nothing; one that has gone is forgotten.
  past.look(view_with(7, 50, 6000), begin + 2 * kPart);
  EXPECT_EQ(past.of("door").rbegin()->second.requests, 7u);
  EXPECT_NEAR(past.of("door").rbegin()->second.p99_ms, 50, 0.5);
  EXPECT_NEAR(past.recent("door").median_ms, 5, 0.05);
  EXPECT_NEAR(past.recent("door").p99_ms, 50, 0.5);
  EXPECT_DOUBLE_EQ(past.use_of("gw1 -> cloud"), 0);
  for (int i = 3; i < 100; ++i) past.look(view_with(7, 50, 6000), begin + i * kPart);
  EXPECT_EQ(past.of("door").size(), kPartsMax);
  EXPECT_EQ(past.of("door").rbegin()->second, PartFigures{});
  EXPECT_EQ(past.recent("door").p99_ms, 0);
  past.look(view_with(7, 50, 6000, "yard"), begin + 100 * kPart);
  EXPECT_TRUE(past.of("door").empty());
}

answers::Event event_of_task(const std::string& task, const std::string& picture) {
  std::vector<Detection> boxes;
  for (std::size_t i = 0; i < 2 * kBoxesShown; ++i)
    boxes.push_back(answers::box_named("car", static_cast<double>(i) / 1000, static_cast<std::int64_t>(i)));
  return answers::with_result({.task = task, .source = "cam1", .taken_ms = 1, .picture = std::make_shared<std::string>(picture)},
                              answers::one_frame(boxes));
}

TEST(PageAnswers, AreLookedAtWhileAPageIsOpenAndKeptUntilOthersAreShown) {
  NewestAnswers answers;
  EXPECT_FALSE(answers.wants("door", "cam1"));
  answers.set_open(true);
  ASSERT_TRUE(answers.wants("door", "cam1"));
  EXPECT_FALSE(answers.wants("yard", "cam1")) << "at the same moment";
  answers.see(event_of_task("door", "\xff\xd8 first"));
  answers.see(event_of_task("nobody asked", "\xff\xd8"));
  const json shown = answers.show();
  ASSERT_EQ(shown.size(), 1u);
  const json& door = shown["0"];
  EXPECT_EQ(door["task"], "door");
  EXPECT_EQ(door["answer"]["boxes"].size(), kBoxesShown);
  EXPECT_EQ(door["answer"]["boxes"][0]["class"], 2 * kBoxesShown - 1) << "the surest first";
  EXPECT_EQ(door["answer"]["more"], kBoxesShown);
  const std::uint64_t number = door["picture"];
  answers.see(event_of_task("door", "\xff\xd8 second"));
  ASSERT_TRUE(answers.picture(number));
  EXPECT_EQ(*answers.picture(number), "\xff\xd8 first");
  (void)answers.show();
  EXPECT_FALSE(answers.picture(number));
  NewestAnswers restarted;
  restarted.set_open(true);
  ASSERT_TRUE(restarted.wants("yard", "cam1"));
  restarted.see(event_of_task("yard", "\xff\xd8 other"));
  EXPECT_NE(restarted.show().at("0").at("picture"), number);
  // Neither what a browser may take for a page, nor what is too large.
  for (const std::string& file : {std::string("<html>"), "\xff\xd8" + std::string(kPictureBytesMax, 'x')}) {
    answers.see(event_of_task("door", file));
    EXPECT_FALSE(answers.show()["0"].contains("picture"));
  }
  answers.set_open(false);
  EXPECT_TRUE(answers.show().empty());
}

}  // namespace
}  // namespace tideline::page
