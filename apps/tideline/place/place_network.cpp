#include "place_network.h"

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <memory>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "options/task_options.h"
#include "research/placement/constrained_path.h"
#include "research/placement/fog_sites.h"

namespace tideline::app {
namespace {

struct PathArguments {
  std::string cluster, from, to;
  std::string objective = "delay";
  std::vector<std::string> limits;
};

struct FogArguments {
  std::string topology, delay, out;
  std::size_t devices = 0;
  double solver_seconds = 30;
};

Status place_path(const Context& context, const PathArguments& arguments) {
  using namespace placement;
  TIDELINE_TRY(const Cluster cluster, load_cluster(arguments.cluster));
  for (const std::string& name : {arguments.from, arguments.to})
    if (node_index(cluster, name) == cluster.nodes.size())
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("{} has no node '{}'", printable(arguments.cluster, 400), printable(name))};
  PathQuestion question{
      node_index(cluster, arguments.from), node_index(cluster, arguments.to),
      static_cast<PathMetric>(std::ranges::find(kPathMetricNames, arguments.objective) - kPathMetricNames.begin())};
  for (const std::string& limit : arguments.limits) TIDELINE_CHECK_OK(parse_path_limit(limit, question));
  TIDELINE_TRY(const ConstrainedPath path, find_path(cluster, question, context.interrupted));
  if (context.output == Output::kJson) {
    const nlohmann::ordered_json json{{"ok", true},
                                      {"path", node_names(cluster, path.nodes)},
                                      {"delay_ms", path.sums[kPathDelay]},
                                      {"hops", path.nodes.size() - 1},
                                      {"availability", std::exp(-path.sums[kPathRisk])},
                                      {"price_per_gb", path.sums[kPathPrice]},
                                      {"bytes_per_s", path.bytes_per_s}};
    fmt::print("{}\n", json.dump(2));
    return {};
  }
  fmt::print("{}\n\n", fmt::join(node_names(cluster, path.nodes), " -> "));
  for (const PathMetric metric : {kPathDelay, kPathHops, kPathRisk, kPathPrice})
    fmt::print("{:<13} {}\n", kPathMetricNames[metric], format_path_metric(metric, path.sums[metric]));
  if (path.nodes.size() > 1) fmt::print("{:<13} {}\n", "bandwidth", format_bandwidth(path.bytes_per_s));
  return {};
}

nlohmann::ordered_json fog_json(const Cluster& topology, const placement::FogSites& fog) {
  nlohmann::ordered_json json{{"cost", fog.cost}, {"sites", node_names(topology, fog.sites)}};
  for (const auto& [device, site] : fog.site_of) json["devices"][topology.nodes[device].name] = topology.nodes[site].name;
  return json;
}

Status write_fog_cluster(const std::string& path, Cluster cluster) {
  namespace fs = std::filesystem;
  for (Node& node : cluster.nodes)
    if (!node.profile.empty() && fs::path(node.profile).is_relative())
      node.profile =
          fs::absolute(node.profile).lexically_normal().lexically_proximate(fs::absolute(path).lexically_normal().parent_path());
  return write_file_atomic(path, write_cluster(cluster));
}

Status place_fog(const Context& context, const FogArguments& arguments) {
  using namespace placement;
  const auto delay = parse_duration(arguments.delay);
  if (!delay) return with_context(delay.error(), "--delay");
  TIDELINE_TRY(const Cluster topology, load_cluster(arguments.topology));
  const Network network(topology);
  const FogQuestion question{*delay, arguments.devices};
  TIDELINE_TRY(const FogSites greedy, greedy_fog_sites(topology, network, question));
  const auto solved = optimal_fog_sites(topology, network, question, arguments.solver_seconds, context.interrupted);
  if (!solved && solved.error().code == ErrorCode::kCancelled) return solved.error();
  const FogSites* const optimum = solved && *solved ? &**solved : nullptr;
  if (!arguments.out.empty())
    TIDELINE_CHECK_OK(write_fog_cluster(arguments.out, fog_cluster(topology, network, optimum != nullptr ? *optimum : greedy)));
  if (context.output == Output::kJson) {
    nlohmann::ordered_json json{{"ok", true}, {"greedy", fog_json(topology, greedy)}, {"optimum", nullptr}};
    if (optimum != nullptr) json["optimum"] = fog_json(topology, *optimum);
    fmt::print("{}\n", json.dump(2));
  } else {
    using report::Table;
    Table table(
        {{"method", "method", Table::kLeft}, {"fog nodes", "fog_nodes"}, {"cost", "cost"}, {"sites", "sites", Table::kLeft}});
    for (const auto& [name, fog] : {std::pair{"greedy", &greedy}, {"optimum", optimum}})
      if (fog != nullptr)
        table.add({name,
                   fog->sites.size(),
                   {fmt::format("{:.6g}", fog->cost), fog->cost},
                   fmt::format("{}", fmt::join(node_names(topology, fog->sites), ", "))});
    print_table(context, table);
  }
  if (context.quiet) return {};
  if (optimum == nullptr)
    fmt::print(stderr, "note: the optimum is not known: {}\n",
               solved ? "CBC did not finish (--time)" : printable(solved.error().message, 400));
  if (!arguments.out.empty()) fmt::print(stderr, "wrote {}\n", printable(arguments.out, 400));
  return {};
}

void add_path_command(CLI::App& app, Context& context) {
  CLI::App& command = *app.add_subcommand("place-path", "Find the best path between two nodes under several limits");
  const auto arguments = std::make_shared<PathArguments>();
  command.add_option("CLUSTER", arguments->cluster, "Cluster file")->required()->type_name("FILE");
  command.add_option("FROM", arguments->from, "First node")->required()->type_name("NODE");
  command.add_option("TO", arguments->to, "Last node")->required()->type_name("NODE");
  command.add_option("--objective", arguments->objective, "What to optimise")
      ->check(CLI::IsMember({"delay", "hops", "availability", "price"}))
      ->capture_default_str();
  command
      .add_option("--limit", arguments->limits,
                  "delay=20ms, hops=3, availability=0.99, price=0.05 or bandwidth=10Mbit/s; repeatable")
      ->further(CLI::has_equals)
      ->type_name("METRIC=VALUE");
  add_output_option(command, context);
  command.footer("Example:\n  tideline place-path examples/placement/city.yaml cam1 cloud --objective price --limit delay=25ms");
  on_run(command, context, [&context, arguments] { return place_path(context, *arguments); });
}

void add_fog_command(CLI::App& app, Context& context) {
  CLI::App& command = *app.add_subcommand("place-fog", "Choose sites for fog nodes so that every device has one within a delay");
  const auto arguments = std::make_shared<FogArguments>();
  command.add_option("TOPOLOGY", arguments->topology, "Cluster file; its edge nodes are the possible sites")
      ->required()
      ->type_name("FILE");
  command.add_option("--delay", arguments->delay, "Longest one-way delay from a device to its fog node")
      ->required()
      ->type_name("TIME");
  command.add_option("--devices", arguments->devices, "Most devices of one fog node (default: any number)")
      ->check(CLI::Range(std::size_t{1}, limits::kClusterNodesMax));
  add_solver_time_option(command, arguments->solver_seconds);
  command.add_option("--out", arguments->out, "Write the cluster of the devices, the fog nodes and the clouds")
      ->type_name("FILE");
  add_output_option(command, context, true);
  command.footer("Example:\n  tideline place-fog examples/placement/city.yaml --delay 5ms --out fog.yaml");
  on_run(command, context, [&context, arguments] { return place_fog(context, *arguments); });
}

}  // namespace

void add_place_network_commands(CLI::App& app, Context& context) {
  add_path_command(app, context);
  add_fog_command(app, context);
}

void add_solver_time_option(CLI::App& command, double& seconds) {
  add_seconds_option(command, "--time", seconds, 86400, "Processor time for CBC");
}

std::vector<std::string> node_names(const Cluster& cluster, const std::vector<std::size_t>& nodes) {
  std::vector<std::string> names;
  names.reserve(nodes.size());
  for (const std::size_t node : nodes) names.push_back(cluster.nodes[node].name);
  return names;
}

}  // namespace tideline::app
