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
#include "core/platform/source.h"
#include "planning/cluster/cluster_file.h"
#include "planning/cluster/monthly_budget.h"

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

// Stores what was read, or lists its error.
template <class Target, class Value>
bool take(Target& target, Result<Value> read, ErrorList& errors) {
  if (!errors.add(read)) return false;
  target = std::move(*read);
  return true;
}

Result<int> read_count(const YamlNode& yaml, std::string_view what) {
  TIDELINE_TRY(const std::int64_t count, yaml.integer_or(1));
  if (count >= 1 && count <= limits::kEngineThreadsMax) return static_cast<int>(count);
  return yaml.error(fmt::format("expected 1 to {} {}, found {}", limits::kEngineThreadsMax, what, count));
}

Result<std::string> read_device(const YamlNode& yaml) {
  TIDELINE_TRY(const std::string text, yaml.text());
  const auto parsed = parse_device(text);
  if (!parsed) return yaml.error(parsed.error().message);
  return to_string(*parsed);
}

Result<Bytes> read_memory(const YamlNode& yaml, bool is_version_1) {
  TIDELINE_TRY(const std::string text, yaml.text());
  // Files of version 1 may have a memory without its unit; notes_on() says so.
  if (auto any = parse_bytes(text); is_version_1 && any && *any > 0) return any;
  const auto bytes = parse_memory(text);
  return bytes ? bytes : yaml.error(bytes.error().message + "; omit the key for no limit");
}

