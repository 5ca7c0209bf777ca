#include "research/placement/application.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <set>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/name.h"
#include "core/base/text.h"
#include "core/base/yaml.h"

namespace tideline::placement {
namespace {

using OperatorNames = std::map<std::string, std::size_t, std::less<>>;

// Beyond it, sums of thousands of such numbers lose their meaning.
constexpr double kAmountMax = 1e12;

Result<double> read_amount(const YamlNode& node, double fallback) {
  TIDELINE_TRY(const double amount, node.number_or(fallback));
  if (amount < 0 || amount > kAmountMax) return node.error(fmt::format("expected a number from 0 to {:g}", kAmountMax));
  return amount;
}

Result<Metric> metric_named(std::string name, const YamlNode& where) {
  std::ranges::replace(name, '-', '_');
  const auto found = std::ranges::find(kMetricNames, name);
  if (found != kMetricNames.end()) return static_cast<Metric>(found - kMetricNames.begin());
  return where.error(fmt::format("expected {}; found '{}'", fmt::join(kMetricNames, ", "), printable(name)));
}

Result<Metrics> read_weights(const YamlNode& node) {
  Metrics weights{};
  if (const auto map = node.map()) {
    for (const auto& [name, weight] : map->entries()) {
      TIDELINE_TRY(const Metric metric, metric_named(name, weight));
      TIDELINE_TRY(weights[metric], read_amount(weight, 0));
    }
    if (weights == Metrics{}) return node.error("at least one weight must be above 0");
    return weights;
  }
  TIDELINE_TRY(const std::string name, node.text());
  TIDELINE_TRY(const Metric metric, metric_named(name, node));
  weights[metric] = 1;
  return weights;
}

Result<double> read_limit(Metric metric, const YamlNode& node) {
  if (metric == kResponseTime) {
    TIDELINE_TRY(const Millis time, node.duration_or(Millis(0)));
    return time.count();
  }
  if (metric == kTraffic) return node.bandwidth_bytes_per_s();
  TIDELINE_TRY(const double amount, read_amount(node, 0));
  if (metric == kCost) return amount;
  if (amount <= 0 || amount > 1) return node.error("expected the least availability, above 0 and at most 1, such as 0.99");
  return -std::log(amount);
}

Status read_limits(const YamlNode& node, Application& application) {
  TIDELINE_TRY(const YamlMap map, node.map());
  for (const auto& [name, limit] : map.entries()) {
    TIDELINE_TRY(const Metric metric, metric_named(name, limit));
    TIDELINE_TRY(application.limits[metric], read_limit(metric, limit));
  }
  return {};
}

Status read_fixed_prices(const YamlNode& node, const Cluster& cluster, Application& application) {
  TIDELINE_TRY(const YamlMap map, node.map());
  for (const auto& [name, price] : map.entries()) {
    const std::size_t index = node_index(cluster, name);
    if (index == cluster.nodes.size()) return price.error(fmt::format("the cluster has no node '{}'", printable(name)));
    TIDELINE_TRY(application.fixed_prices[index], read_amount(price, 0));
  }
  return {};
}

Status read_allowed_nodes(YamlMap& map, const Cluster& cluster, Operator& op) {
  const YamlNode one = map.optional("node"), several = map.optional("nodes"), tier = map.optional("tier");
  if (int{one.present()} + int{several.present()} + int{tier.present()} > 1)
    return (one.present() ? one : several).error("give only one of `node`, `nodes` and `tier`");
  std::vector<YamlNode> names;
  if (one.present()) names.push_back(one);
  if (several.present()) {
    TIDELINE_TRY(names, several.list());
    if (names.empty()) return several.error("an empty list: name a node, or remove the key to allow all");
  }
  std::set<std::size_t> nodes;
  for (const YamlNode& each : names) {
    TIDELINE_TRY(const std::string name, each.text());
    const std::size_t node = node_index(cluster, name);
    if (node == cluster.nodes.size()) return each.error(fmt::format("the cluster has no node '{}'", printable(name)));
    nodes.insert(node);
  }
  if (tier.present()) {
    TIDELINE_TRY(const std::string name, tier.text());
    for (std::size_t node = 0; node < cluster.nodes.size(); ++node)
      if (to_string(cluster.nodes[node].tier) == name) nodes.insert(node);
    if (nodes.empty()) return tier.error(fmt::format("the cluster has no node of the tier '{}'", printable(name)));
  }
  op.nodes.assign(nodes.begin(), nodes.end());
  return {};
}

Result<OperatorModel> read_operator_model(const YamlNode& node) {
  TIDELINE_TRY(YamlMap map, node.map());
  OperatorModel model;
  for (auto [key, text] : {std::pair{"file", &model.file}, {"rate", &model.rate}, {"deadline", &model.deadline}}) {
    TIDELINE_TRY(*text, map.required(key).text());
  }
  for (auto [key, text] :
       {std::pair{"config", &model.config}, {"input", &model.input}, {"profiles", &model.profiles}, {"frames", &model.frames}}) {
    TIDELINE_TRY(*text, map.optional(key).text_or(""));
  }
  TIDELINE_CHECK_OK(map.finish());
  return model;
}

Result<Operator> read_operator(const YamlNode& item, const Cluster& cluster) {
  TIDELINE_TRY(YamlMap map, item.map());
  Operator op;
  const YamlNode name = map.required("name");
  TIDELINE_TRY(op.name, name.text());
  if (!is_name(op.name)) return name.error(fmt::format("a name must be {}, found '{}'", kNameRule, printable(op.name)));
  TIDELINE_TRY(op.cores, read_amount(map.optional("cores"), 0));
  TIDELINE_TRY(op.memory, map.optional("memory").bytes_or(0));
  TIDELINE_TRY(op.time, map.optional("time").duration_or(Millis(0)));
  TIDELINE_CHECK_OK(read_allowed_nodes(map, cluster, op));
  if (const YamlNode model = map.optional("model"); model.present()) {
    TIDELINE_TRY(op.model, read_operator_model(model));
  }
  TIDELINE_CHECK_OK(map.finish());
  return op;
}

Result<std::size_t> read_operator_name(const YamlNode& node, const OperatorNames& names) {
  TIDELINE_TRY(const std::string name, node.text());
  const auto found = names.find(name);
  if (found == names.end()) return node.error(fmt::format("there is no operator '{}'", printable(name)));
  return found->second;
}

Status read_streams(const YamlNode& node, const OperatorNames& names, Application& application) {
  TIDELINE_TRY(const std::vector<YamlNode> items, node.list());
  if (items.size() > kStreamsMax) return node.error(fmt::format("at most {} streams, found {}", kStreamsMax, items.size()));
  for (const YamlNode& item : items) {
    TIDELINE_TRY(YamlMap map, item.map());
    Stream& stream = application.streams.emplace_back();
    TIDELINE_TRY(stream.from, read_operator_name(map.required("from"), names));
    TIDELINE_TRY(stream.to, read_operator_name(map.required("to"), names));
    TIDELINE_TRY(stream.bytes_per_s, map.required("rate").bandwidth_bytes_per_s());
    TIDELINE_CHECK_OK(map.finish());
  }
  std::vector<bool> is_ordered(application.operators.size());
  for (const std::size_t op : topological_order(application)) is_ordered[op] = true;
  for (std::size_t op = 0; op < is_ordered.size(); ++op)
    if (!is_ordered[op])
      return node.error(fmt::format("the streams form a cycle, on or before '{}': the response time needs an acyclic graph",
                                    application.operators[op].name));
  return {};
}

// "a=1,b=2" as a YAML map.
Result<YamlNode> option_map(std::string_view text, std::string_view flag) {
  std::vector<std::string> entries;
  for (const std::string& entry : split(text, ',')) {
    const std::size_t equals = entry.find('=');
    if (equals == std::string::npos)
      return Error{ErrorCode::kInvalidArgument, fmt::format("{}: expected NAME=VALUE, found '{}'", flag, printable(entry))};
    entries.push_back(entry.substr(0, equals) + ": " + entry.substr(equals + 1));
  }
  return parse_yaml(fmt::format("{{{}}}", fmt::join(entries, ", ")), flag);
}

}  // namespace

std::string format_metric(Metric metric, double value) {
  if (metric == kResponseTime) return format_millis(Millis(value));
  if (metric == kTraffic) return format_bandwidth(value);
  return metric == kRisk ? fmt::format("{:.6g}", std::exp(-value)) : fmt::format("{:.6g}/h", value);
}

Result<Application> parse_application(std::string_view yaml, std::string_view name, const Cluster& cluster) {
  TIDELINE_TRY(const YamlNode root, parse_yaml(yaml, name));
  TIDELINE_TRY(YamlMap map, root.map());
  const YamlNode version = map.optional("version"), operators = map.required("operators"), streams = map.optional("streams");
  const YamlNode objective = map.optional("objective"), limits = map.optional("limits"), prices = map.optional("fixed_prices");
  TIDELINE_TRY(const std::int64_t number, version.integer_or(1));
  if (number != 1) return version.error(fmt::format("this program reads version 1, found {}", number));
  TIDELINE_CHECK_OK(map.finish());
  TIDELINE_TRY(const std::vector<YamlNode> items, operators.list());
  if (items.empty() || items.size() > kOperatorsMax)
    return operators.error(fmt::format("expected 1 to {} operators, found {}", kOperatorsMax, items.size()));
  Application application;
  OperatorNames names;
  for (const YamlNode& item : items) {
    TIDELINE_TRY(Operator op, read_operator(item, cluster));
    if (!names.emplace(op.name, names.size()).second) return item.error(fmt::format("the name '{}' appears twice", op.name));
    application.operators.push_back(std::move(op));
  }
  if (streams.present()) TIDELINE_CHECK_OK(read_streams(streams, names, application));
  if (objective.present()) {
    TIDELINE_TRY(application.weights, read_weights(objective));
  }
  if (limits.present()) TIDELINE_CHECK_OK(read_limits(limits, application));
  if (prices.present()) TIDELINE_CHECK_OK(read_fixed_prices(prices, cluster, application));
  return application;
}

Result<Metrics> parse_weights(std::string_view text) {
  const std::string weights = text.find('=') == std::string_view::npos ? std::string(text) + "=1" : std::string(text);
  TIDELINE_TRY(const YamlNode map, option_map(weights, "--objective"));
  return read_weights(map);
}

Status parse_limit(std::string_view text, Application& application) {
  TIDELINE_TRY(const YamlNode map, option_map(text, "--limit"));
  return read_limits(map, application);
}

std::vector<std::size_t> topological_order(const Application& application) {
  const std::size_t count = application.operators.size();
  std::vector<std::size_t> waiting(count), order;
  std::vector<std::vector<std::size_t>> next(count);
  for (const Stream& stream : application.streams) {
    ++waiting[stream.to];
    next[stream.from].push_back(stream.to);
  }
  for (std::size_t op = 0; op < count; ++op)
    if (waiting[op] == 0) order.push_back(op);
  for (std::size_t i = 0; i < order.size(); ++i)
    for (const std::size_t op : next[order[i]])
      if (--waiting[op] == 0) order.push_back(op);
  return order;
}

}  // namespace tideline::placement
