// tideline place: stream operators on a cluster; `place-path` and `place-fog` are in place_network.cpp.
#include <cmath>
#include <filesystem>
#include <memory>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "cli/overwriting.h"
#include "commands.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "models/hub/reference.h"
#include "models/load/config_lookup.h"
#include "place_network.h"
#include "planning/fleet/fleet_loader.h"
#include "research/placement/place.h"
#include "research/placement/placed_fleet.h"
#include "research/placement/problem.h"

namespace tideline::app {
namespace {

struct PlaceArguments {
  std::string application, cluster, objective, fleet_out;
  std::vector<std::string> limits;
  std::string method = "auto";
  placement::PlaceOptions options;
};

nlohmann::ordered_json placed_json(const placement::Application& application, const Cluster& cluster,
                                   const placement::Placed& placed) {
  using namespace placement;
  const Metrics& metrics = placed.audit.metrics;
  nlohmann::ordered_json json{{"ok", true},
                              {"method", placed.found_by == Method::kExact ? "exact" : "heuristic"},
                              {"optimal", placed.is_optimal()},
                              {"objective", placed.objective},
                              {"lower_bound", placed.bound},
                              {"gap", placed.gap()},
                              {"response_time_ms", metrics[kResponseTime]},
                              {"traffic_bytes_per_s", metrics[kTraffic]},
                              {"availability", std::exp(-metrics[kRisk])},
                              {"cost_per_hour", metrics[kCost]},
                              {"notes", placed.notes},
                              {"operators", nlohmann::ordered_json::array()},
                              {"streams", nlohmann::ordered_json::array()}};
  for (std::size_t op = 0; op < application.operators.size(); ++op)
    json["operators"].push_back(
        {{"name", application.operators[op].name}, {"node", cluster.nodes[placed.placement.nodes[op]].name}});
  for (std::size_t i = 0; i < application.streams.size(); ++i)
    json["streams"].push_back({{"from", application.operators[application.streams[i].from].name},
                               {"to", application.operators[application.streams[i].to].name},
                               {"route", node_names(cluster, placed.placement.routes[i])}});
  return json;
}

void print_placed(const Context& context, const placement::Application& application, const Cluster& cluster,
                  const placement::Placed& placed) {
  using namespace placement;
  using report::Table;
  Table table({{"operator", "operator", Table::kLeft}, {"node", "node", Table::kLeft}, {"node's load", "node_load"}});
  for (std::size_t op = 0; op < application.operators.size(); ++op) {
    const std::size_t node = placed.placement.nodes[op];
    const double load = placed.audit.cores[node] / cores_of(cluster.nodes[node]);
    table.add({application.operators[op].name, cluster.nodes[node].name, {fmt::format("{:.0f} %", 100 * load), load}});
  }
  print_table(context, table);
  if (!is_prose(context)) return;
  fmt::print("\n");
  for (const Metric metric : {kResponseTime, kTraffic, kRisk, kCost})
    fmt::print("{:<14} {}{}\n", kMetricNames[metric], format_metric(metric, placed.audit.metrics[metric]),
               application.weights[metric] > 0 ? "  (objective)" : "");
  if (placed.is_optimal())
    fmt::print("\nThis placement is optimal.\n");
  else
    fmt::print("\nGap {:.1f} %: the objective is {:.6g}, and no placement is below {:.6g}.\n", 100 * placed.gap(),
               placed.objective, placed.bound);
}

// Adds the fleet's notes to `placed`.
Status write_fleet_of_placement(const PlaceArguments& arguments, const placement::Application& application,
                                const Cluster& cluster, placement::Placed& placed) {
  namespace fs = std::filesystem;
  const auto from_fleet = [&](const fs::path& path) {
    // Links among the folders are resolved, because ".." leaves a link's target and not the link.
    std::error_code error;
    const fs::path folder =
        fs::proximate(fs::absolute(path).parent_path(), fs::absolute(arguments.fleet_out).parent_path(), error);
    return (error ? fs::absolute(path) : (folder / path.filename()).lexically_normal()).string();
  };
  const auto named = [&](const std::string& file) { return (fs::path(arguments.application).parent_path() / file).string(); };
  const auto rewrite = [&](const std::string& text) {
    const bool stays = hub::is_reference(text) || fleet::is_camera_address(text) || fs::path(text).is_absolute();
    return stays ? text : from_fleet(named(text));
  };
  for (const placement::Operator& op : application.operators) {
    if (!op.model) continue;
    for (const std::string& file : {op.model->file, op.model->config, op.model->input, op.model->profiles, op.model->frames})
      TIDELINE_CHECK_OK(refuse_overwriting("--fleet-out", arguments.fleet_out, {named(file)}));
  }
  const auto has_noise = [&](const placement::OperatorModel& model) {
    return !model.config.empty() && configures_noise(named(model.config));
  };
  const placement::PlacedFleet written =
      placement::write_placed_fleet(application, cluster, placed.placement, from_fleet(arguments.cluster), rewrite, has_noise);
  if (const Status loads = fleet::check_fleet_text(written.yaml, arguments.fleet_out, cluster); !loads)
    return with_context(loads.error(), "--fleet-out: no fleet can run this placement");
  placed.notes.insert(placed.notes.end(), written.notes.begin(), written.notes.end());
  return write_file_atomic(arguments.fleet_out, written.yaml);
}

Status place_application(const Context& context, PlaceArguments arguments) {
  using placement::Method;
  TIDELINE_TRY(const Cluster cluster, load_cluster(arguments.cluster));
  TIDELINE_TRY(const std::string yaml, read_file(arguments.application, limits::kYamlFileBytesMax));
  TIDELINE_TRY(placement::Application application, placement::parse_application(yaml, arguments.application, cluster));
  if (!arguments.objective.empty()) {
    TIDELINE_TRY(application.weights, placement::parse_weights(arguments.objective));
  }
  for (const std::string& limit : arguments.limits) TIDELINE_CHECK_OK(placement::parse_limit(limit, application));
  if (!arguments.fleet_out.empty()) TIDELINE_CHECK_OK(placement::check_runs_as_fleet(application));
  if (arguments.method != "auto") arguments.options.method = arguments.method == "exact" ? Method::kExact : Method::kHeuristic;
  TIDELINE_TRY(placement::Placed placed, placement::place(application, cluster, arguments.options, StepBar(context).control()));
  if (!arguments.fleet_out.empty()) TIDELINE_CHECK_OK(write_fleet_of_placement(arguments, application, cluster, placed));
  if (context.output == Output::kJson)
    fmt::print("{}\n", placed_json(application, cluster, placed).dump(2, ' ', false, nlohmann::json::error_handler_t::replace));
  else
    print_placed(context, application, cluster, placed);
  if (context.quiet) return {};
  for (const std::string& note : placed.notes) fmt::print(stderr, "note: {}\n", printable(note, kMessageBytesMax));
  if (!arguments.fleet_out.empty()) fmt::print(stderr, "wrote {}\n", printable(arguments.fleet_out, 400));
  return {};
}

}  // namespace

void add_place_command(CLI::App& app, Context& context) {
  CLI::App& command = *app.add_subcommand("place", "Place a graph of stream operators on the nodes of a cluster");
  const auto arguments = std::make_shared<PlaceArguments>();
  command.add_option("APP", arguments->application, "Application file (docs/guides/parallel.md)")->required()->type_name("FILE");
  command.add_option("CLUSTER", arguments->cluster, "Cluster file")->required()->type_name("FILE");
  command
      .add_option("--objective", arguments->objective,
                  "response_time, traffic, availability, cost, or weights such as response_time=2,cost=1 (default: the file's)")
      ->type_name("METRIC");
  command.add_option("--limit", arguments->limits, "A limit such as response_time=100ms or availability=0.99; repeatable")
      ->further(CLI::has_equals)
      ->type_name("METRIC=VALUE");
  command.add_option("--method", arguments->method, "exact needs the program cbc; auto tries it on small instances")
      ->check(CLI::IsMember({"auto", "exact", "heuristic"}))
      ->capture_default_str();
  add_solver_time_option(command, arguments->options.solver_seconds);
  command.add_option("--seed", arguments->options.seed, "Seed of the heuristic")->capture_default_str();
  command.add_option("--fleet-out", arguments->fleet_out, "Write a fleet file that runs the models as placed")->type_name("FILE");
  add_output_option(command, context, true);
  command.footer(
      "Examples:\n"
      "  tideline place examples/placement/app.yaml examples/placement/city.yaml\n"
      "  tideline place app.yaml cluster.yaml --objective cost --limit response_time=80ms --fleet-out fleet.yaml");
  on_run(command, context, [&context, arguments] { return place_application(context, *arguments); });
  add_place_network_commands(app, context);
}

}  // namespace tideline::app
