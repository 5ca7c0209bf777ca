#include "planning/choose/source_node.h"

#include <cstddef>
#include <initializer_list>
#include <string>
#include <utility>

#include <gtest/gtest.h>

#include "core/platform/files.h"
#include "core/platform/temp_folder.h"

namespace tideline {
namespace {

constexpr const char* kHere = "127.0.0.1";
constexpr const char* kElsewhere = "192.0.2.1";  // reserved for documentation

using Links = std::initializer_list<std::pair<const char*, const char*>>;

// The nodes are gw1, gw2, gw3 and the server. Only gw2 is on this host.
ClusterFile gateways(Links links = {{"gw1", "server"}, {"gw2", "server"}, {"gw3", "server"}}) {
  Cluster cluster;
  for (const std::string name : {"gw1", "gw2", "gw3", "server"})
    cluster.nodes.push_back(
        {.name = name, .tier = name == "server" ? Tier::kCloud : Tier::kEdge, .host = name == "gw2" ? kHere : kElsewhere});
  for (const auto& [from, to] : links)
    cluster.links.push_back(
        {.from = static_cast<NodeId>(node_index(cluster, from)), .to = static_cast<NodeId>(node_index(cluster, to))});
  return {.cluster = std::move(cluster)};
}

std::string source_of(ClusterFile file, const SourceQuery& query = {.prefers_this_host = true}) {
  const Cluster cluster = choose_source(std::move(file), query).value().cluster;
  return cluster.nodes[static_cast<std::size_t>(cluster.source)].name;
}

TEST(SourceNode, TheOptionWinsOverTheFileAndTheFileOverThisHost) {
  ClusterFile file = gateways();
  EXPECT_EQ(source_of(file, {}), "gw1");
  EXPECT_EQ(source_of(file), "gw2");
  file.sets_source = true;
  EXPECT_EQ(source_of(file), "gw1");
  EXPECT_EQ(source_of(file, {.name = "gw3"}), "gw3");
}

TEST(SourceNode, ThisHostMustHaveExactlyOneGateway) {
  for (const auto& [node, host] : {std::pair{"gw1", kHere}, {"gw3", kHere}, {"gw2", kElsewhere}}) {
    ClusterFile file = gateways();
    file.cluster.nodes[node_index(file.cluster, node)].host = host;
    EXPECT_EQ(source_of(file), "gw1") << node;
  }
}

TEST(SourceNode, AHelperOrALaterHopIsNoGateway) {
  EXPECT_EQ(source_of(gateways({{"gw1", "server"}})), "gw1");
  EXPECT_EQ(source_of(gateways({{"gw1", "gw2"}})), "gw1");
  EXPECT_EQ(source_of(gateways({{"gw1", "gw2"}, {"gw2", "server"}})), "gw1");
}

TEST(SourceNode, TheGatewayMustReachTheResultDestination) {
  ClusterFile file = gateways({{"gw1", "gw3"}, {"gw1", "server"}, {"gw2", "server"}});
  for (const auto& [destination, source] : {std::pair{"gw1", "gw1"}, {"gw3", "gw1"}, {"server", "gw2"}, {"nowhere", "gw2"}}) {
    file.cluster.result_to = destination;
    EXPECT_EQ(source_of(file), source) << destination;
  }
}

TEST(SourceNode, NoiseKeepsTheFirstNode) {
  const TempFolder folder = TempFolder::make("source-node").value();
  const SourceQuery query{.prefers_this_host = true, .config = folder.path() + "/model.yaml"};
  ASSERT_TRUE(write_file_atomic(query.config, "version: 1\n"));
  EXPECT_EQ(source_of(gateways(), query), "gw2");
  ASSERT_TRUE(write_file_atomic(query.config, "noise: {after: a, mechanism: laplace, epsilon: 1, clip: 1}\n"));
  EXPECT_EQ(source_of(gateways(), query), "gw1");
}

}  // namespace
}  // namespace tideline