// A node with errors keeps its name, so that its links can be checked.
Node read_node(YamlMap& map, const std::vector<Node>& before, bool is_version_1, ErrorList& errors) {
  Node node;
  const YamlNode name = map.required("name"), tier = map.required("tier"), address = map.required("address");
  const bool has_name = take(node.name, name.text(), errors);
  if (has_name && !is_cluster_name(node.name))
    errors.add(name.error(fmt::format("a name must be {}, found '{}'", kClusterNameRule, printable(node.name))));
  if (!take(node.tier, read_tier(tier), errors)) node.tier = before.empty() ? Tier::kDevice : before.back().tier;
  if (const auto place = read_address(address, is_version_1); errors.add(place)) {
    node.host = place->host;
    node.port = place->port;
  }
  take(node.threads, read_count(map.optional("threads"), "threads"), errors);
  node.omits_threads = !map.optional("threads").present();
  if (const YamlNode workers = map.optional("workers"); workers.present())
    take(node.workers, read_count(workers, "workers"), errors);
  if (const YamlNode device = map.optional("device"); device.present()) take(node.device, read_device(device), errors);
  const YamlNode slowdown = map.optional("slowdown");
  if (take(node.slowdown, slowdown.number_or(1.0), errors) && (node.slowdown < 1 || node.slowdown > limits::kNodeSlowdownMax))
    errors.add(
        slowdown.error(fmt::format("expected a factor of 1 or more (a node cannot be made faster), found {}", node.slowdown)));
  if (const YamlNode memory = map.optional("memory"); memory.present())
    take(node.memory_bytes, read_memory(memory, is_version_1), errors);
  take(node.profile, map.optional("profile").text_or(""), errors);
  if (const YamlNode power = map.optional("power"); power.present()) take(node.power, read_power(power), errors);
  take(node.availability, read_availability(map.optional("availability")), errors);
  if (const YamlNode price = map.optional("price"); price.present()) take(node.price, read_price(price), errors);
  errors.add(map.finish());

  for (const Node& other : before) {
    if (has_name && other.name == node.name)
      errors.add(name.error(fmt::format("the name '{}' appears twice", printable(node.name))));
    if (!node.host.empty() && other.host == node.host && other.port == node.port)
      errors.add(address.error(fmt::format("'{}' already has the address {}:{}", printable(other.name), node.host, node.port)));
  }
  if (is_version_1 && !before.empty() && before.back().tier > node.tier)
    errors.add(tier.error(
        fmt::format("the tiers go back from {} to {}: version 1 lists nodes in the order in which data moves, device, edge, "
                    "cloud (write version: 2 for any order)",
                    to_string(before.back().tier), to_string(node.tier))));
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

Status read_monthly_budget(const YamlNode& monthly, const YamlNode& billing_day, Link& link) {
  if (!monthly.present()) return billing_day.present() ? Status(billing_day.error("this key needs `monthly`")) : Status();
  TIDELINE_TRY(const std::string text, monthly.text());
  const auto bytes = parse_monthly_bytes(text);
  if (!bytes) return monthly.error(bytes.error().message);
  TIDELINE_TRY(const std::int64_t day, billing_day.integer_or(1));
  if (day < 1 || day > kBillingDayMax)
    return billing_day.error(fmt::format("expected a day from 1 to {}, found {}", kBillingDayMax, day));
  link.monthly_bytes = *bytes;
  link.billing_day = static_cast<int>(day);
  return {};
}

Link read_link_values(YamlMap& map, bool is_version_1, ErrorList& errors) {
  Link link;
  const YamlNode bandwidth = map.required("bandwidth");
  if (auto missing = bandwidth.text(); !bandwidth.present())
    errors.add(Error{missing.error().code,
                     missing.error().message + "; write an estimate, which `tideline status --links` then checks"});
  else
    take(link.bytes_per_s, bandwidth.bandwidth_bytes_per_s(), errors);
  link.back_bytes_per_s = link.bytes_per_s;
  if (const YamlNode back = map.optional("bandwidth_back"); back.present())
    take(link.back_bytes_per_s, back.bandwidth_bytes_per_s(), errors);
  take(link.rtt, map.required("rtt").duration_or(Millis{0}), errors);
  if (const YamlNode address = map.optional("address"); address.present())
    if (const auto place = read_address(address, is_version_1); errors.add(place)) {
      link.host = place->host;
      link.port = place->port;
    }
  take(link.metered, map.optional("metered").boolean_or(true), errors);
  link.is_marked_metered = link.metered && map.optional("metered").present();
  take(link.availability, read_availability(map.optional("availability")), errors);
  take(link.price, read_price(map.optional("price")), errors);
  errors.add(read_monthly_budget(map.optional("monthly"), map.optional("billing_day"), link));
  errors.add(map.finish());
  return link;
}

// Fails if its ends are wrong. Other errors are only listed.
Result<Link> read_link(const YamlNode& yaml, const std::vector<Node>& nodes, bool is_version_1, ErrorList& errors) {
  TIDELINE_TRY(YamlMap map, yaml.map());
  const YamlNode from = map.required("from"), to = map.required("to");
  Link link = read_link_values(map, is_version_1, errors);
  std::size_t from_index = 0, to_index = 0;
  ErrorList ends;
  take(from_index, read_node_reference(from, nodes), ends);
  take(to_index, read_node_reference(to, nodes), ends);
  TIDELINE_CHECK_OK(ends.status());
  link.from = static_cast<NodeId>(from_index);
  link.to = static_cast<NodeId>(to_index);
  if (from_index == to_index)
    return to.error(fmt::format("a link from '{}' to itself: a link joins two nodes", nodes[from_index].name));
  if (link.monthly_bytes > 0 && (nodes[from_index].tier != Tier::kEdge || nodes[to_index].tier != Tier::kCloud))
    return yaml.error("`monthly` is for a gateway's uplink: a link from a node of tier edge to one of tier cloud");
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

Status read_links(const YamlNode& yaml, const YamlNode& root, bool is_version_1, Cluster& cluster, ErrorList& errors) {
  if (yaml.present()) {
    TIDELINE_TRY(const std::vector<YamlNode> list, yaml.list());
    if (list.size() > limits::kClusterLinksMax)
      return yaml.error(fmt::format("at most {} links, found {}", limits::kClusterLinksMax, list.size()));
    std::set<std::pair<NodeId, NodeId>> seen;
    for (const YamlNode& entry : list) {
      auto read = read_link(entry, cluster.nodes, is_version_1, errors);
      if (!errors.add(read)) continue;
      Link& link = *read;
      if (!seen.emplace(link.from, link.to).second)
        errors.add(entry.error(fmt::format("a second link from '{}' to '{}'", cluster.nodes[std::size_t(link.from)].name,
                                           cluster.nodes[std::size_t(link.to)].name)));
      if (link.monthly_bytes > 0 && budgeted_link(cluster) != nullptr)
        errors.add(entry.error("only one link can have a `monthly` budget, which also counts the site's remote sinks"));
      cluster.links.push_back(std::move(link));
    }
    if (seen.size() < list.size()) return {};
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

namespace {

Result<ClusterFile> parse_cluster_file(std::string_view yaml, std::string_view name) {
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
  ErrorList errors;
  // With a misspelt section, other errors would only follow from that.
  if (!errors.add(map.finish()) && !(nodes.list() && links.present())) return errors.status().error();
  TIDELINE_TRY(const std::vector<YamlNode> list, nodes.list());
  if (list.empty()) return nodes.error("a cluster needs at least one node");
  const std::size_t nodes_max = is_version_1 ? limits::kPlanHopsMax : limits::kClusterNodesMax;
  if (list.size() > nodes_max) return nodes.error(fmt::format("at most {} nodes, found {}", nodes_max, list.size()));
  Cluster cluster;
  std::set<std::string> names;
  for (const YamlNode& entry : list)
    if (auto keys = entry.map(); errors.add(keys)) {
      cluster.nodes.push_back(read_node(*keys, cluster.nodes, is_version_1, errors));
      if (is_cluster_name(cluster.nodes.back().name)) names.insert(cluster.nodes.back().name);
    }
  // The other sections refer to these names.
  if (names.size() < list.size()) return errors.status().error();
  errors.add(read_links(links, root, is_version_1, cluster, errors));
  if (source.present() && is_version_1)
    errors.add(source.error("in version 1 the first node is the source: write version: 2 to name another"));
  else if (std::size_t index = 0; source.present() && take(index, read_node_reference(source, cluster.nodes), errors))
    cluster.source = static_cast<NodeId>(index);
  cluster.has_implicit_cloud_source = !source.present() && cluster.nodes.front().tier == Tier::kCloud;
  take(cluster.result_to, result_to.text_or("source"), errors);
  if (cluster.result_to != "source" && cluster.result_to != "nowhere") errors.add(read_node_reference(result_to, cluster.nodes));
  TIDELINE_CHECK_OK(errors.status());
  return ClusterFile{.cluster = std::move(cluster), .sets_source = is_version_1 || source.present()};
}

void locate_profiles(const std::string& path, Cluster& cluster) {
  for (Node& node : cluster.nodes) {
    const std::filesystem::path profile(node.profile);
    if (!node.profile.empty() && profile.is_relative())
      node.profile = (std::filesystem::path(path).parent_path() / profile).string();
  }
}

}  // namespace

Result<Cluster> parse_cluster(std::string_view yaml, std::string_view name) {
  TIDELINE_TRY(ClusterFile file, parse_cluster_file(yaml, name));
  return std::move(file.cluster);
}

Result<Cluster> load_cluster(const std::string& path) {
  TIDELINE_TRY(const std::string text, read_file(path, limits::kYamlFileBytesMax));
  TIDELINE_TRY(Cluster cluster, parse_cluster(text, path));
  locate_profiles(path, cluster);
  return cluster;
}

Result<ClusterFile> read_cluster_file(const std::string& path) {
  TIDELINE_TRY(const std::string text, read_source(path, limits::kYamlFileBytesMax));
  TIDELINE_TRY(ClusterFile file, parse_cluster_file(text, source_name(path)));
  locate_profiles(path, file.cluster);
  return file;
}

}  // namespace tideline
