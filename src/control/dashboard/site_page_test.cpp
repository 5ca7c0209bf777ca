// Goal: the server of a page tells the state, what changes in it and what if, to its own pages alone, at the address that was
// asked for. Method: requests over sockets on loopback; a browser does the rest (tests/page).
#include "control/dashboard/site_page.h"

#include <arpa/inet.h>
#include <poll.h>
#include <sys/socket.h>

#include <gmock/gmock.h>

#include "core/platform/descriptor.h"
#include "planning/fleet/test_site.h"

namespace tideline::page {
namespace {

using nlohmann::json;
using testing::HasSubstr;
using testing::Not;
using testing::StartsWith;

constexpr int kPatienceMs = 20'000;

class Browser {
 public:
  explicit Browser(const SitePage& page) : port_(page.address().port), socket_(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(port_);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    EXPECT_EQ(::connect(socket_.get(), reinterpret_cast<const sockaddr*>(&address), sizeof(address)), 0);
  }
  void ask(const std::string& line, const std::string& body = "", const std::string& headers = "") const {
    const std::string text =
        fmt::format("{} HTTP/1.1\r\nHost: localhost:{}\r\nConnection: close\r\nContent-Length: {}\r\n{}\r\n{}", line, port_,
                    body.size(), headers, body);
    EXPECT_EQ(::send(socket_.get(), text.data(), text.size(), MSG_NOSIGNAL), static_cast<ssize_t>(text.size()));
  }
  // Up to and with `end`, or until the server closes.
  std::string hear(std::string_view end = {}) {
    pollfd wait{socket_.get(), POLLIN, 0};
    while (end.empty() || heard_.find(end) == std::string::npos) {
      char bytes[4096];
      const ssize_t got = ::poll(&wait, 1, kPatienceMs) == 1 ? ::recv(socket_.get(), bytes, sizeof(bytes), 0) : 0;
      if (got <= 0) return std::exchange(heard_, {});
      heard_.append(bytes, static_cast<std::size_t>(got));
    }
    const std::size_t size = heard_.find(end) + end.size();
    std::string part = heard_.substr(0, size);
    heard_.erase(0, size);
    return part;
  }

 private:
  std::uint16_t port_;
  Descriptor socket_;
  std::string heard_;
};

std::string get(const SitePage& page, const std::string& line, const std::string& body = "", const std::string& headers = "") {
  Browser browser(page);
  browser.ask(line, body, headers);
  return browser.hear();
}
json body_of(const std::string& response) { return json::parse(response.substr(response.find("\r\n\r\n") + 4), nullptr, false); }

class SitePageTest : public testing::Test {
 protected:
  SitePageTest()
      : fleet_(*fleet::fleet_with("  - {name: door, model: net, source: cam1, rate: 10/s, deadline: 120ms}\n"
                                  "  - {name: yard, model: net, source: cam2, rate: 10/s, deadline: 120ms}")),
        profiles_(fleet::everywhere(fleet_, fleet::made_up_profile())) {
    auto page = SitePage::open("127.0.0.1:0", {.name = "home", .cluster = fleet_.cluster});
    EXPECT_TRUE(page) << page.error().message;
    page_ = std::move(*page);
    set_state(fleet::TaskState::kRunning);
    showing_ = page_->show({.view =
                                [this] {
                                  // As a run has it: nobody else holds it.
                                  const std::lock_guard lock(mutex_);
                                  return std::make_shared<const fleet::FleetView>(*view_);
                                },
                            .fleet = fleet_,
                            .profiles = profiles_,
                            .plan = {}});
  }
  void set_state(fleet::TaskState state) {
    const auto view = std::make_shared<fleet::FleetView>();
    view->stored = std::make_shared<fleet::StoredFleet>();
    for (const fleet::FleetTask& task : fleet_.tasks) view->tasks.push_back({.task = task, .model = "net", .state = state});
    const std::lock_guard lock(mutex_);
    view_ = view;
  }

