#include <algorithm>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "planning/cluster/cluster.h"

namespace tideline {
namespace {

// Double-quoted, so that any text a file can hold comes back as it was.
std::string in_quotes(std::string_view text) {
  std::string result = "\"";
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if (c == '"' || c == '\\')
      result += fmt::format("\\{}", c);
    else if (byte < 0x20 || byte == 0x7f)
      result += fmt::format("\\x{:02x}", byte);
    else
      result += c;
  }
  return result + "\"";
}

std::string address(const std::string& host, std::uint16_t port) {
  return in_quotes(host.find(':') == std::string::npos ? fmt::format("{}:{}", host, port) : fmt::format("[{}]:{}", host, port));
}

bool tiers_rise(const std::vector<Node>& nodes) {
  return std::is_sorted(nodes.begin(), nodes.end(), [](const Node& left, const Node& right) { return left.tier < right.tier; });
}

}  // namespace

std::string write_cluster(const Cluster& cluster) {
  const auto name = [&](NodeId node) { return in_quotes(cluster.nodes[std::size_t(node)].name); };
  const bool names_source =
      cluster.source != NodeId{0} || (cluster.nodes.front().tier == Tier::kCloud && !cluster.has_implicit_cloud_source);
  const bool is_version_1 =
      !names_source && is_chain(cluster) && tiers_rise(cluster.nodes) && cluster.nodes.size() <= limits::kPlanHopsMax;
  std::string yaml = fmt::format("version: {}\nnodes:\n", is_version_1 ? 1 : 2);
  for (const Node& node : cluster.nodes) {
    yaml += fmt::format("  - {{name: {}, tier: {}, address: {}", in_quotes(node.name), to_string(node.tier),
                        address(node.host, node.port));
    if (!node.omits_threads || node.threads != 1) yaml += fmt::format(", threads: {}", node.threads);
    if (!node.device.empty()) yaml += fmt::format(", device: {}", in_quotes(node.device));
    if (node.workers) yaml += fmt::format(", workers: {}", *node.workers);
    yaml += fmt::format(", slowdown: {}", node.slowdown);
    if (node.memory_bytes) yaml += fmt::format(", memory: {}B", *node.memory_bytes);
    if (!node.profile.empty()) yaml += fmt::format(", profile: {}", in_quotes(node.profile));
    if (const auto& power = node.power)
      yaml += fmt::format(", power: {{compute: {}W, transmit: {}W, receive: {}W, idle: {}W}}", power->compute_w,
                          power->transmit_w, power->receive_w, power->idle_w);
    if (node.availability < 1) yaml += fmt::format(", availability: {}", node.availability);
    if (node.price) yaml += fmt::format(", price: {}", *node.price);
    yaml += "}\n";
  }
  if (!cluster.links.empty()) yaml += "links:\n";
  for (const Link& link : cluster.links) {
    yaml += fmt::format("  - {{from: {}, to: {}, bandwidth: {}B/s, bandwidth_back: {}B/s, rtt: {}ms", name(link.from),
                        name(link.to), link.bytes_per_s, link.back_bytes_per_s, link.rtt.count());
    if (!link.host.empty()) yaml += fmt::format(", address: {}", address(link.host, link.port));
    if (!link.metered) yaml += ", metered: false";
    if (link.is_marked_metered) yaml += ", metered: true";
    if (link.availability < 1) yaml += fmt::format(", availability: {}", link.availability);
    if (link.price > 0) yaml += fmt::format(", price: {}", link.price);
    if (link.monthly_bytes > 0) yaml += fmt::format(", monthly: {}B, billing_day: {}", link.monthly_bytes, link.billing_day);
    yaml += "}\n";
  }
  if (names_source) yaml += fmt::format("source: {}\n", name(cluster.source));
  if (cluster.result_to != "source") yaml += fmt::format("result_to: {}\n", in_quotes(cluster.result_to));
  return yaml;
}

}  // namespace tideline
