// Goal: a link's count has each byte of the connections that cross it once, and no others.
#include "control/coordinator/observed/link_meter.h"

#include <cstdlib>

#include <gtest/gtest.h>

#include "control/coordinator/observed/month_file.h"
#include "core/platform/files.h"
#include "net/transport/transport.h"

namespace tideline::fleet {
namespace {

IpAddress numeric_ip(const std::string& text) { return ip_addresses_of(text).at(0); }

TcpTraffic connection_to(const std::string& peer, std::uint16_t port, const std::string& local = "198.51.100.7") {
  return {.id = 1,
          .local = numeric_ip(local),
          .peer = numeric_ip(peer),
          .peer_port = port,
          .is_own_user = true,
          .is_own_process = true,
          .least_round_trip = Millis(40)};
}

// The server is in a VPN, and a second network leads to the plant.
LinkTally tally_with_vpn() {
  const IpAddress mask = numeric_ip("255.255.255.0");
  return {.server = {{numeric_ip("10.8.0.1"), 7411}},
          .other_nodes = {{numeric_ip("203.0.113.9"), 7411}},
          .interfaces = {{"eth0", numeric_ip("198.51.100.7"), mask},
                         {"eth0", numeric_ip("2001:db8:2::7"), numeric_ip("ffff:ffff:ffff:ffff::")},
                         {"eth1", numeric_ip("172.16.0.7"), mask},
                         {"vpn", numeric_ip("10.8.0.7"), mask}},
          .to_server = {"vpn"},
          .to_internet = {"eth0"},
          .server_round_trip = Millis(50)};
}

TEST(LinkTally, FollowsTheRoutes) {
  const LinkTally tally = tally_with_vpn();
  for (const char* remote : {"10.8.0.1", "10.8.0.2", "192.168.7.5"})
    EXPECT_TRUE(tally.crosses_link(connection_to(remote, 1883, "10.8.0.7"))) << remote;
  for (const char* remote : {"203.0.113.9", "192.168.8.5"})
    EXPECT_TRUE(tally.crosses_link(connection_to(remote, 1883))) << remote;
  for (const char* local : {"127.0.0.5", "198.51.100.8"}) EXPECT_FALSE(tally.crosses_link(connection_to(local, 1883))) << local;
  EXPECT_FALSE(tally.crosses_link(connection_to("172.17.0.5", 1883, "172.16.0.7")));
  TcpTraffic camera = connection_to("192.168.8.5", 554), carrier = connection_to("203.0.113.9", 1194);
  camera.least_round_trip = Millis(1);
  carrier.is_own_process = false;
  EXPECT_FALSE(tally.crosses_link(camera));
  EXPECT_FALSE(tally.crosses_link(carrier));
  EXPECT_TRUE(tally.crosses_link(connection_to("2001:db8:1::5", 443, "2001:db8:2::7")));
  EXPECT_FALSE(tally.crosses_link(connection_to("2001:db8:2::5", 443, "2001:db8:2::7")));
  EXPECT_FALSE(tally.crosses_link(connection_to("203.0.113.9", 7411)));
  // The gateway's node may run as another user.
  TcpTraffic foreign = connection_to("10.8.0.1", 7411);
  foreign.is_own_user = false;
  EXPECT_TRUE(tally.crosses_link(foreign));
  foreign.peer_port = 22;
  EXPECT_FALSE(tally.crosses_link(foreign));
}

TEST(LinkTally, AConnectionThatIsSkippedOrListedTwiceCountsOnce) {
  LinkTally tally = tally_with_vpn();
  TcpTraffic first = connection_to("203.0.113.9", 443), later = first;
  first.ip_bytes = 1000;
  later.ip_bytes = 1500;
  EXPECT_EQ(tally.add({first}), 1000U);
  EXPECT_EQ(tally.add({}), 0U);
  EXPECT_EQ(tally.add({later, later}), 500U);
  for (int reading = 0; reading < 100; ++reading) (void)tally.add({});
  EXPECT_TRUE(tally.counted.empty());
}

TEST(LinkMeter, CountsBothWaysOfAConnectionThatEndsBetweenTwoReadings) {
  const auto transport = make_tcp_transport({});
  const auto listener = transport->listen({"127.0.0.1", 0}).value();
  Cluster cluster;
  cluster.nodes.resize(2);
  cluster.nodes[0].host = cluster.nodes[1].host = "127.0.0.1";
  cluster.nodes[1].port = listener->address().port;
  cluster.links.push_back({.from = NodeId{0}, .to = NodeId{1}, .host = {}, .monthly_bytes = 1'000'000'000});
  const auto meter = LinkMeter::start(cluster).value();
  std::vector<std::byte> bytes(5000);
  {
    const auto near = transport->connect(listener->address(), kNoDeadline).value();
    const auto far = listener->accept(kNoDeadline).value();
    for (const auto& [from, to] : {std::pair(near.get(), far.get()), std::pair(far.get(), near.get())}) {
      ASSERT_TRUE(from->send(std::array{std::span<const std::byte>(bytes)}, kNoDeadline));
      ASSERT_TRUE(to->receive(std::array{std::span<std::byte>(bytes)}, kNoDeadline));
    }
    near->shutdown();
    far->shutdown();
  }
  (void)meter->update();
  // A handshake and two packets at least. Both ends are on this host, and only one may count.
  EXPECT_GE(meter->reading().bytes, 2 * bytes.size() + std::size_t{5} * 40);
  EXPECT_LT(meter->reading().bytes, 4 * bytes.size());
  cluster.nodes[0].host = "203.0.113.9";
  EXPECT_EQ(LinkMeter::start(cluster).error().code, ErrorCode::kUnsupported);
}

TEST(MonthFile, ReadsTheStoredSampleOfVersion1) {
  const char* const source = std::getenv("TIDELINE_SOURCE_DIR");
  ASSERT_NE(source, nullptr) << "run by ctest";
  const std::string text = read_file(std::string(source) + "/tests/stored/month-1.json", kMonthFileBytesMax).value();
  const dispatch::MonthCount count = parse_month_file(text, "month-1.json").value();
  EXPECT_EQ(count, (dispatch::MonthCount{.since_ms = 1798706739041, .bytes = 1406523}));
  EXPECT_EQ(parse_month_file(write_month_file(count), "written").value(), count);
}

TEST(MonthFile, AnUploadIsNoRateAfterARestart) {
  constexpr std::int64_t kSince = 1798706739041;
  dispatch::MonthlyPace before(0, 1, {.since_ms = kSince});
  before.add(kSince + 60'000, 4'000'000, true);
  dispatch::MonthlyPace after(0, 1, parse_month_file(write_month_file(before.count()), "written").value());
  after.add(kSince + 120'000, 0);
  EXPECT_EQ(after.forecast(), 4'000'000U);
}

}  // namespace
}  // namespace tideline::fleet
