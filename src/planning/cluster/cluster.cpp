#include "planning/cluster/cluster.h"

#include <algorithm>
#include <array>
#include <filesystem>
#include <set>
#include <utility>

#include <fmt/format.h>

#include "core/base/address.h"
#include "core/base/device.h"
#include "core/base/energy.h"
#include "core/base/error_list.h"
#include "core/base/first_release.h"
#include "core/base/limits.h"
#include "core/base/name.h"
#include "core/base/suggest.h"
#include "core/base/text.h"
#include "core/platform/files.h"

namespace tideline {
namespace {

constexpr std::array<std::string_view, 3> kTierNames{"device", "edge", "cloud"};

Result<Tier> read_tier(const YamlNode& yaml) {
  TIDELINE_TRY(const std::string text, yaml.text());
  for (std::size_t i = 0; i < kTierNames.size(); ++i)
    if (text == kTierNames[i]) return static_cast<Tier>(i);
  const std::string_view near = nearest(text, kTierNames);
  return yaml.error(
      fmt::format("unknown tier '{}'; {}", printable(text),
                  near.empty() ? std::string("a tier is device, edge or cloud") : fmt::format("did you mean '{}'?", near)));
}

Result<Address> read_address(const YamlNode& yaml, bool is_version_1) {
  TIDELINE_TRY(const std::string text, yaml.text());
  auto address = is_version_1 ? parse_first_address(text) : parse_address(text);
  if (!address) return yaml.error(address.error().message);
  if (address->port == 0) return yaml.error(fmt::format("a port must be 1 to 65535, found '{}'", printable(text)));
  if (!is_version_1 && is_every_address(address->host))
    return yaml.error(
        fmt::format("'{}' is a wildcard listen address; write the address at which other nodes reach this one", printable(text)));
  return address;
}

Result<Power> read_power(const YamlNode& yaml) {
  TIDELINE_TRY(YamlMap map, yaml.map());
  Power power;
  for (const auto& [key, to] : {std::pair{"compute", &power.compute_w}, std::pair{"transmit", &power.transmit_w},
                                std::pair{"receive", &power.receive_w}, std::pair{"idle", &power.idle_w}}) {
    const YamlNode value = map.optional(key);
    if (!value.present()) continue;
    TIDELINE_TRY(const std::string text, value.text());
    const auto watts = parse_watts(text);
    if (!watts) return value.error(watts.error().message);
    if (*watts > limits::kClusterWattsMax)
      return value.error(fmt::format("at most {}, found {}", format_watts(limits::kClusterWattsMax), text));
    *to = *watts;
  }
  TIDELINE_CHECK_OK(map.finish());
  return power;
}

Result<double> read_availability(const YamlNode& node) {
  TIDELINE_TRY(const double availability, node.number_or(1));
  if (availability <= 0 || availability > 1)
    return node.error("expected a share of the time, above 0 and at most 1, such as 0.999");
  return availability;
}

Result<double> read_price(const YamlNode& node) {
  constexpr double kPriceMax = 1e12;
  TIDELINE_TRY(const double price, node.number_or(0));
  if (price < 0 || price > kPriceMax)
    return node.error(fmt::format("expected a price from 0 to {:g}, without a currency", kPriceMax));
  return price;
}

Result<Node> read_node(const YamlNode& yaml, const std::vector<Node>& before, bool is_version_1) {
  TIDELINE_TRY(YamlMap map, yaml.map());
  Node node;
  const YamlNode name = map.required("name");
  TIDELINE_TRY(node.name, name.text());
  if (!is_cluster_name(node.name))
    return name.error(fmt::format("a name must be {}, found '{}'", kClusterNameRule, printable(node.name)));
  const YamlNode tier = map.required("tier");
  TIDELINE_TRY(node.tier, read_tier(tier));
  const YamlNode address = map.required("address");
  TIDELINE_TRY(const Address place, read_address(address, is_version_1));
  node.host = place.host;
  node.port = place.port;
  const YamlNode threads = map.optional("threads");
  TIDELINE_TRY(const std::int64_t thread_count, threads.integer_or(1));
  if (thread_count < 1 || thread_count > limits::kEngineThreadsMax)
    return threads.error(fmt::format("expected 1 to {} threads, found {}", limits::kEngineThreadsMax, thread_count));
  node.threads = static_cast<int>(thread_count);
  node.omits_threads = !threads.present();
  if (const YamlNode workers = map.optional("workers"); workers.present()) {
    TIDELINE_TRY(const std::int64_t count, workers.integer());
    if (count < 1 || count > limits::kEngineThreadsMax)
      return workers.error(fmt::format("expected 1 to {} workers, found {}", limits::kEngineThreadsMax, count));
    node.workers = static_cast<int>(count);
  }
  if (const YamlNode device = map.optional("device"); device.present()) {
    TIDELINE_TRY(const std::string text, device.text());
    const auto parsed = parse_device(text);
    if (!parsed) return device.error(parsed.error().message);
    node.device = to_string(*parsed);
  }
  const YamlNode slowdown = map.optional("slowdown");
  TIDELINE_TRY(node.slowdown, slowdown.number_or(1.0));
  if (node.slowdown < 1 || node.slowdown > limits::kNodeSlowdownMax)
    return slowdown.error(fmt::format("expected a factor of 1 or more (a node cannot be made faster), found {}", node.slowdown));
  const YamlNode memory = map.optional("memory");
  if (memory.present()) {
    TIDELINE_TRY(const std::string text, memory.text());
    auto bytes = parse_memory(text);
    // Files of version 1 may have a memory without its unit; notes_on() says so.
    if (auto any = parse_bytes(text); is_version_1 && any && *any > 0) bytes = std::move(any);
    if (!bytes) return memory.error(bytes.error().message + "; omit the key for no limit");
    node.memory_bytes = *bytes;
  }
  TIDELINE_TRY(node.profile, map.optional("profile").text_or(""));
  if (const YamlNode power = map.optional("power"); power.present()) {
    TIDELINE_TRY(node.power, read_power(power));
  }
  TIDELINE_TRY(node.availability, read_availability(map.optional("availability")));
  if (const YamlNode price = map.optional("price"); price.present()) {
    TIDELINE_TRY(node.price, read_price(price));
  }
  TIDELINE_CHECK_OK(map.finish());

  for (const Node& other : before) {
    if (other.name == node.name) return name.error(fmt::format("the name '{}' appears twice", node.name));
    if (other.host == node.host && other.port == node.port)
      return address.error(fmt::format("'{}' already has the address {}:{}", other.name, node.host, node.port));
  }
  if (is_version_1 && !before.empty() && before.back().tier > node.tier)
    return tier.error(
        fmt::format("the tiers go back from {} to {}: version 1 lists nodes in the order in which data moves, device, edge, "
                    "cloud (write version: 2 for any order)",
                    to_string(before.back().tier), to_string(node.tier)));
  return node;
}

Result<std::size_t> read_node_reference(const YamlNode& yaml, const std::vector<Node>& nodes) {
  TIDELINE_TRY(const std::string text, yaml.text());
  std::vector<std::string_view> names;
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    if (nodes[i].name == text) return i;
    names.push_back(nodes[i].name);
  }
  return yaml.error(fmt::format("no node is named '{}'{}", printable(text), instead_of(text, names)));
}

Result<Link> read_link(const YamlNode& yaml, const std::vector<Node>& nodes, bool is_version_1) {
  TIDELINE_TRY(YamlMap map, yaml.map());
  const YamlNode from = map.required("from");
  const YamlNode to = map.required("to");
  TIDELINE_TRY(const std::size_t from_index, read_node_reference(from, nodes));
  TIDELINE_TRY(const std::size_t to_index, read_node_reference(to, nodes));
  Link link;
  link.from = static_cast<NodeId>(from_index);
  link.to = static_cast<NodeId>(to_index);
  const YamlNode bandwidth = map.required("bandwidth");
  if (auto missing = bandwidth.text(); !bandwidth.present())
    return Error{missing.error().code,
                 missing.error().message + "; write an estimate, which `tideline status --links` then checks"};
  TIDELINE_TRY(link.bytes_per_s, bandwidth.bandwidth_bytes_per_s());
  const YamlNode back = map.optional("bandwidth_back");
  link.back_bytes_per_s = link.bytes_per_s;
  if (back.present()) {
    TIDELINE_TRY(link.back_bytes_per_s, back.bandwidth_bytes_per_s());
  }
  TIDELINE_TRY(link.rtt, map.required("rtt").duration_or(Millis{0}));
  const YamlNode address = map.optional("address");
  if (address.present()) {
    TIDELINE_TRY(const Address place, read_address(address, is_version_1));
    link.host = place.host;
    link.port = place.port;
  }
  TIDELINE_TRY(link.metered, map.optional("metered").boolean_or(true));
  TIDELINE_TRY(link.availability, read_availability(map.optional("availability")));
  TIDELINE_TRY(link.price, read_price(map.optional("price")));
  TIDELINE_CHECK_OK(map.finish());
  if (from_index == to_index)
    return to.error(fmt::format("a link from '{}' to itself: a link joins two nodes", nodes[from_index].name));
  if (!is_version_1) return link;
  if (to_index + 1 == from_index)
    return from.error(
        fmt::format("links of version 1 point up the chain: write from: {}, to: {} (bandwidth_back is the reverse direction), or "
                    "version: 2 for links between any two nodes",
                    nodes[to_index].name, nodes[from_index].name));
  if (from_index + 1 != to_index)
    return to.error(
        fmt::format("'{}' and '{}' are not neighbours in the list of nodes, and links of version 1 join each node to "
                    "the next one: write version: 2 for links between any two nodes",
                    nodes[from_index].name, nodes[to_index].name));
  return link;
}

bool is_before(const Link& left, const Link& right) { return std::pair(left.from, left.to) < std::pair(right.from, right.to); }

Status read_links(const YamlNode& yaml, const YamlNode& root, bool is_version_1, Cluster& cluster) {
  if (yaml.present()) {
    TIDELINE_TRY(const std::vector<YamlNode> list, yaml.list());
    if (list.size() > limits::kClusterLinksMax)
      return yaml.error(fmt::format("at most {} links, found {}", limits::kClusterLinksMax, list.size()));
    std::set<std::pair<NodeId, NodeId>> seen;
    ErrorList errors;
    for (const YamlNode& entry : list) {
      auto read = read_link(entry, cluster.nodes, is_version_1);
      if (!errors.add(read)) continue;
      Link& link = *read;
      if (!seen.emplace(link.from, link.to).second)
        return entry.error(fmt::format("a second link from '{}' to '{}'", cluster.nodes[std::size_t(link.from)].name,
                                       cluster.nodes[std::size_t(link.to)].name));
      cluster.links.push_back(std::move(link));
    }
    TIDELINE_CHECK_OK(errors.status());
  }
  std::sort(cluster.links.begin(), cluster.links.end(), is_before);
  if (!is_version_1) return {};
  // Each link joins neighbours, no two the same: the first one missing is where the list is out of step.
  for (std::size_t i = 0; i + 1 < cluster.nodes.size(); ++i)
    if (i >= cluster.links.size() || std::size_t(cluster.links[i].from) != i)
      return (yaml.present() ? yaml : root)
          .error(fmt::format("no link from '{}' to '{}': neighbours need one", cluster.nodes[i].name, cluster.nodes[i + 1].name));
  return {};
}

}  // namespace