  const fleet::Fleet fleet_;
  const fleet::FleetProfiles profiles_;
  std::unique_ptr<SitePage> page_;
  std::mutex mutex_;
  std::shared_ptr<const fleet::FleetView> view_;
  std::shared_ptr<void> showing_;
};

TEST_F(SitePageTest, TellsTheStateAndThenWhatChanges) {
  Browser browser(*page_);
  browser.ask("GET /events");
  EXPECT_THAT(browser.hear("\r\n\r\n"), testing::AllOf(StartsWith("HTTP/1.1 200"), HasSubstr("text/event-stream"),
                                                       HasSubstr("X-Accel-Buffering: no\r\n"), Not(HasSubstr("Length"))));
  const std::string first = browser.hear("\n\n");
  json state = json::parse(first.substr(first.find('{')), nullptr, false);
  EXPECT_EQ(state["tasks"]["door"]["state"], "running") << first;
  EXPECT_EQ(state["links"]["cam1 -> gw1"]["mbit_s"], 80);
  set_state(fleet::TaskState::kDown);
  page_->tell({"node gw1 does not answer"});
  while (state["tasks"]["door"]["state"] != "down" || state["events"].empty()) {
    const std::string change = browser.hear("\n\n");
    ASSERT_THAT(change, StartsWith("event: change\ndata: {"));
    state.merge_patch(json::parse(change.substr(change.find('{')), nullptr, false));
  }
  EXPECT_EQ(state["events"]["1"]["text"], "node gw1 does not answer");
  json whole = body_of(get(*page_, "GET /state"));
  whole["time_ms"] = state["time_ms"];
  EXPECT_EQ(whole, state);
}

TEST_F(SitePageTest, AnswersItsOwnPageAlone) {
  const std::string page = get(*page_, "GET /");
  EXPECT_THAT(page, testing::AllOf(StartsWith("HTTP/1.1 200"),
                                   HasSubstr("Content-Security-Policy: default-src 'none'; script-src 'self'"),
                                   HasSubstr("<script type=\"module\" src=\"page.js\">")));
  EXPECT_THAT(get(*page_, "GET /page.js"), HasSubstr("text/javascript"));
  for (const char* line : {"GET /", "GET /state", "GET /events", "POST /what-if"})
    EXPECT_THAT(get(*page_, line, "", "Origin: http://example.org\r\n"), StartsWith("HTTP/1.1 403")) << line;
  EXPECT_THAT(get(*page_, "GET /../limits.h"), StartsWith("HTTP/1.1 404"));
  EXPECT_THAT(get(*page_, "GET /picture/1"), StartsWith("HTTP/1.1 204"));
  EXPECT_THAT(get(*page_, "POST /state"), StartsWith("HTTP/1.1 405"));
  EXPECT_THAT(get(*page_, "GET /what-if"), StartsWith("HTTP/1.1 405"));
}

TEST_F(SitePageTest, SaysWhatWouldFit) {
  const auto ask = [&](const std::string& question) { return get(*page_, "POST /what-if", question); };
  const json same = body_of(ask("{}"));
  EXPECT_EQ(same["now"], same["then"]);
  EXPECT_EQ(same["now"]["fit"], 2) << same.dump();
  // gw1 is twice as slow: ten blocks of 24 ms in a second are no more than a quarter of it, and eighty are too many.
  const json busy = body_of(ask(R"({"tasks": {"door": 1000}})"));
  EXPECT_EQ(busy["then"]["fit"], 1);
  EXPECT_FALSE(busy["then"]["tasks"]["door"]["why"].get<std::string>().empty());
  EXPECT_EQ(busy["now"], same["now"]);
  // The same as a plan of the site that has this.
  fleet::Fleet faster = fleet_;
  for (Link& link : faster.cluster.links) link.bytes_per_s *= link.bytes_per_s == 1e6 ? 100 : 1;
  const auto plan = fleet::plan_fleet(faster, profiles_, {});
  ASSERT_TRUE(plan);
  const json wide = body_of(ask(R"({"links": {"gw1 -> cloud": 800, "gw2 -> cloud": 800}})"));
  EXPECT_EQ(wide["then"]["tasks"]["door"]["cut"], plan->tasks[0].cut);
  EXPECT_NE(wide["then"]["tasks"]["door"], wide["now"]["tasks"]["door"]);
  for (const char* wrong : {"", "[]", "{", R"({"links": {"gw9 -> cloud": 1}})", R"({"nodes": {"gw1": 0}})",
                            R"({"tasks": {"door": "1"}})", R"({"rates": {}})", R"({"nodes": 1})"})
    EXPECT_THAT(ask(wrong), testing::AllOf(StartsWith("HTTP/1.1 400"), HasSubstr("\"error\":"))) << wrong;
  showing_.reset();
  EXPECT_THAT(ask("{}"), StartsWith("HTTP/1.1 503"));
}

TEST(SitePageAddress, OneThatWasAskedForIsKeptAndTheDefaultMakesRoom) {
  const auto first = SitePage::open("", {});
  const auto second = SitePage::open("", {});
  ASSERT_TRUE(first && second);
  EXPECT_TRUE(is_loopback((*first)->address()));
  EXPECT_GE((*first)->address().port, kDefaultPort);
  EXPECT_GT((*second)->address().port, (*first)->address().port);
  ShownSite site;
  const auto next = static_cast<std::uint16_t>((*second)->address().port + 1);
  site.cluster.nodes.push_back({.name = "gw1", .tier = Tier::kEdge, .host = "127.0.0.1", .port = next});
  const auto beside_nodes = SitePage::open("", site);
  ASSERT_TRUE(beside_nodes);
  EXPECT_NE((*beside_nodes)->address().port, next);
  const auto taken = SitePage::open(to_string((*first)->address()), {});
  ASSERT_FALSE(taken);
  EXPECT_THAT(taken.error().message, HasSubstr(to_string((*first)->address())));
  EXPECT_FALSE(SitePage::open("nowhere", {}));
}

}  // namespace
}  // namespace tideline::page