std::string_view to_string(Tier tier) { return kTierNames[static_cast<std::size_t>(tier)]; }

std::size_t node_index(const Cluster& cluster, std::string_view name) {
  std::size_t index = 0;
  while (index < cluster.nodes.size() && cluster.nodes[index].name != name) ++index;
  return index;
}

bool is_chain(const Cluster& cluster) {
  if (cluster.links.size() + 1 != cluster.nodes.size() || cluster.source != NodeId{0}) return false;
  for (std::size_t i = 0; i < cluster.links.size(); ++i)
    if (std::size_t(cluster.links[i].from) != i || std::size_t(cluster.links[i].to) != i + 1) return false;
  return true;
}

Result<Cluster> parse_cluster(std::string_view yaml, std::string_view name) {
  TIDELINE_TRY(const YamlNode root, parse_first_yaml(yaml, name));
  TIDELINE_TRY(YamlMap map, root.map());
  const YamlNode version = map.optional("version");
  TIDELINE_TRY(const std::int64_t number, version.integer_or(1));
  if (number != 1 && number != 2) return version.error(fmt::format("this build reads versions 1 and 2, found {}", number));
  const bool is_version_1 = number == 1;
  if (!is_version_1) {
    if (const auto whole = parse_yaml(yaml, name); !whole) return whole.error();
  }
  const YamlNode nodes = map.required("nodes");
  const YamlNode links = map.optional("links");
  const YamlNode source = map.optional("source");
  const YamlNode result_to = map.optional("result_to");
  TIDELINE_CHECK_OK(map.finish());
  TIDELINE_TRY(const std::vector<YamlNode> list, nodes.list());
  if (list.empty()) return nodes.error("a cluster needs at least one node");
  const std::size_t nodes_max = is_version_1 ? limits::kPlanHopsMax : limits::kClusterNodesMax;
  if (list.size() > nodes_max) return nodes.error(fmt::format("at most {} nodes, found {}", nodes_max, list.size()));
  Cluster cluster;
  ErrorList errors;
  for (const YamlNode& entry : list)
    if (auto node = read_node(entry, cluster.nodes, is_version_1); errors.add(node)) cluster.nodes.push_back(std::move(*node));
  TIDELINE_CHECK_OK(errors.status());
  TIDELINE_CHECK_OK(read_links(links, root, is_version_1, cluster));
  if (source.present()) {
    if (is_version_1) return source.error("in version 1 the first node is the source: write version: 2 to name another");
    TIDELINE_TRY(const std::size_t index, read_node_reference(source, cluster.nodes));
    cluster.source = static_cast<NodeId>(index);
  }
  cluster.has_implicit_cloud_source = !source.present() && cluster.nodes.front().tier == Tier::kCloud;
  if (result_to.present()) {
    TIDELINE_TRY(cluster.result_to, result_to.text());
    if (cluster.result_to != "source" && cluster.result_to != "nowhere")
      TIDELINE_CHECK_OK(read_node_reference(result_to, cluster.nodes));
  }
  return cluster;
}

Result<Cluster> load_cluster(const std::string& path) {
  TIDELINE_TRY(const std::string text, read_file(path, limits::kYamlFileBytesMax));
  TIDELINE_TRY(Cluster cluster, parse_cluster(text, path));
  for (Node& node : cluster.nodes) {
    const std::filesystem::path profile(node.profile);
    if (!node.profile.empty() && profile.is_relative())
      node.profile = (std::filesystem::path(path).parent_path() / profile).string();
  }
  return cluster;
}

}  // namespace tideline
